/** Automatic snapshots, and the compaction that follows them. */

import test from 'ava';
import { RARE_SNAPSHOTS } from '../../../apps/testing/memory/snapshots.js';
import { startCluster } from '../../server/cluster.js';
import { write } from '../../server/requests.js';
import { SnapshotError, snapshotErrorOf } from '../../../snapshot/errors.js';
import { defer, rowsOf } from '../samples.js';
import { longTest } from '../../support/size.js';
import { oneNode } from './one-node.js';

test('stopping ends the pause between two blocks, and leaves no file', async (t) => {
  let stop = (): void => undefined;
  const node = await oneNode({}, rowsOf(3000, 100), () => setImmediate(stop));
  stop = () => node.snapshots.stop();
  await t.throwsAsync(node.take(2), { instanceOf: SnapshotError, message: /cancelled/ });
  t.is(node.disk.files.size, 0);
});

test('a stop at any step of a snapshot leaves the closed state alone', async (t) => {
  const outcomes = new Set<string>();
  for (let turns = 0; !outcomes.has('compacted'); turns += 1) {
    const node = await oneNode();
    await node.apply(2);
    // An unhandled rejection, which would end a node, fails the test as well.
    const taken = node.snapshots.take().catch(snapshotErrorOf);
    for (let turn = 0; turn < turns; turn += 1) await new Promise<void>(defer);
    await node.stop();
    const result = await taken;
    await settled();
    t.deepEqual(node.failures, []);
    if (result instanceof SnapshotError) outcomes.add(result.fault);
    else outcomes.add(node.compacted.length > 0 ? 'compacted' : 'created');
  }
  t.deepEqual([...outcomes], ['cancelled', 'created', 'compacted']);
});

test('a snapshot pauses between its blocks only while clients use the state', async (t) => {
  const countPauses = async (rowsPerBlock: number): Promise<number> => {
    let [pauses, rowsUsed] = [0, 0];
    const pause = (resume: () => void): void => {
      pauses += 1;
      defer(resume);
    };
    const counter = {
      get rowsUsed() {
        return (rowsUsed += rowsPerBlock);
      },
    };
    await (await oneNode({}, rowsOf(3000, 100), pause, counter)).take(2);
    return pauses;
  };
  t.is(await countPauses(0), 0);
  t.true((await countPauses(1)) > 4);
});

/** The indexes that the log is compacted to by a snapshot at index 10, with entries of 10 bytes. */
async function compactedBy(trailingLogBytes: number, durableIndex = Infinity): Promise<readonly number[]> {
  const node = await oneNode({ trailingLogBytes });
  node.durableIndex = durableIndex;
  for (let index = 2; index < 10; index += 1) await node.apply(index);
  node.snapshots.tick(0);
  await settled();
  if (node.compacted.length > 0) throw new Error('the log is compacted without a snapshot');
  await node.take(10);
  await settled();
  return node.compacted;
}

test('the log that the backups still need is kept, and goes when they release it', async (t) => {
  const node = await oneNode();
  for (let index = 2; index < 10; index += 1) await node.apply(index);
  node.snapshots.retainLog(4);
  await node.take(10);
  await settled();
  t.deepEqual(node.compacted, [4]);
  node.snapshots.retainLog(undefined);
  await settled();
  t.deepEqual(node.compacted, [4, 10]);
});

async function settled(): Promise<void> {
  for (let turn = 0; turn < 20; turn += 1) await new Promise<void>(defer);
}

test('the log is compacted up to the snapshot, except for its trailing entries', async (t) => {
  t.deepEqual(await compactedBy(0), [10]);
  t.deepEqual(await compactedBy(20), [8]);
  t.deepEqual(await compactedBy(2000), []);
});

test('the log is compacted only as far as the state is durable', async (t) => {
  t.deepEqual(await compactedBy(20, 3), [3]);
  t.deepEqual(await compactedBy(20, 0), []);
});

longTest('nodes that started together do not create their snapshots together', async (t) => {
  const intervalMs = 30_000;
  const creator = { ...RARE_SNAPSHOTS.creator, intervalMs, trailingLogBytes: 0 };
  const cluster = await startCluster({ snapshots: { ...RARE_SNAPSHOTS, creator } });
  const leader = await cluster.leader();
  const startMs = cluster.clock.nowMs();
  await write(cluster, leader, 'key', 'v'.repeat(2 * creator.thresholdBytes));
  const madeMs = new Map<string, number>();
  await cluster.clock.when(
    () => {
      for (const { id, node } of cluster.nodes)
        if (!madeMs.has(id) && node.state.log.base.index > 1) madeMs.set(id, cluster.clock.nowMs() - startMs);
      return madeMs.size === cluster.nodes.length;
    },
    'every node makes one',
    2 * intervalMs,
  );
  const times = [...madeMs.values()].sort((a, b) => a - b);
  t.true(
    times.every((ms) => ms > 0.7 * intervalMs && ms < 1.3 * intervalMs),
    times.join(),
  );
  for (const [at, ms] of times.slice(1).entries()) t.true(ms - times[at]! > 500, times.join());
});

test('the status names what keeps the oldest entry of the log', async (t) => {
  const node = await oneNode();
  const keptFor = () => node.snapshots.logStatus().keptFor;
  t.is(keptFor(), 'next-snapshot');
  node.follow('n2', 0);
  node.snapshots.retainLog(0);
  await node.take(2);
  t.like(node.snapshots.logStatus(), { keptFor: 'follower', bytes: 20 });
  node.follow('n2', 2);
  t.is(keptFor(), 'backups');
  node.snapshots.retainLog(undefined);
  t.is(keptFor(), 'next-compaction');
});
