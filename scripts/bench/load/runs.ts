/** What surrounds a load: the warm-up, the wait for idle servers, and their CPU time. */

import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from '../../launcher/cluster.js';
import { trackCpu, type CpuUse } from '../probes/cpu.js';
import { clusterUse } from '../probes/processes.js';
import { runLoad, type Load, type Measured } from './load.js';

export interface Plan extends Pick<Load, 'workload' | 'data' | 'connections' | 'seconds'> {
  readonly target: 'leader' | 'all';
}

export interface Outcome {
  readonly measured: Measured;
  readonly cpu: CpuUse | undefined;
  readonly hasLeaderChanged: boolean;
}

const WARM_UP_CONNECTIONS = 64;
/** With more in flight, requests for large values would time out, and leaders would change. */
const WARM_UP_BYTES_MAX = 4 * 2 ** 20;

/** A cluster is idle once its nodes together use less than this share of one core. */
const IDLE_SHARE = 0.3;
const IDLE_POLL_MS = 300;
const IDLE_WAIT_MS_MAX = 20_000;

/**
 * Uncounted requests, which may fail: a new cluster is slower at first. The servers' code is
 * compiled while it runs, and V8 needs a minute for functions that run a hundred times a second.
 */
export async function warmUp(
  cluster: Cluster,
  { data, workload, seconds }: Pick<Load, 'data' | 'workload' | 'seconds'>,
  signal: AbortSignal,
): Promise<void> {
  const targets = [await cluster.leader()];
  const connections = Math.min(WARM_UP_CONNECTIONS, Math.ceil(WARM_UP_BYTES_MAX / data.value.length));
  await runLoad({ workload, data, targets, connections, seconds, errorsMax: Infinity }, signal);
}

/** The compactions and snapshots that one run leaves behind must not slow the next. */
export async function waitUntilIdle(cluster: Cluster, signal: AbortSignal): Promise<void> {
  for (let waitedMs = 0; waitedMs < IDLE_WAIT_MS_MAX; waitedMs += IDLE_POLL_MS) {
    const before = clusterUse(cluster).cpuSeconds;
    await delay(IDLE_POLL_MS, undefined, { signal });
    if ((clusterUse(cluster).cpuSeconds - before) * 1000 < IDLE_SHARE * IDLE_POLL_MS) return;
  }
}

/**
 * Measures one load on one cluster.
 * @param others idle clusters of the benchmark
 */
export async function measure(
  cluster: Cluster,
  others: readonly Cluster[],
  { target, ...load }: Plan,
  signal: AbortSignal,
): Promise<Outcome> {
  const listPids = ({ nodes }: Cluster): number[] => nodes.map((node) => node.process.pid);
  const leader = await cluster.leader();
  const endCpu = trackCpu(listPids(cluster), others.flatMap(listPids));
  const measured = await runLoad(
    { ...load, targets: target === 'leader' ? [leader] : cluster.nodes },
    signal,
  );
  return { measured, cpu: endCpu(), hasLeaderChanged: (await cluster.leader()) !== leader };
}
