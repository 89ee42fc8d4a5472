/** Every way in which a client can learn which keys exist, on any node of a cluster in memory. */

import type { ExecutionContext } from 'ava';
import { ConflictError, type KVClient } from 'quorumkv-client';
import { decode, encode } from '../../api/etcd/codec.js';
import type { Message, Received } from '../../api/etcd/messages.js';
import { kvHandlers } from '../../server/etcd/kv/handlers.js';
import { EtcdCall } from '../../server/etcd/protocol/etcd-call.js';
import { clientOf } from '../client/helpers.js';
import type { Cluster, TestNode } from './cluster.js';
import { startNode } from './http/harness.js';
import type { MemoryNode } from './memory-node.js';

const LIMITS = { keepAliveTimeoutMs: 3_600_000, requestTimeoutMs: 60_000, headersTimeoutMs: 60_000 };

export interface Served {
  readonly service: TestNode['service'];
  readonly url: string;
  readonly kv: KVClient;
}

/** The time of the cluster passes only while a node works on a request. Clients stay with it. */
export async function serve(
  t: ExecutionContext,
  { clock }: Cluster,
  { service, users }: TestNode,
): Promise<Served> {
  for (const [name, method] of Object.entries(service) as [string, (...args: unknown[]) => unknown][])
    Reflect.set(service, name, (...args: unknown[]) => {
      const result = method(...args);
      return result instanceof Promise ? clock.until(result, name) : result;
    });
  Object.assign(service, { users, leader: () => undefined, membersIndex: () => undefined });
  const { url } = await startNode(t, { service: service as unknown as MemoryNode, limits: LIMITS });
  return { service, url, kv: clientOf(t, url, { autoPipeline: true, timeoutMs: '2m' }) };
}

export interface Question extends Served {
  readonly prefix: string;
  /** All that were ever set under the prefix, in order. */
  readonly keys: readonly string[];
  readonly consistency: 'linearizable' | 'lease' | 'stale';
}

/** Resolves with the keys that it finds, or with their number. */
export type Way = (question: Question) => Promise<readonly string[] | number>;

const WRITE = { op: 'set', key: 'other', value: '' } as const;
const PUT = { request_put: { key: Buffer.from('other') } };

const names = (entries: readonly { key: string | Uint8Array }[]) => entries.map(({ key }) => String(key));

function byKey(exists: (question: Question, key: string) => Promise<boolean>): Way {
  return async (question) => {
    const found = await Promise.all(question.keys.map((key) => exists(question, key)));
    return question.keys.filter((_, at) => found[at]);
  };
}

function rangeOf({ prefix, consistency }: Question): Message<'RangeRequest'> {
  return {
    key: Buffer.from(prefix),
    range_end: Buffer.from(`${prefix}~`),
    serializable: consistency === 'stale',
  };
}

export async function callEtcd<Name extends 'Range' | 'Txn'>(
  { service }: Question,
  name: Name,
  request: object,
) {
  const call = new EtcdCall(service);
  const received = decode(`${name}Request`, encode(`${name}Request`, request));
  const answer = await kvHandlers(service)[`etcdserverpb.KV/${name as 'Range'}`]!(received as never, call);
  const bytes = encode(`${name}Response`, answer);
  call.abort();
  return decode(`${name}Response`, bytes) as Received<`${Name}Response`>;
}

const etcdRange = (question: Question, options?: Message<'RangeRequest'>) =>
  callEtcd(question, 'Range', { ...rangeOf(question), ...options });

async function etcdTxn(question: Question, options: Message<'RangeRequest'>, ...more: object[]) {
  const success = [{ request_range: { ...rangeOf(question), ...options } }, ...more];
  return (await callEtcd(question, 'Txn', { success })).responses[0]!.response_range!;
}

interface Page {
  readonly entries: readonly { key: string }[];
  readonly folders?: readonly { count: number }[];
  readonly cursor: string | null;
}

function countInFolders(options: string): Way {
  return async ({ url, prefix, consistency }) => {
    const address = `${url}/kv?prefix=${prefix}&delimiter=/&consistency=${consistency}${options}`;
    let sum = 0;
    for (let next = ''; ;) {
      const { entries, folders = [], cursor } = (await (await fetch(address + next)).json()) as Page;
      if (folders.some(({ count }) => count <= 0)) throw new Error('a folder is empty');
      sum += entries.length + folders.reduce((all, { count }) => all + count, 0);
      if (cursor === null) return sum;
      next = `&cursor=${cursor}`;
    }
  };
}

const ONE_KEY = { range_end: Buffer.alloc(0) };

export const KEY_WAYS: Record<string, Way> = {
  HTTP: byKey(async ({ url, consistency }, key) => {
    const response = await fetch(`${url}/kv/${key}?consistency=${consistency}`);
    await response.text();
    return response.ok;
  }),
  pipeline: byKey(({ kv, consistency }, key) => kv.has(key, { consistency })),
  check: byKey(async ({ kv }, key) => !(await kv.atomic().check(key, null).commit()).ok),
  'check beside a range': byKey(async ({ kv, prefix }, key) => {
    const then = [{ op: 'get', prefix }, WRITE] as const;
    return (await kv.transaction({ compares: [{ key, version: 1 }], then })).succeeded;
  }),
  'compare of a range': byKey(
    async ({ kv }, key) => (await kv.transaction({ compares: [{ prefix: key, version: 1 }] })).succeeded,
  ),
  transact: ({ kv, keys }) =>
    kv.transact(async (tx) => {
      const found: string[] = [];
      for (const key of ['first', ...keys]) if ((await tx.get(key)) !== undefined) found.push(key);
      return found;
    }),
  lock: byKey(({ kv }, key) =>
    kv.lock(key, { waitMs: 0, ttlMs: '1h' }).then(
      async (lock) => !(await lock.release()),
      (error: unknown) => error instanceof ConflictError,
    ),
  ),
  'etcd get': byKey(async (q, key) => (await etcdRange(q, { ...ONE_KEY, key: Buffer.from(key) })).count > 0),
  'etcd get in a Txn': byKey(
    async (q, key) => (await etcdTxn(q, { ...ONE_KEY, key: Buffer.from(key) })).count > 0,
  ),
};

export const RANGE_WAYS: Record<string, Way> = {
  async list({ kv, prefix, keys, consistency }) {
    const found: string[] = [];
    for await (const { entries } of kv.listPages({ prefix, consistency, pageSize: keys.length >> 2 }))
      found.push(...names(entries));
    return found;
  },
  count: ({ kv, prefix, consistency }) => kv.count({ prefix, consistency }),
  folders: countInFolders(''),
  'folders in pages': (q) => countInFolders(`&reverse=true&countMax=${q.keys.length >> 2}`)(q),
  transaction: async ({ kv, prefix }) =>
    names((await kv.transaction({ then: [{ op: 'get', prefix }] })).results[0]!.entries),
  'transaction that writes': async ({ kv, prefix }) =>
    names((await kv.transaction({ then: [{ op: 'get', prefix }, WRITE] })).results[0]!.entries),
  'etcd Range': async (q) => names((await etcdRange(q)).kvs),
  'etcd count': async (q) => (await etcdRange(q, { limit: 2 })).count,
  'etcd Txn': async (q) => names((await etcdTxn(q, {})).kvs),
  'etcd count in a Txn': async (q) => (await etcdTxn(q, { count_only: true })).count,
  'etcd Txn that writes': async (q) => names((await etcdTxn(q, {}, PUT)).kvs),
};

/** These leave no key behind. */
export const DELETING_WAYS: Record<string, Way> = {
  'delete by prefix': async ({ kv, prefix }) =>
    (await kv.transaction({ then: [{ op: 'delete', prefix }] })).results[0]!.count,
  'delete that returns': async ({ kv, prefix }) =>
    names((await kv.transaction({ then: [{ op: 'delete', prefix, previous: true }] })).results[0]!.entries),
};
