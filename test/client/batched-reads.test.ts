/** The reads of `transact` and short listings share requests. */

import test, { type ExecutionContext } from 'ava';
import type { KVClient } from 'quorumkv-client';
import { PIPELINE_LIST_LIMIT_MAX } from '../../api/limits.js';
import type { ListResponse, PipelineResponse } from '../../api/types.js';
import { MIB, startNode } from '../server/http/harness.js';
import { longTest, tableTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

const times = <T>(length: number, task: (index: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, index) => task(index)));

async function listKeys(entries: AsyncIterable<{ key: string }>): Promise<string[]> {
  const keys = [];
  for await (const { key } of entries) keys.push(key);
  return keys;
}

async function setUp(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  node.pageSize = Infinity;
  const server = await node.serve();
  const kv = clientOf(t, server.address, { autoPipeline: true });
  await times(100, (at) => kv.set(`k/${at}/`, `v${at}`));
  const countRequests = async (work: () => Promise<unknown>): Promise<number> => {
    const before = server.seen.length;
    await work();
    return server.seen.length - before;
  };
  return { node, kv, countRequests };
}

/** Each resolves with the value of one key, and takes this many round trips. */
const READS: Record<string, readonly [(kv: KVClient, key: string) => Promise<unknown>, number]> = {
  'tx.get': [(kv, key) => kv.transact((tx) => tx.get(key)), 1],
  'kv.list': [async (kv, prefix) => ((await kv.list({ prefix }).next()).value as { value: string }).value, 1],
  'tx.count and tx.get': [
    (kv, key) => kv.transact(async (tx) => (await tx.count({ prefix: key })) === 1 && tx.get(key)),
    2,
  ],
};

for (const [name, [read, trips]] of Object.entries(READS))
  tableTest(`concurrent calls of ${name} share their requests, and take no entry`, async (t) => {
    const { node, kv, countRequests } = await setUp(t);
    const revision = node.service.revision();
    t.is(
      await countRequests(() => times(100, async (at) => t.is(await read(kv, `k/${at}/`), `v${at}`))),
      trips,
    );
    t.is(node.service.revision(), revision);
  });

longTest('fenced transactions that only read share their checks, which take no entry', async (t) => {
  const { node, kv, countRequests } = await setUp(t);
  const lock = await kv.lock('lock', { ttlMs: '1h' });
  const revision = node.service.revision();
  t.is(await countRequests(() => times(100, () => kv.transact((tx) => tx.check(lock).get('k/1/')))), 2);
  t.is(node.service.revision(), revision);
});

longTest('long listings are whole, and stop taking an extra round trip', async (t) => {
  const { kv, countRequests } = await setUp(t);
  const list = (prefix: string, length: number) =>
    countRequests(() => times(4, async () => t.is((await listKeys(kv.list({ prefix }))).length, length)));
  t.deepEqual(
    [await list('k/', 100), await list('k/', 100), await list('k/1/', 1), await list('k/1/', 1)],
    [5, 4, 4, 1],
  );
  t.deepEqual(await times(2, () => kv.transact((tx) => tx.count())), [100, 100]);
});

longTest('listings that are too large for one response all succeed', async (t) => {
  const { kv } = await setUp(t);
  await kv.set('large', 'v'.repeat(MIB));
  for (const keys of await times(12, () => listKeys(kv.list({ prefix: 'large' }))))
    t.deepEqual(keys, ['large']);
});

test('in a pipeline, a listing follows earlier writes, and fails alone', async (t) => {
  const { url } = await startNode(t);
  const sets = Array.from({ length: 70 }, (_, at) => ({ op: 'set', key: `k/${at}`, value: '' }));
  const lists = ['prefix=k/', 'prefix=k/&countOnly=true', 'limit=x', 'revision=999999'].map((query) => ({
    op: 'list',
    query,
  }));
  const compare = { op: 'txn', compares: [{ key: 'k/1', version: 1 }] };
  const body = JSON.stringify({ ops: [...sets, ...lists, compare] });
  const { results } = (await (
    await fetch(`${url}/pipeline`, { method: 'POST', body })
  ).json()) as PipelineResponse;
  t.like(results.slice(sets.length), [
    { status: 200 },
    { error: { field: 'ops.71.countOnly' } },
    { error: { field: 'ops.72.limit' } },
    { error: { outcome: 'not-applied' } },
    { result: { succeeded: true } },
  ]);
  t.is((results[sets.length] as { result: ListResponse }).result.entries.length, PIPELINE_LIST_LIMIT_MAX);
});
