/** The steps of scripted runs of a simulated cluster. */

import { checkHistory } from '../linearizability/checker.js';
import type { Operation } from '../linearizability/history.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../apps/testing/cluster/host.js';
import { TICK_MS } from '../../../server/node/raft-options.js';
import { Random } from '../../../apps/testing/random.js';
import { RAFT } from '../../../apps/testing/cluster/settings.js';
import { Client } from './workload/client.js';

export const MAX_ELECTION_MS = RAFT.electionTicks[1] * TICK_MS;

export interface Run {
  readonly cluster: SimulatedCluster;
  /** The nodes that the clients use. */
  readonly asked: Host[];
  readonly history: Operation[];
  readonly clients: readonly Client[];
}

/** A cluster with a leader, and clients at work. */
export async function begin(seed: number, nodes = 3, clients = 3): Promise<Run> {
  const random = new Random(seed);
  const cluster = new SimulatedCluster(nodes, random.fork());
  const history: Operation[] = [];
  const { world, network } = cluster;
  const hosts = [...cluster.hostList];
  const parts = {
    world,
    network,
    hosts,
    random: random.fork(),
    history,
    pace: { requestTimeoutMs: 2500, thinkMs: 40, leaseShare: 0.3 },
    blobShare: 0,
    oracle: cluster.oracle,
    fail: (error: unknown) => cluster.fail(error),
  };
  const run = {
    cluster,
    asked: hosts,
    history,
    clients: Array.from({ length: clients }, (_, at) => new Client(`c${at}`, parts)),
  };
  await until(cluster, 'a first leader', 3000, () => cluster.leader() !== undefined);
  for (const client of run.clients) client.start();
  await pass(cluster, 500);
  return run;
}

/** Ends every chain of promises before the next event, so that the time of an answer is exact. */
export const settleAll = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));

export async function pass(cluster: SimulatedCluster, ms: number): Promise<void> {
  await cluster.run(cluster.world.nowMs + ms);
}

/** Resolves with the time that it took. */
export async function until(
  cluster: SimulatedCluster,
  what: string,
  boundMs: number,
  done: () => boolean,
): Promise<number> {
  const startMs = cluster.world.nowMs;
  if (!(await cluster.run(startMs + boundMs, done))) {
    throw new Error(`${what}: not within ${boundMs} ms\n${cluster.journal.lines().slice(-60).join('\n')}`);
  }
  return cluster.world.nowMs - startMs;
}

/** Stops the clients, and checks that their history is linearizable. */
export function finish({ history, clients }: Run): void {
  for (const client of clients) client.stop();
  for (const client of clients) client.finish();
  const verdict = checkHistory(history);
  if (verdict.type !== 'linearizable') throw new Error(verdict.report);
}

export function leaderOf(cluster: SimulatedCluster): Host {
  const leader = cluster.leader();
  if (leader === undefined) throw new Error('there is no leader');
  return leader;
}

/** As clients do with a node that does not answer. */
export function avoid({ asked }: Run, host: Host): void {
  asked.splice(asked.indexOf(host), 1);
}

export function acknowledged(history: readonly Operation[]): number {
  return history.filter(({ outcome }) => outcome.type !== 'unknown' && outcome.type !== 'not-applied').length;
}
