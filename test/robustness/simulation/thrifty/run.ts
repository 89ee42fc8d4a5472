/**
 * The workload `thrifty`. In the others, clients use every node, so hardly any follower is a spare.
 * Here one caller uses the leader. Each episode begins with a write that the spares lack, and then
 * needs them. It checks what the caller reads, and how long it waits.
 */

import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { RAFT } from '../../../../apps/testing/cluster/settings.js';
import { Random } from '../../../../apps/testing/random.js';
import type { StepLimits } from '../../../../apps/testing/world.js';
import type { Consistency } from '../../../../api/types.js';
import { isSpare, type Traffic } from '../../../../raft/replication/thrifty.js';
import { CLIENTS_MS, POSTPONED_MS_MAX } from '../../../../server/node/lazy-apply.js';
import { TICK_MS } from '../../../../server/node/raft-options.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import type { Watch } from '../../../../store/changes.js';
import type { RunReport } from '../run.js';
import { leaderOf, MAX_ELECTION_MS, pass, settleAll, until } from '../scripted-run.js';
import { faultOf } from '../workload/exchange.js';

/** What a call may take without a fault: a few messages and syncs. */
const CALL_MS = 7;
const HEARTBEAT_MS = RAFT.heartbeatTicks * TICK_MS;

class Scene {
  readonly cluster: SimulatedCluster;
  operations = 0;
  acknowledged = 0;
  /** The values count up. */
  #written = 0;
  #lastAcknowledged = 0;

  constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
  }

  get leader(): Host {
    return leaderOf(this.cluster);
  }

  /** The followers that are spares, or those that are not. */
  followers(traffic: Traffic, areSpares: boolean): Host[] {
    const current = this.cluster.leader()?.node?.state.current;
    return this.cluster.hostList.filter(({ id }) => {
      const progress = current?.role === 'leader' ? current.progress.get(id) : undefined;
      return progress !== undefined && isSpare(progress, traffic) === areSpares;
    });
  }

  /** Resolves with whether the call has succeeded within that time. */
  async #call(host: Host, ms: number, ask: (service: StoreService) => Promise<void>): Promise<boolean> {
    const { cluster } = this;
    const call = { isDone: false };
    this.operations += 1;
    host.arrive(({ service }) => {
      const answered = ask(service).then(() => (call.isDone = true), faultOf);
      answered.catch((error: unknown) => cluster.fail(error));
    });
    await settleAll();
    await cluster.run(cluster.world.nowMs + ms, () => call.isDone, settleAll);
    this.acknowledged += Number(call.isDone);
    return call.isDone;
  }

  write(host: Host, ms: number): Promise<boolean> {
    const value = (this.#written += 1);
    return this.#call(host, ms, async (service) => {
      await service.update({ op: 'set', key: 'k', value: Buffer.from(String(value)) });
      this.#lastAcknowledged = Math.max(this.#lastAcknowledged, value);
    });
  }

  async watch(host: Host): Promise<Watch> {
    let opened: Watch | undefined;
    await this.#call(
      host,
      CALL_MS,
      async (service) => void (opened = await service.openWatch({ key: 'k' }, undefined)),
    );
    if (opened === undefined) throw new Error('a watch waits for the heartbeat to open');
    return opened;
  }

  /** Fails the run unless the read shows every acknowledged write. */
  read(host: Host, ms: number, consistency: Consistency = 'linearizable'): Promise<boolean> {
    const least = this.#lastAcknowledged;
    return this.#call(host, ms, async (service) => {
      const value = Number((await service.read(['k'], consistency)).entries[0]?.value ?? 0);
      check(value >= least, `${host.id} reads ${value} after ${least} was acknowledged`);
    });
  }
}

function check(holds: boolean, violation: string): void {
  if (!holds) throw new Error(violation);
}

/** After a write, the leader wakes for two ticks anyway. */
function rest({ cluster }: Scene, random: Random): Promise<void> {
  return pass(cluster, 2 * TICK_MS + random.between(0, HEARTBEAT_MS));
}

const EPISODES: Readonly<Record<string, (scene: Scene, random: Random) => Promise<void>>> = {
  async 'stalled-write'(scene, random) {
    await rest(scene, random);
    random.pick(scene.followers('entries', false)).pause(100);
    check(
      await scene.write(scene.leader, TICK_MS + CALL_MS),
      'a stalled follower delays a write by over a tick',
    );
  },
  async 'stalled-read'(scene, random) {
    await rest(scene, random);
    random.pick(scene.followers('reads', false)).pause(100);
    check(
      await scene.read(scene.leader, TICK_MS + CALL_MS),
      'a stalled follower delays a read by over a tick',
    );
  },
  async 'no-more-writes'({ cluster, leader }) {
    const index = leader.node?.appliedIndex ?? 0;
    const nodes = cluster.hostList.flatMap(({ node }) => node ?? []);
    await until(cluster, 'all have the write', HEARTBEAT_MS + CALL_MS, () =>
      nodes.every(({ state }) => state.log.durable >= index),
    );
    await until(cluster, 'all have applied the write', HEARTBEAT_MS + POSTPONED_MS_MAX, () =>
      nodes.every(({ appliedIndex }) => appliedIndex >= index),
    );
  },
  async 'client-of-spare'(scene, random) {
    const spare = random.pick(scene.followers('entries', true));
    const isDone = await (random.chance(0.5) ? scene.read(spare, CALL_MS) : scene.write(spare, CALL_MS));
    check(isDone, 'a client of a spare waits for the heartbeat');
  },
  async 'watch-on-follower'(scene, random) {
    const watch = await scene.watch(random.pick(scene.followers('entries', random.chance(0.5))));
    await rest(scene, random);
    check(await scene.write(scene.leader, CALL_MS), 'a write of a healthy cluster waits');
    await until(scene.cluster, 'the watch has its event', CALL_MS, () => watch.isReadable);
    watch.close();
  },
  async 'stale-read'(scene, random) {
    const { cluster, leader } = scene;
    const follower = random.pick(scene.followers('entries', false));
    const index = leader.node?.appliedIndex ?? 0;
    const isKnown = (): boolean => (follower.node?.state.log.applicable ?? 0) >= index;
    await until(cluster, 'a follower learns of the commit', 2 * HEARTBEAT_MS, isKnown);
    await pass(cluster, 2);
    check(await scene.read(follower, CALL_MS, 'stale'), 'a stale read waits');
  },
  async 'transfer-to-spare'(scene, random) {
    const spare = random.pick(scene.followers('entries', true));
    scene.leader.node?.transfer(spare.id);
    await until(scene.cluster, 'the spare leads', CALL_MS, () => scene.cluster.leader() === spare);
  },
  async 'leader-cut-off'(scene, random) {
    const { cluster, leader } = scene;
    for (const { id } of cluster.hostList) cluster.network.cut(leader.id, id);
    const isDone = await (random.chance(0.5) ? scene.read(leader, 100) : scene.write(leader, 100));
    check(!isDone, 'a leader answers without a majority');
  },
  async 'leader-killed'(scene) {
    const { cluster } = scene;
    cluster.crash(scene.leader);
    const campaigns = ({ node }: Host): boolean =>
      node !== undefined && node.state.current.role !== 'follower';
    const ahead = cluster.hostList.filter(({ node }) => node && node.state.now - node.state.aheadTick <= 1);
    // Within the first half of the range of timeouts, after the last message and its tick.
    const boundMs = 0.75 * MAX_ELECTION_MS + TICK_MS + CALL_MS;
    if (ahead.length > 0)
      await until(
        cluster,
        'an election begins',
        boundMs,
        () => ahead.some(campaigns) || cluster.leader() !== undefined,
      );
    await until(cluster, 'another leader', 5 * MAX_ELECTION_MS, () => cluster.leader() !== undefined);
  },
};

/** Waits until no follower has clients, and makes a write at some time between two heartbeats. */
async function prepare(scene: Scene, random: Random): Promise<void> {
  const { cluster } = scene;
  cluster.heal();
  const spares = (cluster.hostList.length - 1) >> 1;
  const hasSpares = (): boolean =>
    (['entries', 'reads'] as const).every((traffic) => scene.followers(traffic, true).length === spares);
  await pass(cluster, CLIENTS_MS + 3 * MAX_ELECTION_MS + random.between(0, HEARTBEAT_MS));
  await until(cluster, `${spares} spares`, CLIENTS_MS, hasSpares);
  check(await scene.read(scene.leader, CALL_MS), 'a read of a healthy cluster waits');
  check(await scene.write(scene.leader, CALL_MS), 'a write of a healthy cluster waits');
  check(hasSpares(), 'a healthy cluster has lost a spare');
}

/** @param toFailure makes the error to throw, from a violation and the log of the run */
export async function simulateThrifty(
  seed: number,
  limits: StepLimits,
  toFailure: (error: unknown, log: readonly string[]) => Error,
): Promise<RunReport> {
  const random = new Random(seed);
  const settings = { ...RAFT, thrifty: true };
  const cluster = new SimulatedCluster(random.pick([3, 3, 4, 5]), random.fork(), { limits, settings });
  const { world, journal } = cluster;
  const scene = new Scene(cluster);
  try {
    await until(cluster, 'a first leader', 3000, () => cluster.leader() !== undefined);
    for (const [name, episode] of random.shuffled(Object.entries(EPISODES))) {
      await prepare(scene, random);
      journal.fault(name, '');
      await episode(scene, random);
    }
    await prepare(scene, random);
  } catch (error) {
    throw toFailure(error, journal.lines());
  }
  return {
    ...{ seed, steps: world.steps, simulatedMs: world.nowMs, faults: journal.faults, digest: journal.digest },
    ...{ operations: scene.operations, acknowledged: scene.acknowledged, cases: new Map() },
  };
}
