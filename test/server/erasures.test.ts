/** Erased values can't be read through any API, on any node. */

import test from 'ava';
import { RARE_SNAPSHOTS } from '../../apps/testing/memory/snapshots.js';
import { DELETION_ROWS } from '../../state-machine/kv/layout/version-rows.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import type { Watch } from '../../store/changes.js';
import { longTest, tableTest } from '../support/size.js';
import { startCluster, type ClusterOptions, type TestNode } from './cluster.js';
import { setOf } from './requests.js';

const LIST = { prefix: 'p/', limit: 10, bytesMax: 1024 * 1024, reverse: false, keysOnly: false };
const ERASED = { code: 'revision-compacted', message: /"p\/a" at revision \d+ was erased$/ };
const SHORT_LOG = {
  ...RARE_SNAPSHOTS,
  creator: { intervalMs: 50, thresholdBytes: 1500, filesMax: 2, trailingLogBytes: 0 },
};

async function start(options: ClusterOptions) {
  const cluster = await startCluster(options);
  const leader = await cluster.leader();
  const run = <T>(work: Promise<T>): Promise<T> => cluster.clock.until(work, 'a call');
  const set = async (key: string, value: string): Promise<number> => {
    await run(leader.service.update(setOf(key, value)));
    return leader.node.appliedIndex;
  };
  /** Each event as `key=value<previous`. */
  const drain = async (watch: Watch): Promise<string[]> => {
    const lines: string[] = [];
    while (watch.isReadable) {
      const events = await run(watch.read());
      if ('why' in events) throw new Error(`the watch was cut off: ${events.why}`);
      for (const { change } of events)
        lines.push(
          `${change.key}=${Buffer.from(change.value ?? []).toString()}<${change.replaced?.value.toString() ?? ''}`,
        );
    }
    watch.close();
    return lines;
  };
  const watch = ({ store }: TestNode, seen: number): Promise<Watch> =>
    run(store.watch({ prefix: 'p/', previous: true }, { seen }));
  return { cluster, leader, run, set, drain, watch };
}

for (const [kind, secret, hasRule] of [
  ['a short value without a rule', 'secret', false],
  ['a long value whose kept changes were dropped', 'secret'.repeat(1000), true],
] as const)
  tableTest(`no read or watch on any node returns an erased value: ${kind}`, async (t) => {
    const { cluster, leader, run, set, drain, watch } = await start({ size: 3, snapshots: SHORT_LOG });
    const [{ stateDisk }, other] = cluster.followers() as [TestNode, TestNode];
    cluster.partition([leader, other]);
    // The leader keeps its log for a member that may still answer.
    const settledMs = cluster.clock.nowMs() + 10_000;
    await cluster.clock.when(() => cluster.clock.nowMs() >= settledMs, 'some time passes');
    if (hasRule) await run(leader.service.keepHistory({ prefix: 'p/', changesMax: 1 }));
    const first = await set('p/b', 'old');
    const at = { revision: await set('p/a', secret) };
    await set('p/b', 'new');
    const replaced = { revision: await set('p/a', 'harmless') };
    await run(leader.service.eraseHistory('p/a'));
    await set('p/a', 'later');
    for (let count = 0; count < 20; count += 1) await set('filler', 'v'.repeat(1000));
    await cluster.clock.when(() => leader.node.state.log.base.index > replaced.revision + 1, 'a snapshot');
    t.true(stateDisk.applied.index < first);
    cluster.heal();

    for (const node of cluster.nodes) {
      const { store, service } = node;
      await cluster.clock.when(() => node.node.appliedIndex >= leader.node.appliedIndex, 'the last write');
      await t.throwsAsync(run(store.getAt(['p/a'], at)), ERASED);
      await t.throwsAsync(run(service.list({ ...LIST, at }, 'linearizable')), ERASED);
      const previews = { ...LIST, at, keysOnly: true, hasPreviews: true };
      await t.throwsAsync(run(service.list(previews, 'linearizable')), ERASED);
      const keys = await run(service.list({ ...LIST, at, keysOnly: true }, 'linearizable'));
      t.is(keys.entries.length, 2);
      t.is(String((await run(store.getAt(['p/b'], at))).entries[0]?.value), 'old');
      t.is(String((await run(store.getAt(['p/a'], replaced))).entries[0]?.value), 'harmless');
      t.deepEqual(await drain(await watch(node, first - 1)), [
        'p/b=old<',
        'p/b=new<old',
        'p/a=harmless<',
        'p/a=later<harmless',
      ]);
      const { items } = await run(service.keyHistory({ key: 'p/a', limit: 10 }, 'linearizable'));
      t.deepEqual(
        items.map(({ entry, erased }) => (erased === undefined ? String(entry?.value) : entry?.value.length)),
        ['later', 'harmless', 0],
      );
    }
  });

test('a read of unchanged keys at a past revision makes no scan', async (t) => {
  const { leader, run, set } = await start({ size: 1 });
  const { store, stateStore } = leader;
  const at = { revision: await set('p/a', 'same') };
  await set('p/b', 'later');
  let scans = 0;
  const scan = stateStore.scan.bind(stateStore);
  stateStore.scan = (range, done) => {
    scans += 1;
    scan(range, done);
  };
  await run(store.readTxnAt({ op: 'txn', checks: [], ops: [{ op: 'get', key: 'p/a' }] }, at));
  t.is(String((await run(store.getAt(['p/a'], at))).entries[0]?.value), 'same');
  t.is(scans, 0);
  await run(store.getAt(['p/b'], at));
  t.not(scans, 0);
});

longTest('a key that awaits its purge is erased too', async (t) => {
  const { leader, run, set } = await start({ size: 1 });
  const { store, service } = leader;
  for (const half of [0, 1]) {
    const ops = Array.from({ length: 600 }, (_, at) => setOf(`p/${half}/${at}`, ''));
    await run(service.update({ op: 'txn', checks: [], ops }));
  }
  const at = { revision: await set('p/a', 'secret') };
  await run(service.update({ op: 'delete-prefix', prefix: 'p/' }));
  t.is(String((await run(store.getAt(['p/a'], at))).entries[0]?.value), 'secret');
  t.is(store.pendingDeletes.length, 1);
  await run(service.eraseHistory('p/a'));
  await t.throwsAsync(run(store.getAt(['p/a'], at)), ERASED);
  const txn = { op: 'txn', checks: [], ops: [{ op: 'get', key: 'p/a' }] } as const;
  await t.throwsAsync(run(store.readTxnAt(txn, at)), ERASED);
});

test('a listing of folders keeps its revision past a key that is erased and has expired', async (t) => {
  const { cluster, leader, run, set } = await start({ size: 1 });
  const { service } = leader;
  for (const key of ['p/a/1', 'p/b/1', 'p/z/1']) await set(key, 'v');
  const query = { ...LIST, delimiter: '/', limit: 1 };
  const { revision, lastKey } = await run(service.list(query, 'linearizable'));
  await run(service.update({ ...setOf('p/z/1', 'w'), ttlMs: 1000 }));
  await run(service.eraseHistory('p/z/1'));
  await set('p/b/2', 'v');
  const expiredMs = cluster.clock.nowMs() + 3000;
  await cluster.clock.when(() => cluster.clock.nowMs() >= expiredMs, 'the deadline');
  const next = { ...query, after: lastKey, preferredRevision: revision };
  t.like(await run(service.list(next, 'linearizable')), { revision, folders: [{ count: 1 }] });
});

test('a watch that has an erased value in its queue does not deliver it', async (t) => {
  const { leader, run, set, drain, watch } = await start({ size: 1 });
  const seen = leader.node.appliedIndex;
  const slow = await watch(leader, seen);
  await set('p/a', 'secret');
  await run(leader.service.update({ op: 'delete', key: 'p/a' }));
  t.deepEqual(await drain(await watch(leader, seen)), ['p/a=secret<', 'p/a=<secret']);
  await run(leader.service.eraseHistory('p/a'));
  t.deepEqual(await drain(slow), ['p/a=<']);
  t.deepEqual(await drain(await watch(leader, seen)), ['p/a=<']);
});

longTest('a node that was down during an erasure replays nothing until it has caught up once', async (t) => {
  const { cluster, leader, run, set, drain } = await start({ size: 3 });
  const [{ id, node }, other] = cluster.followers() as [TestNode, TestNode];
  const after = (await set('p/a', 'secret')) - 1;
  const replaced = await set('p/a', 'harmless');
  await cluster.clock.when(() => node.appliedIndex >= replaced, 'both writes');
  await cluster.stop(id);
  await run(leader.service.eraseHistory('p/a'));
  cluster.partition([leader, other]);
  const { service } = await cluster.start(id);

  const resume = () => run(service.openWatch({ prefix: 'p/', previous: true }, { after, n: 0 }));
  await t.throwsAsync(resume(), { code: 'no-leader' });
  cluster.heal();
  await cluster.leader();
  t.deepEqual(await drain(await resume()), ['p/a=harmless<']);
  cluster.partition([leader, other]);
  t.deepEqual(await drain(await resume()), ['p/a=harmless<'], 'from now on without a leader');
});

test('an erasure is pruned with the history', async (t) => {
  const { cluster, leader, run, set } = await start({ size: 1, sweeping: true });
  const countMarks = (): number =>
    leader.stateDisk.rows.filter(([row]) => row.startsWith(DELETION_ROWS.gte)).length;
  await set('p/a', 'secret');
  await set('p/a', 'harmless');
  await run(leader.service.eraseHistory('p/a'));
  await cluster.clock.when(() => countMarks() === 1, 'the erasure');
  await set('p/b', '1');
  const revision = await set('p/b', '2');
  await run(leader.service.compact(etcdRevisionOf({ revision, commandIndex: 0 })));
  await cluster.clock.when(() => countMarks() === 0, 'the pruning');
  t.is(countMarks(), 0);
});
