/** Kept changes on nodes: authors that cross the cluster, space, and the leader's work. */

import test from 'ava';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { KEPT_KEYS_PER_ENTRY } from '../../state-machine/kept-keys.js';
import { commandsOf } from '../../state-machine/codec/batch.js';
import type { Entry } from '../../raft/entry.js';
import { GuardedService, fixedRights } from '../../server/access/guarded-service.js';
import { startCluster, type ClusterOptions, type TestNode } from './cluster.js';
import { ended, fill, numbered, setOf, write } from './requests.js';
import { longTest } from '../support/size.js';

const as = (user: string, { service }: TestNode) =>
  new GuardedService(service, { ...fixedRights(undefined), author: { user } });

async function start(options: ClusterOptions = {}) {
  const cluster = await startCluster({ size: 1, ...options });
  const leader = await cluster.leader();
  const run = <T>(work: Promise<T>): Promise<T> => cluster.clock.until(work, 'a call');
  const keep = () => run(leader.service.keepHistory({ prefix: 'p/' }));
  const list = async (prefix = 'p/', before?: number) =>
    run(leader.service.keptChanges({ prefix, limit: 1000, before }, 'linearizable'));
  return { cluster, leader, run, keep, list };
}

test('a follower that lags behind a new rule still names the author', async (t) => {
  const { cluster, leader, run, keep, list } = await start({ size: 3 });
  const [lagging, other] = cluster.followers() as [TestNode, TestNode];
  cluster.partitionConsensus([leader, other]);
  await keep();
  const index = leader.node.appliedIndex;
  const written = as('ann', lagging).update(setOf('p/a', ''));
  await cluster.clock.when(() => leader.node.appliedIndex > index, 'the first attempt');
  t.deepEqual(lagging.store.keepRules, []);
  cluster.heal();
  await run(written);
  t.like((await list()).changes, { length: 1, 0: { origin: { author: { user: 'ann' } } } });
});

test('only the commands that may touch a rule carry an author, also just after a restart', async (t) => {
  const { cluster, run, keep } = await start();
  await keep();
  await cluster.stop('n1');
  await cluster.start('n1');
  const node = await cluster.leader();
  for (const key of ['p/a', 'other']) await run(as(key, node).update(setOf(key, '')));
  for (const prefix of ['p', 'q']) await run(as(prefix, node).update({ op: 'delete-prefix', prefix }));
  const entries = await run(
    new Promise<readonly Entry[]>((resolve) =>
      node.logStore.read(1, node.node.appliedIndex, Infinity, resolve),
    ),
  );
  const commands = entries.flatMap(({ type, data }) => (type === 'command' ? commandsOf(data) : []));
  t.deepEqual(
    commands.flatMap(({ author }) => author?.user ?? []),
    ['p/a', 'p'],
  );
});

test('writes that share an entry keep their own authors, and only few writes or expiries share one', async (t) => {
  const { cluster, leader, run, keep, list } = await start({ sweeping: true });
  await keep();
  await run(
    Promise.all(numbered(50).map((key) => as(key, leader).update({ ...setOf(key, ''), ttlMs: 500 }))),
  );
  await cluster.clock.when(() => leader.node.keyCount === 0, 'the keys expire');
  const { changes } = await list();
  t.is(changes.filter(({ key, origin }) => origin.author?.user === key).length, 50);
  const sizes = changes.map(({ revision }) => changes.filter((one) => one.revision === revision).length);
  t.is(Math.max(...sizes), KEPT_KEYS_PER_ENTRY);
});

longTest('a key that awaits its purge shows who deleted it, even after a compaction', async (t) => {
  const { cluster, leader, run, keep } = await start({ without: ['deletes'] });
  await fill(cluster, numbered(1001));
  await keep();
  const { revision } = await run(as('ann', leader).update({ op: 'delete-prefix', prefix: 'p/' }));
  await write(cluster, leader, 'other', '');
  await run(leader.service.compact(etcdRevisionOf({ revision: revision + 1, commandIndex: 0 })));
  const { items } = await run(leader.service.keyHistory({ key: 'p/01000', limit: 5 }, 'linearizable'));
  t.like(items, [
    { kind: 'delete', revision, author: { user: 'ann' } },
    { entry: { value: Buffer.from('v') } },
  ]);
  t.is(leader.store.stats().unpurgedKeys, 1);
});

longTest(
  'a listing finds an old change among many others, and the leader trims a rule that is made smaller',
  async (t) => {
    const { cluster, leader, run, keep, list } = await start();
    await keep();
    await write(cluster, leader, 'p/old', '');
    await fill(cluster, numbered(1100));
    t.like(await list('p/old'), { changes: [{ key: 'p/old' }], next: undefined, keptBy: 'p/' });
    t.is((await list('p/', (await list()).next)).changes.length, 101);
    await run(leader.service.keepHistory({ prefix: 'p/', bytesMax: 1024 }));
    await cluster.clock.when(() => leader.store.keepRules[0]!.bytes <= 1024, 'the rule is trimmed');
    t.is((await list()).changes[0]?.key, 'p/01099');
  },
);

test('kept bytes count in limits.dataBytes but in no quota, and never stop a delete', async (t) => {
  const { cluster, leader, run, keep } = await start({ dataBytesMax: 1000 });
  await keep();
  await run(leader.service.changeQuota({ op: 'quota', prefix: 'p/', keysMax: 0, bytesMax: 500 }));
  for (let count = 0; count < 15; count += 1) await write(cluster, leader, 'p/a', 'v');
  t.like(await run(leader.service.quotas()), [{ bytes: 4 }]);
  t.is((await ended(cluster, leader.service.update(setOf('other', 'v')))).as, 'disk-full not-applied');
  t.like(await run(leader.service.update({ op: 'delete', key: 'p/a' })), { status: 'deleted' });
  await run(leader.service.removeHistoryRule('p/'));
  await cluster.clock.when(() => leader.store.storedBytes === 0, 'the changes are dropped');
  t.like(await write(cluster, leader, 'other', 'v'), { status: 'set' });
});
