/** The runs behind the figures of `docs/operations/regions.md`. All times are simulated. */

import type { Layout, Region } from './layouts.js';
import { type Loss, type Operation, type RaftKeys, RegionalCluster } from './regional-cluster.js';

const REQUESTS = 25;
const PAUSE_MS_MAX = 100;
/** During an outage, a client sends a new write this often, without waiting for earlier ones. */
const PROBE_EVERY_MS = 50;

export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
}

export interface Placement {
  readonly layout: Layout;
  readonly leader: Region;
  readonly raft?: RaftKeys;
}

/** Starts a cluster, moves its leader, and runs `task` in it. */
export function inCluster<T>(
  { layout, leader, raft }: Placement,
  seed: number,
  task: (cluster: RegionalCluster) => Promise<T>,
): Promise<T> {
  const cluster = new RegionalCluster(layout, seed, raft);
  return cluster.until(cluster.moveLeaderTo(leader).then(() => task(cluster)));
}

/** The median latency of a client that pauses between its requests. None of them may fail. */
export async function measureLatency(
  cluster: RegionalCluster,
  region: Region,
  operation: Operation,
): Promise<number> {
  const latencies = [];
  for (let left = REQUESTS; left > 0; left -= 1) {
    await cluster.sleep(cluster.random.between(0, PAUSE_MS_MAX));
    const startMs = cluster.nowMs;
    if (!(await cluster.request(region, operation))) throw new Error(`${operation} failed in ${region}`);
    latencies.push(cluster.nowMs - startMs);
  }
  return median(latencies);
}

/** The time from the loss of a region until a write that was sent afterwards is acknowledged. */
export async function measureOutage(
  cluster: RegionalCluster,
  { lost, loss, client }: { readonly lost: Region; readonly loss: Loss; readonly client: Region },
  pauseMsMax = PAUSE_MS_MAX,
): Promise<number> {
  await cluster.sleep(cluster.random.between(0, pauseMsMax));
  cluster.lose(lost, loss);
  const startMs = cluster.nowMs;
  const acknowledgedMs: number[] = [];
  while (acknowledgedMs.length === 0) {
    void cluster.request(client, 'write').then((isDone) => isDone && acknowledgedMs.push(cluster.nowMs));
    await cluster.sleep(PROBE_EVERY_MS);
  }
  return Math.min(...acknowledgedMs) - startMs;
}

/**
 * Whether the others begin a new term while the leader's region is paused or silent for this time.
 */
export async function causesElection(
  cluster: RegionalCluster,
  region: Region,
  fault: 'pause' | 'silence',
  ms: number,
): Promise<boolean> {
  const { term } = cluster;
  cluster[fault](region, ms);
  await cluster.sleep(ms + 500);
  return cluster.term > term;
}
