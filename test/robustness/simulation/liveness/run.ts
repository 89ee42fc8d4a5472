/**
 * The workload `liveness`, after the liveness mode of TigerBeetle's simulator. A fault that ends
 * can hide a livelock, so here the faults last until a connected majority has made progress.
 */

import { Random } from '../../../../apps/testing/random.js';
import type { StepLimits } from '../../../../apps/testing/world.js';
import type { Operation } from '../../linearizability/history.js';
import type { RunReport } from '../run.js';
import { acknowledged, finish } from '../scripted-run.js';
import { Client } from '../workload/client.js';
import { runEpisode } from './episode.js';
import { Scene } from './scene.js';

const EPISODES = 4;
/** On both sides of the election timeout and of `diskStallTimeout`, for one sync and for three. */
const SYNC_MS = [1, 30, 60, 100, 300, 700, 1000, 1000, 1500, 3000];

/** @param toFailure makes the error to throw, from a violation and the log of the run */
export async function simulateLiveness(
  seed: number,
  limits: StepLimits,
  toFailure: (error: unknown, log: readonly string[]) => Error,
): Promise<RunReport> {
  const random = new Random(seed);
  const scene = new Scene(random, {
    nodes: random.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5]),
    syncMsMax: random.pick(SYNC_MS),
    thrifty: random.chance(0.7),
    slowNodeTimeoutMs: random.chance(0.8) ? 'auto' : 2000,
    limits,
  });
  const { cluster } = scene;
  const { world, journal } = cluster;
  const history: Operation[] = [];
  const clients = createClients(scene, history);
  try {
    await scene.start();
    for (const client of clients) client.start();
    // Otherwise the first episode is the cluster's first start.
    if (random.chance(0.5)) await scene.requireProgress(cluster.hostList);
    for (let left = EPISODES; left > 0; left -= 1) await runEpisode(scene, left === 1 || random.chance(0.75));
    finish({ cluster, history, clients, asked: [] });
  } catch (error) {
    throw toFailure(error, journal.lines());
  }
  return {
    seed,
    steps: world.steps,
    simulatedMs: world.nowMs,
    operations: scene.operations + history.length,
    acknowledged: scene.acknowledged + acknowledged(history),
    faults: journal.faults,
    cases: new Map([['automatic transfers', cluster.handovers.transfers]]),
    digest: journal.digest,
  };
}

/**
 * These clients check safety. They also ask the nodes outside of the core, often for lease reads.
 */
function createClients(
  { cluster, random, requestTimeoutMs, syncMsMax }: Scene,
  history: Operation[],
): Client[] {
  const parts = {
    world: cluster.world,
    network: cluster.network,
    hosts: cluster.hostList,
    random: random.fork(),
    history,
    pace: { requestTimeoutMs, thinkMs: 50 + syncMsMax, leaseShare: 0.7 },
    blobShare: 0,
    oracle: cluster.oracle,
    fail: (error: unknown) => cluster.fail(error),
  };
  return Array.from({ length: random.integer(0, 3) }, (_, at) => new Client(`c${at + 1}`, parts));
}
