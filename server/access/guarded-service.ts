/**
 * Wraps the service with the access checks of one principal. Every transport gets this wrapper, so
 * no route to a key can bypass them. A new method of the service doesn't compile until it has a
 * check here.
 */

import type { Consistency } from '../../api/types.js';
import type { KeyOrRange } from '../../kv/compare-txn/command.js';
import type { KeyRange } from '../../kv/rows.js';
import {
  ServiceError,
  type ClientService,
  type ListQuery,
  type ListResult,
  type PipelineOp,
  type PipelineOutcome,
  type PipelineResult,
  type Service,
  type StoredEntry,
  type WatchItem,
  type WatchQuery,
} from '../service/service.js';
import { EVERY_KEY, intersection, rangeOfPrefix } from './key-rights.js';
import type { Principal } from './principal.js';

/** The error for a principal that lacks a right; `where` names the keys. */
export type Refusal = (needs: 'read' | 'write' | 'admin', where?: string) => ServiceError;

/** The checks of one principal. A failed check throws the error that `refusal` returns. */
class Guard {
  readonly service: Service;
  readonly principal: Principal;
  readonly refusal: Refusal;

  constructor(service: Service, principal: Principal, refusal: Refusal) {
    this.service = service;
    this.principal = principal;
    this.refusal = refusal;
  }

  errorFor(right: 'read' | 'write', key: string): ServiceError | undefined {
    const { keys } = this.principal;
    const isAllowed = right === 'read' ? keys.mayRead(key) : keys.mayWrite(key);
    return isAllowed ? undefined : this.refusal(right, `the key ${JSON.stringify(key)}`);
  }

  check(right: 'read' | 'write', key: string): void {
    const error = this.errorFor(right, key);
    if (error !== undefined) throw error;
  }

  checkKeys(right: 'read' | 'write', keys: KeyOrRange): void {
    if ('key' in keys) this.check(right, keys.key);
    else {
      const { start = '', end } = keys;
      const to = end === undefined ? '' : ` to ${JSON.stringify(end)}`;
      this.checkAll(right, keys, ` from ${JSON.stringify(start)}${to}`);
    }
  }

  /** @param which continues "every key" in the error message */
  checkAll(right: 'read' | 'write', range: KeyRange, which: string): void {
    if (!this.principal.keys.allows(right, range)) throw this.refusal(right, `every key${which}`);
  }

  /** Requires the right to read at least one key of the range. */
  checkReader(range: KeyRange = EVERY_KEY, prefix = ''): void {
    if (this.principal.keys.partsOf('read', range).length === 0)
      throw this.refusal('read', `at least one key with the prefix ${JSON.stringify(prefix)}`);
  }

  /** Requires the right to write at least one key. */
  checkWriter(): void {
    if (this.principal.keys.partsOf('write', EVERY_KEY).length === 0) throw this.refusal('write');
  }

  checkAdmin(): void {
    if (!this.principal.isAdmin) throw this.refusal('admin');
  }
}

type Check<Name extends keyof ClientService> = (guard: Guard, ...args: Parameters<Service[Name]>) => void;

/** The methods that only need a check before the call; `GuardedService` implements the others. */
const CHECKS = {
  read(guard, keys) {
    for (const key of keys) guard.check('read', key);
  },
  write: (guard, { key }) => guard.check('write', key),
  transact(guard, { checks, ops }) {
    // The result of a check reveals the revision of its key.
    for (const { key } of checks) guard.check('read', key);
    for (const { op, key } of ops) guard.check(op === 'get' ? 'read' : 'write', key);
  },
  compareTxn(guard, txn) {
    for (const compare of txn.compares) guard.checkKeys('read', compare);
    for (const op of [...txn.then, ...txn.else]) guard.checkKeys(op.op === 'get' ? 'read' : 'write', op);
  },
  deletePrefix: (guard, { prefix }) => guard.checkAll('write', rangeOfPrefix(prefix), withPrefix(prefix)),
  // The log reveals keys.
  log: (guard) => guard.checkAll('read', EVERY_KEY, ''),
  // A session only returns a result to a client that repeats the write, which is checked again.
  openSession: (guard) => guard.checkWriter(),
  grantLease: (guard) => guard.checkWriter(),
  keepAlive: (guard) => guard.checkWriter(),
  leases: (guard) => guard.checkReader(),
  changeAuth: (guard) => guard.checkAdmin(),
  changeQuota: (guard) => guard.checkAdmin(),
  quotas: (guard) => guard.checkAdmin(),
  changeCluster: (guard) => guard.checkAdmin(),
  takeSnapshot: (guard) => guard.checkAdmin(),
  // A backup contains the data of all users.
  backup: (guard) => guard.checkAdmin(),
} as const satisfies { readonly [Name in keyof ClientService]?: Check<Name> };

function withPrefix(prefix: string): string {
  return ` with the prefix ${JSON.stringify(prefix)}`;
}

/** Has a method for each entry of `CHECKS`, which runs the check and then calls the service. */
const GuardWithChecks = class extends Guard {} as new (
  ...args: ConstructorParameters<typeof Guard>
) => Guard & Pick<ClientService, keyof typeof CHECKS>;

for (const [name, check] of Object.entries(CHECKS))
  Object.defineProperty(GuardWithChecks.prototype, name, {
    async value(this: Guard, ...args: unknown[]) {
      Reflect.apply(check, undefined, [this, ...args]);
      return (await Reflect.apply(this.service[name as keyof typeof CHECKS], this.service, args)) as unknown;
    },
  });

export class GuardedService extends GuardWithChecks implements ClientService {
  /** A refused operation fails like any other: later operations on its key are skipped. */
  async pipeline(ops: readonly PipelineOp[], consistency: Consistency): Promise<PipelineResult> {
    const refused = new Map<string, ServiceError>();
    const errors = ops.map(({ op, key }) => {
      const error = refused.has(key) ? undefined : this.errorFor(op === 'get' ? 'read' : 'write', key);
      if (error !== undefined) refused.set(key, new ServiceError('forbidden', error.message));
      return refused.get(key);
    });
    const allowed = ops.filter((_, at) => errors[at] === undefined);
    const result = allowed.length === 0 ? undefined : await this.service.pipeline(allowed, consistency);
    const outcomes = (result?.outcomes ?? []).values();
    return {
      outcomes: errors.flatMap((error): PipelineOutcome[] => {
        if (error !== undefined) return [{ op: 'failed', error }];
        const { value } = outcomes.next();
        return value === undefined ? [] : [value];
      }),
      revision: result?.revision ?? this.service.revision(),
    };
  }

  /** Reads only the permitted parts of the range, so that no cursor reveals another key. */
  async list(query: ListQuery, consistency: Consistency): Promise<ListResult> {
    const { prefix = '', start, end, after, reverse, limit, bytesMax, keysOnly, at: moment } = query;
    const range = intersection(rangeOfPrefix(prefix), { start, end });
    if (query.requiresFullAccess === true) this.checkAll('read', range, withPrefix(prefix));
    this.checkReader(range, prefix);
    const remaining =
      after === undefined ? range : intersection(range, reverse ? { end: after } : { start: `${after}\0` });
    const parts = [...this.principal.keys.partsOf('read', remaining)];
    if (reverse) parts.reverse();
    const entries: StoredEntry[] = [];
    let [revision, etcdRevision] = [this.service.revision(), this.service.etcdRevision()];
    let bytes = 0;
    for (const [at, part] of parts.entries()) {
      const rest = { limit: limit - entries.length, bytesMax: bytesMax - bytes, at: moment };
      // The local state is now at least as fresh as the first part was.
      const freshness = at === 0 ? consistency : 'stale';
      const page = await this.service.list({ keysOnly, reverse, ...part, ...rest }, freshness);
      // Reports the oldest revision, so that a watch that starts there misses nothing.
      if (at === 0) ({ revision, etcdRevision } = page);
      entries.push(...page.entries);
      for (const { key, value } of page.entries) bytes += Buffer.byteLength(key) + value.length;
      if (page.more || entries.length >= limit || bytes >= bytesMax)
        return { entries, more: page.more || at + 1 < parts.length, revision, etcdRevision };
    }
    return { entries, more: false, revision, etcdRevision };
  }

  async watch(
    query: WatchQuery,
    from: { readonly after: number; readonly n: number } | undefined,
    end?: AbortSignal,
  ): Promise<AsyncGenerator<WatchItem, void>> {
    if ('key' in query) this.check('read', query.key);
    else this.checkReader(rangeOfPrefix(query.prefix), query.prefix);
    const items = await this.service.watch(query, from, end);
    const mayReadAll = 'key' in query || this.principal.keys.allows('read', rangeOfPrefix(query.prefix));
    return mayReadAll ? items : this.#readableOf(items);
  }

  async *#readableOf(items: AsyncGenerator<WatchItem, void>): AsyncGenerator<WatchItem, void> {
    const { keys } = this.principal;
    for await (const item of items) if (item.type !== 'event' || keys.mayRead(item.change.key)) yield item;
  }

  /** Revoking deletes the keys of the lease, so it requires the right to write them. */
  async revokeLease(id: number): ReturnType<Service['revokeLease']> {
    this.checkWriter();
    if (!this.principal.keys.allows('write', EVERY_KEY))
      for (const key of (await this.service.lease(id)).keys) this.check('write', key);
    return this.service.revokeLease(id);
  }

  async lease(id: number): ReturnType<Service['lease']> {
    this.checkReader();
    const found = await this.service.lease(id);
    return { ...found, keys: found.keys.filter((key) => this.principal.keys.mayRead(key)) };
  }
}
