/** Which faults make a leader hand over, and which must not. */

import { setImmediate } from 'node:timers/promises';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { RARE_SNAPSHOTS } from '../../../../apps/testing/memory/snapshots.js';
import { Random } from '../../../../apps/testing/random.js';
import { FULL_FOLDER } from '../../../../backup/names.js';
import type { Target } from '../../../../backup/targets/target.js';
import type { HandoverCause } from '../../../../server/node/watchdog/handover.js';
import { invalidParams, RPC_CODES, RpcError } from '../../../../server/rpc/connection/errors.js';
import { sleep } from '../../../../system/clock.js';
import { longTest, tableTest } from '../../../support/size.js';
import type { Operation } from '../../linearizability/history.js';
import { openBucket, type Bucket } from '../lifecycle/bucket.js';
import { setSyncTime } from '../liveness/scene.js';
import { acknowledged, finish, leaderOf, pass, until, type Run } from '../scripted-run.js';
import { Client } from '../workload/client.js';
import { overload, startLoadedCluster, type LoadedCluster, type LoadOptions } from './loaded-cluster.js';

type Inject = (scene: LoadedCluster) => unknown;

function limitCpu({ processor }: Host, cores: number): void {
  processor.taskMs = 0.3;
  processor.cores = cores;
}

function repeat({ cluster }: LoadedCluster, everyMs: number, fault: () => void): void {
  const strike = (): void => {
    fault();
    cluster.world.after(everyMs, strike);
  };
  strike();
}

const SICK_LEADERS: Record<string, [cause: HandoverCause, withinMs: number, inject: Inject]> = {
  swaps: ['not-running', 2500, ({ leader }) => leader.processor.dutyCycle(100, 700)],
  'runs for a tenth of the time': ['not-running', 2500, ({ leader }) => leader.processor.dutyCycle(10, 90)],
  'is busy with a tenth of a core': [
    'not-running',
    2500,
    ({ cluster, leader }) => {
      for (const host of cluster.hostList) limitCpu(host, host === leader ? 0.1 : 1);
      overload(leader, 1);
    },
  ],
  'gets 100 ms of delay': [
    'slow-link',
    2200,
    ({ cluster, leader }) => cluster.network.degradeLink(leader.id, { delayMs: 100 }),
  ],
  'gets 200 ms of delay': [
    'slow-link',
    3500,
    ({ cluster, leader }) => cluster.network.degradeLink(leader.id, { delayMs: 200 }),
  ],
  'loses a fifth of its packets': [
    'slow-link',
    6000,
    ({ cluster, leader }) => cluster.network.degradeLink(leader.id, { loss: 0.2 }),
  ],
  'is slow for 150 ms in every 400 ms': [
    'slow-link',
    6000,
    (scene) =>
      repeat(scene, 400, () => {
        const { network, world } = scene.cluster;
        network.degradeLink(scene.leader.id, { delayMs: 100 });
        world.after(150, () => network.repairLinks());
      }),
  ],
  'loses its large packets': [
    'large-packets',
    2000,
    ({ cluster, leader }) => cluster.network.degradeLink(leader.id, { bytesMax: 1400 }),
  ],
  'needs 500 ms for a sync': ['slow-disk', 1400, ({ leader }) => setSyncTime(leader, 500)],
};

for (const nodes of [3, 5])
  for (const [name, [cause, withinMs, inject]] of Object.entries(SICK_LEADERS))
    tableTest(`a leader of ${nodes} that ${name} is replaced within ${withinMs} ms`, async (t) => {
      const scene = await startLoadedCluster({ nodes });
      const { cluster, leader, followers } = scene;
      const { term } = leader.node!.state;
      inject(scene);
      const tookMs = await until(cluster, 'a new leader', 3 * withinMs, () =>
        followers.includes(cluster.leader()!),
      );
      t.true(tookMs <= withinMs, `it took ${tookMs} ms`);
      t.is(cluster.handovers.transfers, 1);
      const { state, handover } = leaderOf(cluster).node!;
      t.is(state.term, term + 1);
      t.like(handover.last, { from: leader.id, cause });
    });

const HARMLESS: Record<string, Inject | [LoadOptions, Inject]> = {
  'the leader is overloaded': ({ leader }) => overload(leader, 60),
  'the leader is so overloaded that its heartbeats are late': ({ leader }) => overload(leader, 400),
  'the leader was always far away': async ({ cluster, leader, followers }) => {
    const far = followers[0]!;
    cluster.network.degradeLink(far.id, { delayMs: 50 });
    await pass(cluster, 500);
    leader.node!.transfer(far.id);
    await until(cluster, 'the far leader', 2000, () => cluster.leader() === far);
  },
  'all nodes have the same CPU limit': ({ cluster, leader }) => {
    for (const host of cluster.hostList) limitCpu(host, 0.1);
    overload(leader, 1);
  },
  'the nodes share busy cores': ({ cluster, leader }) => {
    for (const host of cluster.hostList) limitCpu(host, 0.25);
    overload(leader, 30);
  },
  'all nodes swap': ({ cluster }) =>
    cluster.hostList.forEach(({ processor }) => processor.dutyCycle(100, 700)),
  'the followers are paused almost as much': ({ leader, followers }) => {
    leader.processor.dutyCycle(50, 250);
    for (const { processor } of followers) processor.dutyCycle(200, 200);
  },
  'the followers swap': ({ followers }) =>
    followers.forEach(({ processor }) => processor.dutyCycle(100, 700)),
  'all links become slow': ({ cluster }) =>
    cluster.hostList.forEach(({ id }) => cluster.network.degradeLink(id, { delayMs: 100 })),
  'all links are slow until just after the leader has asked': ({ cluster }) => {
    for (const { id } of cluster.hostList) cluster.network.degradeLink(id, { delayMs: 50 });
    cluster.world.after(1300, () => cluster.network.repairLinks());
  },
  'the followers are overloaded until just after the leader has asked': ({ followers }) =>
    followers.forEach((host) => overload(host, 100, 1600)),
  'all links lose packets': ({ cluster }) =>
    cluster.hostList.forEach(({ id }) => cluster.network.degradeLink(id, { loss: 0.1 })),
  'all links lose packets, but only a few pings': [
    { seed: 9 },
    ({ cluster }) => cluster.hostList.forEach(({ id }) => cluster.network.degradeLink(id, { loss: 0.1 })),
  ],
  'all links drop large packets': ({ cluster }) =>
    cluster.hostList.forEach(({ id }) => cluster.network.degradeLink(id, { bytesMax: 1400 })),
  "a follower's link drops large packets": [
    { nodes: 5 },
    ({ cluster, followers }) => cluster.network.degradeLink(followers[0]!.id, { bytesMax: 1400 }),
  ],
  'the leader freezes for 0.8 s in every 2.3 s': (scene) =>
    repeat(scene, 2300, () => scene.leader.pause(800)),
  "the leader's link is down for 0.6 s in every 1.8 s": [
    { slowNodeTimeoutMs: 2000 },
    (scene) =>
      repeat(scene, 1800, () => {
        const { network, world } = scene.cluster;
        for (const { id } of scene.followers) network.cut(id, scene.leader.id);
        world.after(600, () => network.heal());
      }),
  ],
  'the leader freezes once, for less than its followers wait': [
    { slowNodeTimeoutMs: 3000 },
    ({ leader }) => leader.pause(1900),
  ],
  'a fault of all nodes ends for the leader last': async ({ cluster, leader, followers }) => {
    for (const { processor } of cluster.hostList) processor.dutyCycle(10, 90);
    await pass(cluster, 11_500);
    for (const { processor } of followers) processor.repair();
    await pass(cluster, 1000);
    leader.processor.repair();
  },
  'the leader is embedded in an application': [
    { isEmbedded: true },
    ({ leader }) => leader.processor.dutyCycle(10, 90),
  ],
};

for (const [name, row] of Object.entries(HARMLESS))
  longTest(`no leader hands over if ${name}`, async (t) => {
    const [options, inject] = Array.isArray(row) ? row : [{}, row];
    const scene = await startLoadedCluster({ ...options, everyMs: 250 });
    const { cluster } = scene;
    await inject(scene);
    const { term } = leaderOf(cluster).node!.state;
    // Long enough for the second request after a refusal.
    await pass(cluster, 14_000);
    t.is(cluster.handovers.transfers, 0);
    t.is(leaderOf(cluster).node!.state.term, term);
  });

longTest('the limit of one transfer in ten minutes holds for all causes together', async (t) => {
  const { cluster, leader } = await startLoadedCluster({ everyMs: 500 });
  setSyncTime(leader, 900);
  await until(cluster, 'a transfer', 3000, () => ![leader, undefined].includes(cluster.leader()));
  setSyncTime(leader, 1);
  // The followers must forget the slow disk, or they would refuse for that reason.
  await pass(cluster, 65_000);
  const second = leaderOf(cluster);
  second.processor.dutyCycle(10, 90);
  await pass(cluster, 5000);
  t.is(cluster.leader(), second);
});

longTest('a leader whose link is slow finishes sending a snapshot before it hands over', async (t) => {
  const creator = { ...RARE_SNAPSHOTS.creator, trailingLogBytes: 0 };
  const senders = { ...RARE_SNAPSHOTS.senders, chunkBytes: 32, windowChunks: 1 };
  const snapshots = { ...RARE_SNAPSHOTS, creator, senders };
  const { cluster, leader, followers } = await startLoadedCluster({ nodes: 5, snapshots });
  const behind = followers[0]!;
  cluster.crash(behind);
  await pass(cluster, 3000);
  leader.takeSnapshot();
  await pass(cluster, 500);
  const { appliedIndex } = leader.node!;
  cluster.heal();
  cluster.network.degradeLink(leader.id, { delayMs: 100 });
  const tookMs = await until(
    cluster,
    'the snapshot',
    60_000,
    () => (behind.node?.appliedIndex ?? 0) >= appliedIndex,
  );
  t.is(cluster.handovers.transfers, 0);
  t.true(tookMs > 3000, `the snapshot took only ${tookMs} ms`);
  await until(cluster, 'a transfer', 3000, () => cluster.handovers.transfers === 1);
});

longTest('a leader whose link is slow finishes uploading a full backup before it hands over', async (t) => {
  const bucket: Bucket = new Map();
  const target = openBucket(bucket);
  const openBackupTarget = (host: Host): Target => ({
    ...target,
    async put(name, content, call) {
      if (name.startsWith(FULL_FOLDER)) await sleep(host.clock, 10_000, call?.signal);
      await target.put(name, content, call);
    },
  });
  const { cluster, leader } = await startLoadedCluster({ openBackupTarget });
  cluster.network.degradeLink(leader.id, { delayMs: 100 });
  const hasFullBackup = (): boolean => [...bucket.keys()].some((name) => name.startsWith(FULL_FOLDER));
  // The backup's stream uses `process.nextTick`, so each event needs a whole event loop iteration.
  t.true(await cluster.run(cluster.world.nowMs + 30_000, hasFullBackup, setImmediate));
  t.is(cluster.handovers.transfers, 0);
  await until(cluster, 'a transfer', 3000, () => cluster.handovers.transfers === 1);
});

for (const at of [0, 1])
  longTest(`an idle leader that isn't running prefers a near follower to far follower ${at}`, async (t) => {
    const { cluster, leader, followers } = await startLoadedCluster({ everyMs: 60_000 });
    cluster.network.degradeLink(followers[at]!.id, { delayMs: 40 });
    await pass(cluster, 500);
    leader.processor.dutyCycle(10, 90);
    await until(cluster, 'a new leader', 5000, () => followers.includes(cluster.leader()!));
    t.is(leaderOf(cluster).id, followers[1 - at]!.id);
  });

longTest('an idle leader that loses its large packets is replaced within 6 s', async (t) => {
  const { cluster, leader, followers } = await startLoadedCluster({ everyMs: 60_000 });
  await pass(cluster, 10_000);
  cluster.network.degradeLink(leader.id, { bytesMax: 1400 });
  await until(cluster, 'a new leader', 6000, () => followers.includes(cluster.leader()!));
  t.is(cluster.handovers.transfers, 1);
});

longTest('an embedded leader still hands over for its disk', async (t) => {
  const { cluster, leader } = await startLoadedCluster({ isEmbedded: true });
  setSyncTime(leader, 500);
  await pass(cluster, 1500);
  t.is(cluster.handovers.transfers, 1);
});

longTest('a slow disk causes a transfer even if it is idle for most of the time', async (t) => {
  const { cluster, leader } = await startLoadedCluster({ everyMs: 1000 });
  setSyncTime(leader, 200);
  await t.notThrowsAsync(until(cluster, 'a transfer', 15_000, () => cluster.handovers.transfers === 1));
});

/** Makes the node reject what a node of 0.18.0 doesn't know. */
function imitatePreviousRelease(host: Host): void {
  host.arrive(({ methods }) => {
    const handover = methods['kv.handover']!;
    Object.assign(methods, {
      'kv.ping': () => Promise.reject(new RpcError('Method not found', RPC_CODES.methodNotFound)),
      'kv.handover': (params: { stall?: object }, context: never) => {
        if (params.stall !== undefined) throw invalidParams('stall', 'is not a known field');
        return handover(params, context);
      },
    });
  });
}

longTest(
  'followers of the previous release permit a transfer for a disk, and for nothing else',
  async (t) => {
    const { cluster, leader, followers } = await startLoadedCluster();
    followers.forEach(imitatePreviousRelease);
    leader.processor.dutyCycle(10, 90);
    await pass(cluster, 4000);
    t.is(cluster.handovers.transfers, 0);
    leader.processor.repair();
    setSyncTime(leader, 900);
    await pass(cluster, 1200);
    t.is(cluster.handovers.transfers, 1);
  },
);

/** Starts clients that mostly read from a lease. */
function startLeaseReaders({ cluster }: LoadedCluster): Run {
  const history: Operation[] = [];
  const clients = ['c1', 'c2', 'c3'].map(
    (id, at) =>
      new Client(id, {
        world: cluster.world,
        network: cluster.network,
        hosts: cluster.hostList,
        random: new Random(at),
        history,
        pace: { requestTimeoutMs: 500, thinkMs: 30, leaseShare: 0.9 },
        blobShare: 0,
        oracle: cluster.oracle,
        fail: (error) => cluster.fail(error),
      }),
  );
  for (const client of clients) client.start();
  return { cluster, history, clients, asked: [] };
}

for (const [name, [, withinMs, inject]] of Object.entries(SICK_LEADERS))
  longTest(`lease reads stay linearizable while a leader that ${name} hands over`, async (t) => {
    const scene = await startLoadedCluster({ seed: 2 });
    const { cluster } = scene;
    const run = startLeaseReaders(scene);
    inject(scene);
    await until(cluster, 'a transfer', 3 * withinMs, () => cluster.handovers.transfers === 1);
    await pass(cluster, 1500);
    t.notThrows(() => finish(run));
    t.true(acknowledged(run.history) > 10);
  });

type Disrupt = (scene: LoadedCluster, successor: Host) => void;

const DISRUPTIONS: Record<string, Disrupt> = {
  'the old leader is paused': ({ leader }) => leader.pause(1000),
  'the old leader hears nothing more': ({ cluster, leader, followers }) =>
    followers.forEach(({ id }) => cluster.network.cut(id, leader.id)),
  'the successor is paused': (_, successor) => successor.pause(1000),
  'the successor dies': ({ cluster }, successor) => cluster.crash(successor),
  'the successor is removed': ({ leader }, { id }) =>
    leader.arrive(({ service }) => void service.changeCluster({ type: 'remove', id }).catch(() => undefined)),
};

for (const [name, disrupt] of Object.entries(DISRUPTIONS))
  longTest(`a handover ends with a working leader and no stale read if ${name}`, async (t) => {
    const scene = await startLoadedCluster({ nodes: 5 });
    const { cluster, leader, followers } = scene;
    const { state } = leader.node!;
    const { term } = state;
    const run = startLeaseReaders(scene);
    // A leader with a slow disk still holds its lease when it hands over.
    setSyncTime(leader, 500);
    await until(cluster, 'a transfer', 3000, () => cluster.handovers.transfers === 1);
    setSyncTime(leader, 1);
    const to = state.current.role === 'leader' ? state.current.transfer?.to : undefined;
    disrupt(
      scene,
      followers.find(({ id }) => id === to)!,
    );
    await until(cluster, 'a commit in a later term', 3000, () => {
      const { log } = cluster.leader()?.node?.state ?? state;
      return log.termAt(log.commit)! > term;
    });
    await pass(cluster, 1200);
    t.notThrows(() => finish(run));
    t.not(cluster.leader(), undefined);
  });
