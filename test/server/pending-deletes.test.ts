/** Large deletes whose rows are purged in the background, on the nodes of a cluster. */

import { CHAIN_ROW } from '../../state-machine/kv/hash-chain.js';
import { keyRow } from '../../state-machine/kv/key-order.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { isKeyRow } from '../../state-machine/kv/rows.js';
import type { ChangeEvent, Watch } from '../../store/changes.js';
import type { ListQuery } from '../../store/queries.js';
import { longTest, thinOut } from '../support/size.js';
import { startCluster, type Cluster, type TestNode } from './cluster.js';
import { caughtUp, fill, numbered, read, setOf, write } from './requests.js';

const KEYS = numbered(6000);
const LAST = KEYS.at(-1)!;
const DELETE = { op: 'delete-prefix', prefix: 'p/' } as const;
const PAGE = { limit: 2, bytesMax: 1e6, reverse: false, keysOnly: true, count: true };

const rowsOf = ({ stateDisk }: TestNode): string[] => stateDisk.rows.map(([row]) => row);
const chainOf = ({ stateDisk }: TestNode): unknown => stateDisk.rows.find(([row]) => row === CHAIN_ROW);

async function purged(cluster: Cluster): Promise<void> {
  await caughtUp(cluster);
  await cluster.clock.when(
    () => cluster.nodes.every(({ store }) => store.pendingDeletes.length === 0),
    'all is purged',
  );
}

async function list(cluster: Cluster, on: TestNode, query: Partial<ListQuery>): Promise<unknown[]> {
  const page = await cluster.clock.until(on.service.list({ ...PAGE, ...query }, 'linearizable'), 'a page');
  return [page.count, ...page.entries.map(({ key }) => key)];
}

async function drain({ clock }: Cluster, watch: Watch): Promise<ChangeEvent[]> {
  const events: ChangeEvent[] = [];
  while (watch.isReadable) {
    const some = await clock.until(watch.read(), 'events');
    if ('type' in some) throw new Error(some.why);
    events.push(...some);
  }
  return events;
}

longTest(
  'a large delete takes effect at once, and its range is read and written before it is purged',
  async (t) => {
    const cluster = await startCluster();
    const { clock } = cluster;
    const leader = await fill(cluster, ['a', ...KEYS, 'z']);
    const follower = cluster.followers()[0]!;
    const { service } = follower;
    const quota = { op: 'quota', prefix: 'p/', keysMax: KEYS.length, bytesMax: 0 } as const;
    await clock.until(service.changeQuota(quota), 'a full quota');
    const { deleted, revision } = await clock.until(service.update(DELETE), 'the delete');
    t.deepEqual([deleted, leader.node.keyCount], [KEYS.length, 2]);
    t.is(await read(cluster, follower, LAST), undefined);
    t.deepEqual(await list(cluster, follower, { prefix: 'p/' }), [0]);
    t.like(await clock.until(service.quotas(), 'the quotas'), [{ keys: 0, bytes: 0 }]);

    await write(cluster, follower, KEYS[4000]!, 'again');
    await write(cluster, follower, KEYS[5000]!, 'again');
    t.deepEqual(await list(cluster, follower, { reverse: true }), [4, 'z', KEYS[5000]]);
    const txn = {
      op: 'compare-txn',
      compares: [],
      then: [{ op: 'get', start: 'p/', limit: 1 }],
      else: [],
    } as const;
    t.like(await clock.until(service.readTxn(txn, 'linearizable'), 'a transaction'), {
      results: [{ count: 3 }],
    });

    const at = { revision: revision - 1 };
    t.deepEqual(await list(cluster, follower, { at, reverse: true }), [KEYS.length + 2, 'z', LAST]);
    const past = await clock.until(service.read([LAST], 'linearizable', at), 'a past read');
    t.is(past.entries[0]?.value.toString(), 'v');
    const { items } = await clock.until(
      service.keyHistory({ key: LAST, limit: 5 }, 'linearizable'),
      'versions',
    );
    t.like(items, [{ kind: 'delete', revision }, { kind: 'put' }]);
    t.true(rowsOf(follower).includes(`k${LAST}`), 'all that was before the purge of the last key');

    await purged(cluster);
    for (const one of cluster.nodes) {
      t.deepEqual(rowsOf(one).filter(isKeyRow), ['ka', `k${KEYS[4000]}`, `k${KEYS[5000]}`, 'kz']);
      t.deepEqual(chainOf(one), chainOf(leader));
    }
  },
);

longTest(
  'watches of other keys go on beside a pending delete, and those of its keys get them all at its revision',
  async (t) => {
    const cluster = await startCluster({ size: 1 });
    const { clock } = cluster;
    const { service, node } = await cluster.leader();
    const lease = await clock.until(service.grantLease(1_000_000), 'a lease');
    const ends = [() => service.update(DELETE), () => service.revokeLease(lease.id)];
    for (const end of thinOut(ends, 2)) {
      const leader = await fill(cluster, KEYS, lease.id);
      const open = (prefix: string, after = node.appliedIndex): Promise<Watch> =>
        clock.until(service.openWatch({ prefix }, { after, n: 0 }), 'a watch');
      const [inside, live] = [await open('p/'), await open('z')];
      const puts = await clock.until(
        service.openWatch({ key: LAST, needsOnlyPuts: true }, undefined),
        'a watch',
      );
      const { revision, deleted } = await clock.until<{
        readonly revision: number;
        readonly deleted: number;
      }>(end(), 'the keys go');
      await write(cluster, leader, 'z', 'v');
      await write(cluster, leader, LAST, 'again');
      t.like(
        await clock.until(
          service.lease(lease.id).catch(() => ({ keys: [] })),
          'the lease',
        ),
        { keys: [] },
      );
      t.like(await drain(cluster, puts), [{ change: { kind: 'put' } }]);
      t.like(await drain(cluster, live), [{ change: { key: 'z' } }]);
      t.like(await drain(cluster, await open('z', revision - 1)), [{ change: { key: 'z' } }]);
      t.like(await drain(cluster, await open('p/', revision)), [{ change: { key: LAST } }]);
      t.deepEqual(
        [deleted, inside.isReadable, inside.position],
        [KEYS.length, false, { seen: revision - 1 }],
      );

      await clock.until(new Promise<void>((resolve) => (inside.onReadable = resolve)), 'the watch is woken');
      const events = await drain(cluster, inside);
      t.like(events.pop(), { change: { kind: 'put', key: LAST } });
      t.is(
        events
          .map(({ change }) => change.key)
          .sort()
          .join(),
        KEYS.join(),
      );
      t.true(
        events.every(
          (event, at) => event.revision === revision && event.n === at + 1 && event.of === KEYS.length,
        ),
      );
    }
  },
);

longTest('a new leader goes on with the purge, also on a node that has restarted', async (t) => {
  const cluster = await startCluster();
  const leader = await fill(cluster, [...KEYS, 'z']);
  await cluster.clock.until(leader.service.update(DELETE), 'the delete');
  await cluster.stop(leader.id);
  const started = await cluster.start(leader.id);
  t.deepEqual([started.store.pendingDeletes.length, started.node.keyCount], [1, 1]);
  await cluster.leader();
  await purged(cluster);
  for (const one of cluster.nodes)
    t.deepEqual([rowsOf(one).filter(isKeyRow), chainOf(one)], [['kz'], chainOf(started)]);
});

longTest(
  'a physical compaction beyond a pending delete ends once its rows and its history are gone',
  async (t) => {
    for (const between of thinOut([['y'], []], 2)) {
      const cluster = await startCluster({ size: 1, sweeping: true });
      const { clock } = cluster;
      const leader = await fill(cluster, KEYS);
      const { service } = leader;
      await clock.until(service.update(DELETE), 'the delete');
      for (const key of [...between, 'z']) await write(cluster, leader, key, 'v');
      await clock.until(service.compact(etcdRevisionOf(leader.store.newestChange), true), 'the compaction');
      t.deepEqual(rowsOf(leader).filter(isKeyRow), [...between, 'z'].map(keyRow));
      t.is(rowsOf(leader).filter((row) => 'dhp'.includes(row[0]!)).length, 1);
    }
  },
);

longTest('when many leases or keys expire at once, a write waits for about a thousand of them', async (t) => {
  for (const kind of ['leases', 'keys']) {
    const cluster = await startCluster({ size: 1, sweeping: true, stateDelaysMs: new Map([['n1', 1]]) });
    const { clock } = cluster;
    const leader = await cluster.leader();
    const { service, node } = leader;
    const parts = Array.from({ length: 10 }, (_, at) => KEYS.slice(600 * at, 600 * (at + 1)));
    const granted = await clock.until(Promise.all(parts.map(() => service.grantLease(5000))), 'leases');
    const txns = parts.map((keys, at) => {
      const end = kind === 'keys' ? { ttlMs: 5000 } : { lease: granted[at]!.id };
      return service.update({
        op: 'txn',
        checks: [],
        ops: keys.map((key) => ({ ...setOf(key, 'v'), ...end })),
      });
    });
    await clock.until(Promise.all(txns), 'keys are written');
    const { lastIndex } = node.state.log;
    await clock.run(4000);
    await clock.when(() => node.state.log.lastIndex > lastIndex, 'the expiry begins');
    await write(cluster, leader, 'z', 'v');
    t.true(node.keyCount > KEYS.length - 2500, `${node.keyCount} keys of ${kind} are left`);
    await clock.when(() => node.keyCount === 1, 'all have expired');
  }
});
