/** What calls ask of a node. `test/store/range-reader.test.ts` bounds the rows behind that. */

import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv';
import { MIB, startNode } from '../../server/http/harness.js';
import { longTest } from '../../support/size.js';
import { createInstance, TOKEN } from './instance.js';

const JOBS = 60;

async function openQueue(t: ExecutionContext) {
  const { service, port } = await startNode(t, { valueBytes: MIB });
  const kv = new KVClient(`http://127.0.0.1:${port}`, { timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  const one = createInstance(kv, { lockDuration: 60_000 });
  const bulk = Array.from({ length: JOBS }, () => ({ name: 'job', data: {}, opts: { removeOnComplete: 2 } }));
  const ids = (await one.queue.addBulk(bulk)).map(({ id }) => id!);
  return { ...one, service, ids };
}

longTest.serial('counts and the end of a job read no range in a transaction, which scans it', async (t) => {
  const { queue, take, service } = await openQueue(t);
  for (let count = 0; count < 4; count += 1) await (await take())!.moveToCompleted(1, TOKEN, false);
  t.like(await queue.getJobCounts(), { waiting: JOBS - 4, completed: 2, active: 0 });
  const reads = service.proposed.flatMap((command) => (command.op === 'compare-txn' ? command.then : []));
  t.true(reads.length > 0);
  t.deepEqual(
    reads.filter((op) => op.op === 'get' && !('key' in op)),
    [],
  );
});

longTest.serial('jobs without children are removed without a listing', async (t) => {
  const { queue, service, ids } = await openQueue(t);
  await Promise.all(ids.map((id) => queue.remove(id)));
  t.deepEqual(service.callsOf('list'), []);
  t.is(await queue.count(), 0);
});

longTest.serial('any page lists only its own jobs', async (t) => {
  const { queue, service, ids } = await openQueue(t);
  for (const [start, end] of [
    [0, 4],
    [50, 54],
    [58, 62],
    [70, 74],
    [-5, -1],
    [-9, 55],
    [53, -3],
    [9, 3],
  ] as const) {
    const expected = ids.toReversed().slice(start, end + 1 || undefined);
    t.deepEqual(await queue.getRanges(['waiting'], start, end), expected);
  }
  t.is(Math.max(...service.callsOf('list').map(([{ limit }]) => limit)), 5);
});
