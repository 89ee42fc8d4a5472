/** Runs a benchmark: every workload on every system, alternately. */

import { setTimeout as delay } from 'node:timers/promises';
import { isRunning, startProduct, type Cluster } from '../systems/cluster.js';
import { trackCpu, type CpuUse } from '../probes/cpu.js';
import { preload, startBackgroundPuts, runLoad, type Load, type Measured, type Tool } from './load.js';
import { type Options, systemsToMeasure } from './options.js';
import { withProfiles, PROFILED_SERVER } from '../probes/profile.js';
import { trackStages, type WriteTimes } from '../probes/stages.js';
import { integer, percent } from '../report/format.js';
import { getSystem, type System, type SystemName } from '../systems/systems.js';
import { randomValue, type Data, type Workload } from './workloads.js';

/** Identifies the runs that are compared. */
export interface Cell {
  readonly workload: Workload;
  readonly valueBytes: number;
  readonly connections: number;
}

export interface Run extends Cell {
  readonly system: SystemName;
  readonly round: number;
  readonly measured: Measured;
  readonly cpu: CpuUse | undefined;
  /** Whether the leader changed during the run. */
  readonly leaderChanged: boolean;
  /** For puts on quorumkv. */
  readonly writeTimes?: WriteTimes;
}

/** The result of one run, without its cell and round. */
export type Outcome = Pick<Run, 'system' | 'measured' | 'cpu' | 'leaderChanged' | 'writeTimes'>;

export interface RunningSystem {
  readonly system: System;
  readonly cluster: Cluster;
}

/** A pause, so that remaining work of one run (compactions, applying) does not affect the next. */
export const PAUSE_MS = 300;

/**
 * Limits the default number of connections for large values: with more, requests would time out and
 * leaders change.
 */
const IN_FLIGHT_BYTES_MAX = 4 * 2 ** 20;

export function connectionsFor(valueBytes: number, connectionsMax: number): number {
  return Math.max(1, Math.min(connectionsMax, Math.floor(IN_FLIGHT_BYTES_MAX / valueBytes)));
}

const WARM_UP_CONNECTIONS = 64;

/** Servers count as idle once they have used less than this share of all cores for `IDLE_MS`. */
const IDLE_SHARE = 0.2;
const IDLE_MS = 1000;
const IDLE_WAIT_MS_MAX = 180_000;

/** Resolves with all measurements; `print` is called after each run. */
export async function runAll(
  options: Options,
  tool: Tool,
  signal: AbortSignal,
  print: (line: string) => void,
): Promise<Run[]> {
  const program = options.profile === undefined ? undefined : PROFILED_SERVER;
  const settings = options.cache === undefined ? {} : { limits: { cacheBytes: options.cache } };
  const runs: Run[] = [];
  for (const valueBytes of options.sizes) {
    const data = { keys: options.keys, value: randomValue(valueBytes) };
    const running: RunningSystem[] = [];
    try {
      for (const name of systemsToMeasure(options.peer)) {
        const system = getSystem(name, program, settings);
        const cluster = await startProduct(system.product, options.nodes, options.dir, signal);
        running.push({ system, cluster });
        print(`${name}: loading ${data.keys} keys of ${valueBytes} B ...`);
        await preload(system, await cluster.leader(), data, signal);
        await waitUntilIdle({ system, cluster }, signal);
      }
      await runAlternately(running, data, options, tool, signal, print, (run) => {
        runs.push(run);
        print(lineOf(run));
      });
    } finally {
      for (const { cluster } of running) await cluster.stop();
    }
  }
  return runs;
}

async function runAlternately(
  running: readonly RunningSystem[],
  data: Data,
  options: Options,
  tool: Tool,
  signal: AbortSignal,
  print: (line: string) => void,
  onRun: (run: Run) => void,
): Promise<void> {
  for (const workload of options.workloads) {
    for (const one of running) {
      if (one.system.get(workload) === undefined || options.warmUp === 0) continue;
      print(`${one.system.name}: ${options.warmUp} s of ${workload} to warm up ...`);
      await warmUp(one, { data, workload, seconds: options.warmUp }, tool, signal);
    }
    for (const connections of options.connections) {
      const cell = { workload, valueBytes: data.value.length, connections };
      for (let round = 1; round <= options.rounds; round += 1) {
        for (const one of running) {
          if (one.system.get(workload) === undefined) continue;
          await delay(PAUSE_MS, undefined, { signal });
          const others = running.filter((other) => other !== one);
          const plan = { ...options, workload, data, connections };
          onRun({ ...cell, ...(await measure(one, others, plan, tool, signal)), round });
        }
      }
    }
  }
}

/** After loading, snapshots and compactions can go on for minutes, and would distort a run. */
async function waitUntilIdle(one: RunningSystem, signal: AbortSignal): Promise<void> {
  const deadlineMs = performance.now() + IDLE_WAIT_MS_MAX;
  let idleSince = performance.now();
  while (performance.now() < Math.min(deadlineMs, idleSince + IDLE_MS)) {
    const endCpu = trackCpu(pidsOf(one));
    await delay(PAUSE_MS, undefined, { signal });
    const cpu = endCpu();
    if (cpu === undefined) return;
    if (cpu.servers > IDLE_SHARE) idleSince = performance.now();
  }
}

/** The target and duration of a run. */
export interface Plan extends Pick<Options, 'target' | 'seconds' | 'profile' | 'beside'> {
  readonly workload: Workload;
  readonly data: Data;
  readonly connections: number;
}

/**
 * Uncounted requests, which may fail: a new cluster is slower at first. The servers' code is
 * compiled while it runs, and V8 needs a minute for functions that run a hundred times a second.
 */
export async function warmUp(
  { system, cluster }: RunningSystem,
  { data, workload, seconds }: Pick<Load, 'data' | 'workload' | 'seconds'>,
  tool: Tool,
  signal: AbortSignal,
): Promise<void> {
  const targets = [await cluster.leader()];
  const connections = connectionsFor(data.value.length, WARM_UP_CONNECTIONS);
  const load = { system, workload, data, targets, connections, seconds, errorsMax: Infinity };
  await runLoad(tool, load, signal);
}

/** The ids of the running processes, including suspended ones. */
export const pidsOf = ({ cluster }: RunningSystem): number[] =>
  cluster.nodes.flatMap((node) => (isRunning(node.process) ? (node.process.pid ?? []) : []));

/**
 * Measures one load on one cluster.
 * @param others idle clusters of the benchmark
 */
export async function measure(
  one: RunningSystem,
  others: readonly RunningSystem[],
  { workload, data, connections, target, seconds, profile, beside }: Plan,
  tool: Tool,
  signal: AbortSignal,
): Promise<Outcome> {
  const { system, cluster } = one;
  const isOurs = system.name === 'quorumkv';
  const leader = await cluster.leader();
  const targets = target === 'leader' ? [leader] : cluster.nodes;
  const load = { system, workload, data, targets, connections, seconds };
  const endStages = isOurs && workload === 'put' ? await trackStages(cluster, leader) : undefined;
  const endCpu = trackCpu(pidsOf(one), others.flatMap(pidsOf));
  const run = async (): Promise<Measured> => {
    const stopBackgroundPuts =
      beside === undefined ? undefined : startBackgroundPuts(system, leader, data, beside);
    const result = await runLoad(tool, load, signal);
    await stopBackgroundPuts?.();
    return result;
  };
  const measured =
    profile === undefined || !isOurs
      ? await run()
      : await withProfiles(cluster, leader, profile, `${workload}-${connections}`, run);
  const cpu = endCpu();
  const writeTimes = await endStages?.();
  const leaderChanged = (await cluster.leader()).id !== leader.id;
  return {
    system: system.name,
    measured,
    cpu,
    leaderChanged,
    // After a change of leaders, the histograms only cover a part.
    ...(writeTimes !== undefined && !leaderChanged && { writeTimes }),
  };
}

function lineOf({ system, workload, valueBytes, connections, round, measured, cpu }: Run): string {
  const { requests, seconds, p50Ms, p99Ms } = measured;
  return `${workload} ${valueBytes} B x ${connections}, round ${round}, ${system}: ${integer(requests / seconds)}/s, p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms; others on the CPU: ${percent(cpu?.others)}`;
}
