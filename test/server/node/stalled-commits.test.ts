/** Leases and dates while nothing can be committed. `diskStallTimeout` is 1 s in these clusters. */

import test from 'ava';
import { startCluster, type TestNode } from '../cluster.js';
import { ended, read, setOf } from '../requests.js';
import { virtualClock } from '../virtual-clock.js';
import { longTest } from '../../support/size.js';

const TTL_MS = 4000;
const STALL_MS = 5000;

/** A cluster with a key on a lease. */
async function start(size: number) {
  const disks: { writeMs: (id: string) => number } = { writeMs: () => 2 };
  const cluster = await startCluster({
    size,
    sweeping: true,
    clock: virtualClock(() => undefined),
    logDelayMs: (id) => disks.writeMs(id),
  });
  const { clock } = cluster;
  const first = await cluster.leader();
  const findLeader = () => cluster.nodes.find(({ node }) => node.isLeader());
  const granted = first.service.grantLease(TTL_MS);
  await ended(cluster, granted);
  const { id: lease } = await granted;
  await ended(cluster, first.service.update({ ...setOf('leased', 'v'), lease }));

  let renewal: Promise<unknown> | undefined;
  /** Runs while the holder renews its lease twice per second, unless a renewal is pending. */
  async function renewFor(durationMs: number): Promise<void> {
    for (let at = 0; at < durationMs; at += 500) {
      renewal ??= findLeader()
        ?.service.keepAlive(lease)
        .catch(() => undefined)
        .finally(() => (renewal = undefined));
      await clock.run(500);
    }
  }

  function stall(durationMs: number, isStalled: (id: string) => boolean = () => true): void {
    const untilMs = clock.nowMs() + durationMs;
    disks.writeMs = (id) => Math.max(2, isStalled(id) ? untilMs - clock.nowMs() : 0);
  }

  return { cluster, clock, disks, first, findLeader, renewFor, stall };
}

for (const [size, which] of [
  [1, 'its disk stalls'],
  [3, 'all disks stall'],
  [3, "the followers' disks stall"],
] as const)
  longTest(`a cluster of ${size} keeps a renewed lease if ${which} again and again`, async (t) => {
    const { cluster, clock, findLeader, renewFor, stall } = await start(size);
    // The last stall is long enough for a leader to step down, so a follower's clock takes over.
    for (const stallMs of [STALL_MS, STALL_MS, 3 * STALL_MS]) {
      const spared = which === "the followers' disks stall" ? findLeader()!.id : undefined;
      stall(stallMs, (id) => id !== spared);
      await renewFor(stallMs + 2000);
      t.is(await read(cluster, findLeader()!, 'leased'), 'v');
    }
    await clock.run(TTL_MS);
    t.is(await read(cluster, findLeader()!, 'leased'), undefined);
  });

longTest("a follower that takes over from a stalled leader doesn't count the stall", async (t) => {
  const { cluster, first, findLeader, renewFor, stall } = await start(3);
  stall(STALL_MS + 500, (id) => id !== first.id);
  await renewFor(STALL_MS);
  await cluster.stop(first.id);
  await renewFor(3000);
  t.is(await read(cluster, findLeader()!, 'leased'), 'v');
});

for (const size of [1, 3])
  longTest(`a cluster of ${size} whose every write stalls still ends a dead holder's lease`, async (t) => {
    const { cluster, clock, disks, findLeader } = await start(size);
    disks.writeMs = () => 2000;
    const sinceMs = clock.nowMs();
    const hasKey = () => cluster.nodes.some(({ node }) => node.keyCount === 1);
    while (hasKey() && clock.nowMs() - sinceMs < 10 * TTL_MS) {
      void findLeader()
        ?.service.update({ op: 'delete', key: 'none' })
        .catch(() => undefined);
      await clock.run(250);
    }
    const livedMs = clock.nowMs() - sinceMs;
    t.true(livedMs > TTL_MS && livedMs < 6 * TTL_MS, `the lease lasted ${livedMs} ms`);
  });

longTest('every node has the time of day during and after a stall of all disks', async (t) => {
  const { cluster, clock, findLeader, renewFor, stall } = await start(3);
  stall(STALL_MS);
  await renewFor(STALL_MS + 2000);
  const leader = findLeader()!;
  const findOriginMs = ({ node }: TestNode) => node.store.timeOfDayMs() - clock.nowMs();
  const originMs = findOriginMs(leader);
  stall(STALL_MS);
  const write = leader.service.update(setOf('k', 'v')).catch(() => undefined);
  // The first write after the stall carries the new offset.
  for (const step of [3000, 1500, 1000, 'write', 500] as const) {
    if (step === 'write') await ended(cluster, leader.service.update(setOf('k', 'v')));
    await clock.run(step === 'write' ? 100 : step);
    for (const node of cluster.nodes) {
      t.is(await read(cluster, node, 'leased'), 'v');
      t.true(Math.abs(findOriginMs(node) - originMs) < 50, `${node.id} after ${step}`);
    }
  }
  await write;
});

test('three nodes whose every write stalls come to rest, and serve reads at once', async (t) => {
  const { cluster, clock, disks, findLeader } = await start(3);
  disks.writeMs = () => 1200;
  // The last writes are the expiry of the lease, and the first comparison of the replicas.
  await clock.when(() => cluster.nodes.every(({ node }) => node.keyCount === 0), 'the expiry', 30_000);
  await clock.run(12_000);
  // A spare follower gets the latest entries only when it needs them.
  for (const node of cluster.nodes) await read(cluster, node, 'k');
  const { lastIndex } = findLeader()!.node.state.log;
  for (let reads = 0; reads < 5; reads += 1) {
    for (const { id, service } of cluster.nodes) {
      const { ms } = await ended(cluster, service.read(['k'], 'linearizable'));
      t.true(ms < 50, `${id} took ${ms} ms`);
    }
    await clock.run(600);
  }
  t.is(findLeader()!.node.state.log.lastIndex, lastIndex);
});
