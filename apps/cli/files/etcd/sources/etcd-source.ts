/** Reads a running cluster through the etcd API. */

import { ENUMS, type Received } from '../../../../../api/etcd/messages.js';
import { GRPC_CODES, hasCode, type Connection, type Request, type Response } from '../connection.js';
import { EVERY_KEY, required, toKeyValue } from '../key-values.js';
import type { Auth, Change, KeyValue, Lease, LiveSource } from '../stores.js';

/** etcd limits a page only by its key count, so the count adapts to the last page's bytes. */
const PAGE_KEYS_MIN = 16;
const PAGE_KEYS_MAX = 1000;
const PAGE_BYTES = 8 << 20;

export class EtcdSource implements LiveSource {
  readonly name: string;
  readonly #connection: Connection;

  constructor(name: string, connection: Connection) {
    this.name = name;
    this.#connection = connection;
  }

  async status(): Promise<{ revision: number; keys: number }> {
    const { header, count } = await this.#connection.read('KV/Range', { ...EVERY_KEY, count_only: true });
    return { revision: required(header, 'header').revision, keys: count };
  }

  async *pages(revision: number): AsyncGenerator<readonly KeyValue[], void> {
    let { key }: { key: Buffer } = EVERY_KEY;
    for (let limit = PAGE_KEYS_MIN; ;) {
      const page = await this.#readPage({ ...EVERY_KEY, key, revision, limit });
      const kvs = page.kvs.map(toKeyValue);
      yield kvs;
      const last = kvs.at(-1);
      if (!page.more || last === undefined) return;
      key = Buffer.concat([last.key, Buffer.of(0)]);
      const bytes = kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0);
      limit = Math.min(Math.ceil((limit * PAGE_BYTES) / bytes), 2 * limit, PAGE_KEYS_MAX);
    }
  }

  async *watch(after: number, onLost: (error: unknown) => void): AsyncGenerator<readonly Change[], void> {
    for (let revision = after; ;) {
      // Waits until the member is there, and renews the login.
      await this.#connection.read('KV/Range', { key: EVERY_KEY.key });
      const request = { create_request: { ...EVERY_KEY, start_revision: revision + 1 } };
      try {
        for await (const response of this.#connection.stream('Watch/Watch', request)) {
          if (response.compact_revision > 0) throw this.#compacted();
          if (response.canceled) throw new Error(`${this.name} ended the watch: ${response.cancel_reason}`);
          const changes = response.events.map(toChange);
          revision = changes.at(-1)?.modRevision ?? revision;
          yield changes;
        }
        throw new Error(`${this.name} ended the watch`);
      } catch (error) {
        if (!this.#connection.isTemporary(error)) throw error;
        onLost(error);
      }
    }
  }

  async has(key: string): Promise<boolean> {
    return (await this.#connection.read('KV/Range', { key: Buffer.from(key) })).count > 0;
  }

  async leaseIds(): Promise<readonly string[]> {
    const { leases } = await this.#connection.read('Lease/LeaseLeases', {});
    return leases.map(({ ID }) => String(ID));
  }

  async lease(id: string): Promise<Lease | undefined> {
    const { TTL: ttl, grantedTTL } = await this.#connection.read('Lease/LeaseTimeToLive', { ID: BigInt(id) });
    if (ttl < 0) return undefined;
    // etcd rounds down, and a lease must not end before its holder expects it.
    return { id, ttlMs: Math.max(grantedTTL, 1) * 1000, ttlLeftMs: (ttl + 1) * 1000 };
  }

  async auth(): Promise<Auth> {
    const connection = this.#connection;
    if (!(await connection.requiresLogin())) return { status: 'disabled' };
    try {
      const users: Received<'StoredUser'>[] = [];
      const roles: Received<'StoredRole'>[] = [];
      for (const name of (await connection.read('Auth/UserList', {})).users)
        users.push({ name, roles: (await connection.read('Auth/UserGet', { name })).roles });
      for (const name of (await connection.read('Auth/RoleList', {})).roles)
        roles.push({ name, keyPermission: (await connection.read('Auth/RoleGet', { role: name })).perm });
      return { status: 'enabled', users, roles };
    } catch (error) {
      if (hasCode(error, GRPC_CODES.permissionDenied)) return { status: 'hidden' };
      throw error;
    }
  }

  close(): Promise<void> {
    this.#connection.close();
    return Promise.resolve();
  }

  async #readPage(request: Request<'KV/Range'>): Promise<Response<'KV/Range'>> {
    try {
      return await this.#connection.read('KV/Range', request);
    } catch (error) {
      throw hasCode(error, GRPC_CODES.outOfRange) ? this.#compacted() : error;
    }
  }

  #compacted(): Error {
    return new Error(
      `${this.name} compacted revisions before they were copied; keep a longer history there (in ` +
        'Kubernetes, with --etcd-compaction-interval)',
    );
  }
}

function toChange(event: Received<'Event'>): Change {
  const kv = toKeyValue(required(event.kv, 'key'));
  return event.type === ENUMS.EventType.DELETE ? { ...kv, value: undefined } : kv;
}
