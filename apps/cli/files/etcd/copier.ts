/**
 * Applies the keys, changes and leases of a source to a target. Every key gets a revision above the
 * one that it had, so a compare with a revision of the source never holds by accident.
 */

import { runPooled } from './pool.js';
import { NO_LEASE, type Change, type KeyValue, type Lease, type Source, type Target } from './stores.js';

/** Within etcd's default limits for a transaction. A larger value has one of its own. */
const TXN_OPS_MAX = 128;
const TXN_BYTES_MAX = 1 << 20;

/** Its methods must be called one at a time. */
export class Copier {
  readonly #source: Source;
  readonly #target: Target;
  readonly #concurrency: number;
  /**
   * The leases in the target, and when to renew each. Their holders still talk to the source, so
   * they would otherwise expire.
   */
  readonly #renewAtMs = new Map<string, number>();

  constructor(source: Source, target: Target, concurrency: number) {
    this.#source = source;
    this.#target = target;
    this.#concurrency = concurrency;
  }

  /** Copies the keys that `pages` yields into a target whose revision is above theirs. */
  async copy(pages: AsyncIterable<readonly KeyValue[]>): Promise<void> {
    const lockKeys: KeyValue[] = [];
    for await (const page of pages) {
      lockKeys.push(...page.filter(isLockKey));
      await this.#put(page.filter((kv) => !isLockKey(kv)));
    }
    await this.#putInOrder(lockKeys);
  }

  /** Applies the net effect of consecutive changes. */
  async apply(changes: readonly Change[]): Promise<void> {
    const deletes = new Map<string, Change>();
    const puts = new Map<string, KeyValue>();
    for (const change of changes) {
      const name = change.key.toString('latin1');
      puts.delete(name);
      if (change.value === undefined) deletes.set(name, change);
      else puts.set(name, change);
    }
    await this.#target.raiseRevision(changes.at(-1)?.modRevision ?? 0);
    // Deletes also the keys that were recreated, since they must get a new create revision.
    await this.#write([...deletes.values()]);
    await this.#put([...puts.values()].filter((kv) => !isLockKey(kv)));
    await this.#putInOrder([...puts.values()].filter(isLockKey));
  }

  /** Gives the target exactly the leases of the source, with their remaining time; counts them. */
  async handOverLeases(): Promise<number> {
    const ids = new Set([...this.#renewAtMs.keys(), ...(await this.#source.leaseIds())]);
    await runPooled(ids, this.#concurrency, async (id) => {
      const lease = await this.#syncLease(id);
      if (lease === undefined) return;
      await this.#target.releaseLease(lease);
      // If the copy goes on after all, the lease must be held again.
      this.#renewAtMs.set(id, 0);
    });
    return this.#renewAtMs.size;
  }

  async #putInOrder(lockKeys: readonly KeyValue[]): Promise<void> {
    for (const kv of lockKeys.toSorted((a, b) => a.createRevision - b.createRevision)) await this.#put([kv]);
  }

  async #put(kvs: readonly KeyValue[]): Promise<void> {
    const nowMs = performance.now();
    const due = [...this.#renewAtMs].filter(([, atMs]) => atMs <= nowMs).map(([id]) => id);
    const isMissing = ({ lease }: KeyValue): boolean => lease !== NO_LEASE && !this.#renewAtMs.has(lease);
    const ids = new Set([...due, ...kvs.filter(isMissing).map(({ lease }) => lease)]);
    await runPooled(ids, this.#concurrency, async (id) => {
      const lease = await this.#syncLease(id);
      if (lease !== undefined) this.#renewAtMs.set(id, nowMs + (await this.#target.holdLease(lease)) / 3);
    });
    // A lease that is still missing has ended in the source, and its keys with it.
    await this.#write(kvs.map((kv) => (isMissing(kv) ? { ...kv, value: undefined } : kv)));
  }

  /** Grants or revokes the lease in the target; resolves with it unless it has ended. */
  async #syncLease(id: string): Promise<Lease | undefined> {
    const lease = await this.#source.lease(id);
    if (lease === undefined && this.#renewAtMs.delete(id)) await this.#target.revokeLease(id);
    if (lease !== undefined && !this.#renewAtMs.has(id)) await this.#target.grantLease(lease);
    return lease;
  }

  #write(changes: readonly Change[]): Promise<void> {
    return runPooled(splitIntoTxns(changes), this.#concurrency, (txn) => this.#target.write(txn));
  }
}

/**
 * etcd's locks and elections name a key after its lease, and give the lock to the key that was
 * created first. Such keys must keep their order, or a waiter could become a second holder.
 */
function isLockKey({ key, lease }: KeyValue): boolean {
  if (lease === NO_LEASE) return false;
  const name = key.toString('latin1');
  return name.endsWith(BigInt(lease).toString(16)) || name.endsWith(lease);
}

function* splitIntoTxns(changes: readonly Change[]): Generator<Change[], void> {
  let txn: Change[] = [];
  let txnBytes = 0;
  for (const change of changes) {
    const bytes = change.key.length + (change.value?.length ?? 0);
    if (txn.length === TXN_OPS_MAX || (txn.length > 0 && txnBytes + bytes > TXN_BYTES_MAX)) {
      yield txn;
      [txn, txnBytes] = [[], 0];
    }
    txn.push(change);
    txnBytes += bytes;
  }
  if (txn.length > 0) yield txn;
}
