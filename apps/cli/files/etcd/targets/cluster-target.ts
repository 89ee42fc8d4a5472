/** Writes to quorumkv through the SDK, so the cluster needs no `etcd.addr` yet. */

import { randomUUID } from 'node:crypto';
import { KVError, type TransactionOp } from 'quorumkv-client';
import { keyFromBytes } from '../../../../../api/byte-keys.js';
import { keyError } from '../../../../../api/limits.js';
import { messageOf } from '../../../../../configs/problem.js';
import type { Context } from '../../../context.js';
import { warn } from '../../../output.js';
import type { Value } from '../../../value.js';
import { startBar } from '../../progress.js';
import { describeKey } from '../key-values.js';
import type { EtcdSource } from '../sources/etcd-source.js';
import { NO_LEASE, type Change, type Lease, type Target } from '../stores.js';

/** A revision of the etcd API is this multiple of the index of its log entry, or a bit more. */
const REVISIONS_PER_ENTRY = 1024;
const EMPTY_WRITES_MAX = 1000;
/** Above this number of empty writes, raising the revision takes minutes. */
const EMPTY_WRITES_WARNING = 500_000;
/** The leases of an interrupted move expire after this time. */
const HOLD_MS = 600_000;
const DELETES_MAX = 128;

export class ClusterTarget implements Target {
  readonly name = 'the cluster';
  readonly #client: Context['client'];
  readonly #options: Pick<Context, 'signal'>;
  /** A key that nobody else uses. */
  readonly #scratchKey = `quorumkv/import/${randomUUID()}`;
  /** The log index of the newest entry that this target has written. */
  #index = 0;

  constructor({ client, signal }: Context) {
    this.#client = client;
    this.#options = { signal };
  }

  /** Why the cluster can't take leases and continue the revisions; undefined if it can. */
  async findObstacle(): Promise<string | undefined> {
    try {
      // The first entry is never a change, so this discards nothing.
      await this.#client.compact('1', this.#options);
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      if (error.code === 'forbidden') return 'admin rights are required';
      if (error.code !== 'revision-compacted') throw error;
    }
    return undefined;
  }

  /** Whether the source is this very cluster: it then sees a key that is written here. */
  async isSameAs(source: Pick<EtcdSource, 'has'>): Promise<boolean> {
    return this.#withScratchKey(() => source.has(this.#scratchKey));
  }

  async isEmpty(): Promise<boolean> {
    for await (const _ of this.#client.list({ keysOnly: true, ...this.#options })) return false;
    return true;
  }

  async clear(): Promise<void> {
    const deletes: TransactionOp<Value>[] = [];
    for await (const { key } of this.#client.list({ keysOnly: true, ...this.#options }))
      if (deletes.push({ op: 'delete', key }) === DELETES_MAX) await this.#transact(deletes.splice(0));
    if (deletes.length > 0) await this.#transact(deletes);
    for (const { id } of await this.#client.leases.list(this.#options)) await this.revokeLease(id);
  }

  /** Revisions derive from the log, so this fills it with writes that change nothing. */
  async raiseRevision(revision: number): Promise<void> {
    const index = Math.floor(revision / REVISIONS_PER_ENTRY);
    const writeNothing = () => this.#transact([{ op: 'delete', key: this.#scratchKey }]);
    if (this.#index < index) await writeNothing();
    if (this.#index >= index) return;
    const first = this.#index;
    if (index - first > EMPTY_WRITES_WARNING)
      warn(
        `raising the revision takes ${index - first} writes; to skip them, back up this cluster ` +
          `and restore it as a new one with "kv restore --bump-revision ${index}"`,
      );
    const bar = startBar('{bar} {percentage}% | raising the revision | {eta_formatted}', index - first);
    try {
      while (this.#index < index) {
        // The SDK sends these in batches, and writes of the same key never share an entry.
        const length = Math.min(index - this.#index, EMPTY_WRITES_MAX);
        await Promise.all(Array.from({ length }, () => this.#client.delete(this.#scratchKey, this.#options)));
        await writeNothing();
        bar.update(Math.min(this.#index, index) - first);
      }
    } finally {
      bar.stop();
    }
  }

  /** Names a key that does not fit, since `--follow` copies keys that no check has seen. */
  async write(changes: readonly Change[]): Promise<void> {
    try {
      await this.#transact(changes.map(toOperation));
    } catch (error) {
      const isTooLarge = error instanceof KVError && error.code === 'too-large';
      const culprit = isTooLarge
        ? changes.reduce((one, other) =>
            (other.value?.length ?? 0) > (one.value?.length ?? 0) ? other : one,
          )
        : changes.find(({ key }) => keyError(keyFromBytes(key)) !== undefined);
      if (culprit === undefined) throw error;
      throw new Error(`${describeKey(culprit.key)} exceeds a limit: ${messageOf(error)}`, { cause: error });
    }
  }

  async grantLease({ id, ttlMs }: Lease): Promise<void> {
    await this.#client.leases.grant(`${ttlMs}ms`, { id, ...this.#options }).catch(ignoreCode('lease-exists'));
  }

  async holdLease(lease: Lease): Promise<number> {
    await this.releaseLease({ ...lease, ttlLeftMs: HOLD_MS });
    return HOLD_MS;
  }

  async releaseLease({ id, ttlLeftMs }: Lease): Promise<void> {
    await this.#client.leases.keepAlive(id, { ttlLeftMs: `${ttlLeftMs}ms`, ...this.#options });
  }

  async revokeLease(id: string): Promise<void> {
    await this.#client.leases.revoke(id, this.#options).catch(ignoreCode('lease-not-found'));
  }

  async compact(): Promise<number> {
    // Clients of etcd see the revision of the newest change, so an empty copy must make one too.
    await this.#withScratchKey(() => Promise.resolve());
    await this.#client.compact(String(this.#index), this.#options);
    return this.#index * REVISIONS_PER_ENTRY;
  }

  async #withScratchKey<T>(action: () => Promise<T>): Promise<T> {
    await this.#transact([{ op: 'set', key: this.#scratchKey, value: '', ttlMs: HOLD_MS }]);
    try {
      return await action();
    } finally {
      await this.#transact([{ op: 'delete', key: this.#scratchKey }]);
    }
  }

  async #transact(then: readonly TransactionOp<Value>[]): Promise<void> {
    const { revision } = await this.#client.transaction({ then }, this.#options);
    this.#index = Math.max(this.#index, Number(revision));
  }
}

function toOperation(change: Change): TransactionOp<Value> {
  const key = keyFromBytes(change.key);
  if (change.value === undefined) return { op: 'delete', key };
  const { value, lease } = change;
  return { op: 'set', key, value, ...(lease !== NO_LEASE && { lease }) };
}

function ignoreCode(code: KVError['code']): (error: unknown) => void {
  return (error) => {
    if (!(error instanceof KVError) || error.code !== code) throw error;
  };
}
