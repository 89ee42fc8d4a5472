/** Writes to a running cluster of etcd. */

import { GRPC_CODES, hasCode, type Connection } from '../connection.js';
import { EVERY_KEY, required } from '../key-values.js';
import type { Change, Lease, Target } from '../stores.js';

/** Room for the source to write ten million log entries before the switch. */
const SUGGESTED_MARGIN = 10_000_000_000;

export class EtcdTarget implements Target {
  readonly name = 'etcd';
  readonly #connection: Connection;
  #revision = 0;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  async isEmpty(): Promise<boolean> {
    const { count } = await this.#connection.read('KV/Range', { ...EVERY_KEY, count_only: true });
    return count === 0;
  }

  async clear(): Promise<void> {
    await this.#connection.call('KV/DeleteRange', EVERY_KEY);
    const { leases } = await this.#connection.read('Lease/LeaseLeases', {});
    for (const { ID } of leases) await this.revokeLease(String(ID));
  }

  /** etcd counts its revisions by one, so only a restore can raise them far enough. */
  async raiseRevision(revision: number): Promise<void> {
    if (this.#revision >= revision || (await this.#readRevision()) >= revision) return;
    throw new Error(
      `etcd is at revision ${this.#revision}, but must be above ${revision}, or clients would see revisions go back; ` +
        'save a snapshot of it with "etcdctl snapshot save", and start its members from ' +
        `"etcdutl snapshot restore --mark-compacted --bump-revision ${revision + SUGGESTED_MARGIN - this.#revision}"`,
    );
  }

  async write(changes: readonly Change[]): Promise<void> {
    const success = changes.map((change) =>
      change.value === undefined
        ? { request_delete_range: { key: change.key } }
        : { request_put: { key: change.key, value: change.value, lease: BigInt(change.lease) } },
    );
    await this.#connection.call('KV/Txn', { success });
  }

  async grantLease({ id, ttlMs }: Lease): Promise<void> {
    const granted = this.#connection.call('Lease/LeaseGrant', {
      ID: BigInt(id),
      TTL: Math.ceil(ttlMs / 1000),
    });
    await ignoreCode(granted, GRPC_CODES.failedPrecondition);
  }

  async holdLease({ id }: Lease): Promise<number> {
    const { TTL: ttl } = await this.#connection.read('Lease/LeaseKeepAlive', { ID: BigInt(id) });
    if (ttl <= 0) throw new Error(`lease ${id} expired in etcd during the copy`);
    return ttl * 1000;
  }

  /** etcd can only give a lease its whole time to live, as it does after each election. */
  async releaseLease(lease: Lease): Promise<void> {
    await this.holdLease(lease);
  }

  revokeLease(id: string): Promise<void> {
    return ignoreCode(this.#connection.call('Lease/LeaseRevoke', { ID: BigInt(id) }), GRPC_CODES.notFound);
  }

  async compact(): Promise<number> {
    const revision = await this.#readRevision();
    // It is compacted already if nothing was written.
    await ignoreCode(this.#connection.call('KV/Compact', { revision }), GRPC_CODES.outOfRange);
    return revision;
  }

  async #readRevision(): Promise<number> {
    const { header } = await this.#connection.read('KV/Range', { key: EVERY_KEY.key });
    return (this.#revision = required(header, 'header').revision);
  }
}

async function ignoreCode(call: Promise<unknown>, code: number): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!hasCode(error, code)) throw error;
  }
}
