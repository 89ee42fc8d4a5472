/** One run of the workload `clocks`: machines sleep and boot, and their clocks are corrected. */

import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { Random } from '../../../../apps/testing/random.js';
import type { StepLimits } from '../../../../apps/testing/world.js';
import { JUMPS } from '../../../../server/node/time-of-day/steady-clock.js';
import type { RunReport } from '../run.js';
import { pass } from '../scripted-run.js';
import { DAY_MS, FOLLOW_MS, HOUR_MS, SETTLE_MS, Scene } from './scene.js';

/** The nodes, and how many of their clocks go wrong. The seeds take them in turn. */
export const LAYOUTS = [
  { nodes: 1, wrong: 1 },
  { nodes: 3, wrong: 1 },
  { nodes: 3, wrong: 2 },
  { nodes: 3, wrong: 3 },
] as const;

/** Each ends with the right time on all clocks. */
const EPISODES: Record<string, (scene: Scene, wrong: readonly Host[]) => Promise<void> | void> = {
  sleep: (scene) => scene.sleep(scene.random.between(1, 12) * HOUR_MS),
  async 'two-sleeps'(scene) {
    scene.sleep(scene.random.between(1, 12) * HOUR_MS);
    await scene.work(scene.random.pick([SETTLE_MS / 2, FOLLOW_MS]));
    scene.sleep(scene.random.between(1, 12) * HOUR_MS);
  },
  outage: (scene) => scene.boot(() => (scene.cluster.world.epochMs += scene.random.between(1, 12) * HOUR_MS)),
  async 'short-jump'(scene, wrong) {
    scene.setClocks(wrong, scene.random.pick([-40, 40]) * DAY_MS);
    await scene.work(SETTLE_MS / 3);
    scene.setClocks(wrong, 0);
  },
  async 'boot-in-1970'(scene, wrong) {
    await scene.boot(() => {
      scene.sleep(scene.random.between(0, 12) * HOUR_MS);
      scene.setClocks(wrong, -scene.cluster.world.wallMs);
    });
    await scene.work(FOLLOW_MS);
    scene.setClocks(wrong, 0);
  },
  async 'clock-behind'(scene, wrong) {
    const behindMs = scene.random.between(2, 60) * DAY_MS;
    for (const furtherMs of scene.random.pick([[0], [0, HOUR_MS / 4]])) {
      await setOrBoot(scene, wrong, -behindMs - furtherMs);
      await scene.work(FOLLOW_MS);
    }
    await setOrBoot(scene, wrong, 0);
  },
  async 'clock-ahead'(scene, wrong) {
    const { ledger, cluster } = scene;
    const [isMajority, isAll] = [
      2 * wrong.length > cluster.hostList.length,
      wrong.length === cluster.hostList.length,
    ];
    ledger.isDeceived = isMajority;
    if (isMajority) ledger.noteDeception();
    const setAhead = (): void => scene.setClocks(wrong, 365 * DAY_MS);
    // A leader with a right clock would learn of it only at its next poll, in up to a minute.
    if ((isMajority && !isAll) || scene.random.chance(0.5)) await scene.boot(setAhead);
    else setAhead();
    await scene.work(FOLLOW_MS);
    await pass(cluster, 500);
    await setOrBoot(scene, wrong, 0);
    // If it is outvoted, it polls every second.
    if (!isAll) await pass(cluster, 2000);
    ledger.isDeceived = false;
  },
};

async function setOrBoot(scene: Scene, hosts: readonly Host[], skewMs: number): Promise<void> {
  if (scene.random.chance(0.5)) scene.setClocks(hosts, skewMs);
  else await scene.boot(() => scene.setClocks(hosts, skewMs));
}

/** @param toFailure makes the error to throw, from a violation and the log of the run */
export async function simulateClocks(
  seed: number,
  limits: StepLimits,
  toFailure: (error: unknown, log: readonly string[]) => Error,
): Promise<RunReport> {
  const random = new Random(seed);
  const { nodes, wrong } = LAYOUTS[seed % LAYOUTS.length]!;
  const cluster = new SimulatedCluster(nodes, random.fork(), { limits });
  const { world, journal } = cluster;
  world.epochMs = Date.UTC(2030, 0);
  const scene = new Scene(cluster, random.fork());
  const { settleMs } = JUMPS;
  JUMPS.settleMs = SETTLE_MS;
  try {
    await pass(cluster, 2000);
    await scene.putSchedules();
    for (const [name, episode] of random.shuffled(Object.entries(EPISODES))) {
      const hosts = random.shuffled(cluster.hostList).slice(0, wrong);
      journal.fault(name, hosts.map(({ id }) => id).join());
      await episode(scene, hosts);
      await scene.settle();
    }
  } catch (error) {
    throw toFailure(error, journal.lines());
  } finally {
    JUMPS.settleMs = settleMs;
  }
  return {
    ...{ seed, steps: world.steps, simulatedMs: world.nowMs, faults: journal.faults, digest: journal.digest },
    ...{ operations: scene.operations, acknowledged: scene.acknowledged, cases: new Map() },
  };
}
