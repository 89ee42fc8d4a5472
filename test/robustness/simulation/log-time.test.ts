/** Log time in a simulated cluster: it stands still without a leader, and only then. */

import './v8-flags.js';
import test from 'ava';
import { encodeLockValue } from '../../../api/types/locks.js';
import type { StoreService } from '../../../server/service/store-service.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../apps/testing/cluster/host.js';
import { Random } from '../../../apps/testing/random.js';
import { longTest, tableTest } from '../../support/size.js';

const TTL_MS = 8000;
const OUTAGE_MS = 12_000;
/** What may count of an outage: the time to notice it, and to elect a leader. */
const COUNTED_MS_MAX = 2500;
/** An election, and a search of the sweeper. */
const LATE_MS = 1200;

/** The SDK renews a lock with a plain set. */
const LOCK = { op: 'set', key: 'lock', value: Buffer.from(encodeLockValue('id', 'me')) } as const;

/** A cluster with a key on a lease, a lock and a session, which all last `TTL_MS`. */
async function begin(nodes: number) {
  const cluster = new SimulatedCluster(nodes, new Random(1), { sessions: { ttlMs: TTL_MS, max: 8 } });
  const { world } = cluster;
  const pass = (ms: number): Promise<boolean> => cluster.run(world.nowMs + ms);
  const leader = (): Host => cluster.leader()!;
  async function call<T>(task: (service: StoreService) => Promise<T>): Promise<T> {
    let isSettled = false;
    const answer = task(leader().service!).finally(() => (isSettled = true));
    answer.catch(() => undefined);
    if (await cluster.run(world.nowMs + 5000, () => isSettled)) return answer;
    throw new Error('the leader does not answer');
  }
  await pass(2000);
  const set = (key: string) => ({ op: 'set', key, value: Buffer.from(key) }) as const;
  const { id: lease } = await call((service) => service.grantLease(TTL_MS));
  await call((service) => service.update({ ...set('leased'), lease }));
  await call((service) => service.update({ ...LOCK, ttlMs: TTL_MS }));
  const clientId = await call((service) => service.openSession());
  const sinceMs = world.nowMs;
  const session = { clientId, seq: 0, lowestPending: 0 };
  await pass(600);
  return {
    cluster,
    pass,
    call,
    leader: leader(),
    followers: cluster.hostList.filter((host) => host !== leader()),
    keyCount: () => leader().node!.keyCount,
    /** Runs until this long after the keys were written. */
    reach: (ms: number) => cluster.run(sinceMs + ms),
    useSession: () => call((service) => service.update({ op: 'delete', key: 'none', session })),
  };
}

type Run = Awaited<ReturnType<typeof begin>>;

function pause(...hosts: readonly Host[]): void {
  for (const host of hosts) host.pause(OUTAGE_MS);
}

/** A stall shows only once a write waits for the disk. */
function stallDisk({ cluster, leader }: Run): void {
  leader.disk.stall(cluster.world.nowMs + OUTAGE_MS, false);
  leader.service!.update({ op: 'delete', key: 'none' }).catch(() => undefined);
}

function isolate({ cluster }: Run, { id }: Host): void {
  for (const other of cluster.hostList) {
    cluster.network.cut(id, other.id);
    cluster.network.cut(other.id, id);
  }
}

const OUTAGES: Record<string, readonly [nodes: number, start: (run: Run) => void]> = {
  'both followers are paused': [3, ({ followers }) => pause(...followers)],
  'the leader and a follower are paused': [3, ({ leader, followers }) => pause(leader, followers[0]!)],
  'all nodes are paused': [3, ({ cluster }) => pause(...cluster.hostList)],
  'the only node is paused': [1, ({ leader }) => pause(leader)],
  "the only node's disk stalls": [1, stallDisk],
  'the leader is cut off and a follower is paused': [
    3,
    (run) => {
      isolate(run, run.leader);
      pause(run.followers[0]!);
    },
  ],
};

for (const [outage, [nodes, start]] of Object.entries(OUTAGES))
  tableTest(`a key's TTL counts the time while ${outage}`, async (t) => {
    const run = await begin(nodes);
    for (const [key, ttlMs] of Object.entries({ short: TTL_MS, long: 60_000 }))
      await run.call((service) => service.update({ op: 'set', key, value: Buffer.from(key), ttlMs }));
    const { world } = run.cluster;
    const endMs = world.nowMs + 60_000;
    start(run);
    await run.pass(OUTAGE_MS + 2000);
    t.is(run.keyCount(), 3);
    const { entries } = await run.call((service) => service.read(['short', 'long'], 'linearizable'));
    t.is(entries[0], undefined);
    t.true(Math.abs(world.nowMs + entries[1]!.ttlMs! - endMs) < 200, `ttlMs is ${entries[1]?.ttlMs}`);
  });

for (const [outage, [nodes, start]] of Object.entries(OUTAGES))
  longTest(`leases, locks and sessions do not age while ${outage}`, async (t) => {
    const run = await begin(nodes);
    start(run);
    await run.reach(OUTAGE_MS + TTL_MS - COUNTED_MS_MAX);
    t.is(run.keyCount(), 2);
    t.like(await run.useSession(), { status: 'not-found' });
    await run.reach(OUTAGE_MS + TTL_MS + LATE_MS);
    t.is(run.keyCount(), 0);
  });

test('a lock does not age while the only node is paused, which had been resting before', async (t) => {
  const cluster = new SimulatedCluster(1, new Random(1));
  const { world } = cluster;
  await cluster.run(5000);
  const host = cluster.leader()!;
  const ticksBefore = host.node!.state.now;
  await cluster.run(10_000);
  t.is(host.node!.state.now, ticksBefore);
  void host.service!.update({ ...LOCK, ttlMs: TTL_MS });
  await cluster.run(world.nowMs + 1000, () => host.node!.keyCount === 1);
  pause(host);
  await cluster.run(10_000 + OUTAGE_MS + TTL_MS - COUNTED_MS_MAX);
  t.is(host.node!.keyCount, 1);
  await cluster.run(10_000 + OUTAGE_MS + TTL_MS + LATE_MS);
  t.is(host.node!.keyCount, 0);
});

for (const pauseMs of [0, 400])
  test(`a stalled single node serves reads, but no key past its date, with a pause of ${pauseMs} ms`, async (t) => {
    const run = await begin(1);
    const read = async (key: string) =>
      (await run.call((service) => service.read([key], 'linearizable'))).entries[0]?.value.toString();
    const expiresAt = Math.round(run.cluster.world.wallMs) + 5000;
    await run.call((service) =>
      service.update({ op: 'set', key: 'dated', value: Buffer.from('v'), expiresAt }),
    );
    stallDisk(run);
    await run.pass(3000);
    run.leader.pause(pauseMs);
    await run.pass(1900);
    t.is(await read('dated'), 'v');
    await run.pass(200);
    await t.throwsAsync(read('dated'), { code: 'no-quorum' });
    await run.reach(TTL_MS + 2000);
    t.deepEqual([await read('leased'), await read('lock')], ['leased', String(LOCK.value)]);
    await run.reach(OUTAGE_MS + 1000);
    t.deepEqual([await read('leased'), await read('dated')], ['leased', undefined]);
    const { store } = run.leader.node!;
    t.is(store.now().wallClockOffsetMs, store.loggedOffsetMs);
    t.true(Math.abs(store.timeOfDayMs() - run.cluster.world.wallMs) < 10);
  });

test('after a stall of a single node, a read-only transaction reports the time left to a date', async (t) => {
  const run = await begin(1);
  const expiresAt = Math.round(run.cluster.world.wallMs) + 2 * OUTAGE_MS;
  await run.call((service) =>
    service.update({ op: 'set', key: 'dated', value: Buffer.from('v'), expiresAt }),
  );
  stallDisk(run);
  await run.pass(OUTAGE_MS + 100);
  const { store } = run.leader.node!;
  t.not(store.now().wallClockOffsetMs, store.loggedOffsetMs);
  const txn = { op: 'txn', checks: [], ops: [{ op: 'get', key: 'dated' }] } as const;
  for (const result of [
    await run.call((service) => service.readTxn(txn, 'linearizable')),
    await run.call((service) =>
      service.readTxnAt(txn, { revision: run.leader.node!.appliedIndex }, 'linearizable'),
    ),
  ]) {
    const [{ ttlMs }] = (result as unknown as { results: [{ ttlMs: number }] }).results;
    t.true(Math.abs(expiresAt - run.cluster.world.wallMs - ttlMs) < 100, `ttlMs is ${ttlMs}`);
  }
});

longTest('log time stops on followers that have lost their leader, but cannot campaign', async (t) => {
  const run = await begin(3);
  const { cluster, leader, followers } = run;
  for (const { disk } of followers) disk.stall(cluster.world.nowMs + OUTAGE_MS, false);
  const write = { op: 'delete', key: 'none' } as const;
  await t.throwsAsync(run.call((service) => service.update(write)));
  cluster.crash(leader);
  await run.reach(OUTAGE_MS + 3000);
  t.is(run.keyCount(), 2);
});

const FAILOVERS: Record<string, (run: Run) => void> = {
  paused: ({ leader }) => pause(leader),
  'cut off': (run) => isolate(run, run.leader),
};

for (const [fault, start] of Object.entries(FAILOVERS))
  longTest(`a lease ends on time while its first leader is ${fault}`, async (t) => {
    const run = await begin(3);
    start(run);
    await run.reach(TTL_MS - 200);
    t.is(run.keyCount(), 2);
    await run.reach(TTL_MS + LATE_MS);
    t.is(run.keyCount(), 0);
  });

longTest(
  'a follower that was paused catches up with log time, and ends a lease on time as the leader',
  async (t) => {
    const run = await begin(3);
    const next = run.followers[0]!;
    next.pause(4000);
    await run.pass(5000);
    run.leader.arrive(({ node }) => void node.transfer(next.id));
    await run.reach(TTL_MS - 200);
    t.is(run.cluster.leader(), next);
    t.is(run.keyCount(), 2);
    await run.reach(TTL_MS + LATE_MS);
    t.is(run.keyCount(), 0);
  },
);
