/**
 * `npm run bench -- idle`: the resources used by an idle cluster: CPU, context switches, traffic
 * between nodes, disk, memory.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { runBenchmark, originOf, saveResults } from './command.js';
import { startProduct, type Cluster, type ClusterNode } from './systems/cluster.js';
import { trackCpu } from './probes/cpu.js';
import { preload } from './load/load.js';
import { machine } from './probes/machine.js';
import { positive, reportCommand, type ReportOptions, systemsToMeasure } from './load/options.js';
import { processUse, type ProcessUse } from './probes/processes.js';
import { heading, integer, mebibytes, percent, tableHead, tableRow } from './report/format.js';
import { sentBetween } from './probes/sockets.js';
import { getSystem, type SystemName } from './systems/systems.js';
import { randomValue } from './load/workloads.js';

interface IdleOptions extends ReportOptions {
  readonly nodes: number;
  readonly keys: number;
  readonly size: number;
  readonly seconds: number;
  readonly settle: number;
}

/** What one node uses per second. */
export interface IdleNode {
  readonly system: SystemName;
  readonly id: string;
  readonly role: 'leader' | 'follower';
  /** Of one core. */
  readonly cpuPercent: number;
  readonly contextSwitches: number;
  /** Sent to other nodes; undefined without `ss`. */
  readonly sentBytes: number | undefined;
  readonly sentSegments: number | undefined;
  readonly writtenBytes: number;
  /** At the end. */
  readonly residentBytes: number;
}

export function idleOptions(args: readonly string[]): IdleOptions {
  const description = 'The resources that an idle cluster uses: needs /proc, and ss for the traffic.';
  return reportCommand('bench -- idle', description, 15)
    .option('--nodes <n>', 'number of nodes', positive, 3)
    .option('--keys <n>', 'number of keys, loaded first', positive, 10_000)
    .option('--size <n>', 'bytes of a value', positive, 256)
    .option('--seconds <n>', 'duration of the measurement', positive, 30)
    .option('--settle <seconds>', 'pause after loading', positive, 10)
    .parse(args, { from: 'user' })
    .opts<IdleOptions>();
}

interface Sample {
  readonly atMs: number;
  readonly uses: readonly ProcessUse[];
  readonly sent: ReturnType<typeof sentBetween>;
}

const pidOf = (node: ClusterNode): number => node.process.pid ?? 0;

function sample({ nodes }: Cluster): Sample {
  return {
    atMs: performance.now(),
    uses: nodes.map((node) => processUse(pidOf(node))),
    sent: sentBetween(nodes),
  };
}

export interface Idle {
  readonly nodes: readonly IdleNode[];
  /** The largest share of the CPU used by other processes, 0 to 1. */
  readonly others: number | undefined;
}

/** Starts a cluster, and measures it while it is idle. */
export async function measureIdle(
  name: SystemName,
  options: IdleOptions,
  signal: AbortSignal,
): Promise<Idle> {
  const system = getSystem(name);
  const cluster = await startProduct(system.product, options.nodes, options.dir, signal);
  try {
    const leader = await cluster.leader();
    await preload(system, leader, { keys: options.keys, value: randomValue(options.size) }, signal);
    await delay(options.settle * 1000, undefined, { signal });
    const endCpu = trackCpu(cluster.nodes.map(pidOf));
    const before = sample(cluster);
    await delay(options.seconds * 1000, undefined, { signal });
    const after = sample(cluster);
    const cpu = endCpu();
    const leaderId = (await cluster.leader()).id;
    const nodes = cluster.nodes.map((node, at): IdleNode => {
      return {
        system: name,
        id: node.id,
        role: node.id === leaderId ? 'leader' : 'follower',
        ...usageBetween(before, after, pidOf(node), at),
      };
    });
    return { nodes, others: cpu?.others };
  } finally {
    await cluster.stop();
  }
}

function usageBetween(
  before: Sample,
  after: Sample,
  pid: number,
  at: number,
): Omit<IdleNode, 'system' | 'id' | 'role'> {
  const seconds = (after.atMs - before.atMs) / 1000;
  const [early, late] = [before.uses[at], after.uses[at]];
  if (early === undefined || late === undefined) throw new Error('a node was not measured');
  const perSecond = (of: (use: ProcessUse) => number): number => (of(late) - of(early)) / seconds;
  const sent = (of: 'bytes' | 'segments'): number | undefined => {
    const now = after.sent?.get(pid)?.[of];
    return now === undefined ? undefined : (now - (before.sent?.get(pid)?.[of] ?? 0)) / seconds;
  };
  return {
    cpuPercent: 100 * perSecond(({ cpuSeconds }) => cpuSeconds),
    contextSwitches: perSecond(({ contextSwitches }) => contextSwitches),
    sentBytes: sent('bytes'),
    sentSegments: sent('segments'),
    writtenBytes: perSecond(({ writtenBytes }) => writtenBytes),
    residentBytes: late.residentBytes,
  };
}

/** A Markdown table. */
export function idleTable(all: readonly Idle[]): string[] {
  const format = (value: number | undefined): string => (value === undefined ? '?' : integer(value));
  const others = Math.max(0, ...all.flatMap((one) => one.others ?? []));
  return [
    ...tableHead([
      ...['system', 'node', 'CPU % of a core', 'context switches/s', 'bytes/s to other nodes'],
      ...['TCP segments/s to them', 'bytes/s to disk', 'resident MiB'],
    ]),
    ...all
      .flatMap(({ nodes }) => nodes)
      .map((node) =>
        tableRow([
          ...[node.system, `${node.id}, ${node.role}`, node.cpuPercent.toFixed(2)],
          ...[node.contextSwitches, node.sentBytes, node.sentSegments, node.writtenBytes].map(format),
          mebibytes(node.residentBytes),
        ]),
      ),
    '',
    `Others used up to ${percent(others)} of all cores meanwhile.`,
    '',
  ];
}

async function main(options: IdleOptions, signal: AbortSignal): Promise<number> {
  const { peer, nodes, keys, size, seconds, save } = options;
  const machineInfo = machine(undefined, peer === 'etcd');
  console.log(machineInfo);
  const all: Idle[] = [];
  for (const name of systemsToMeasure(peer)) {
    console.log(`${name}: idle for ${seconds} s ...`);
    all.push(await measureIdle(name, options, signal));
  }
  const origin = originOf('bench -- idle', machineInfo);
  const text = [
    ...heading('# An idle cluster', origin),
    `${nodes} nodes with their defaults, ${integer(keys)} keys of ${size} B, watched for ${seconds} s. Bytes between nodes are those that TCP carried, without its own headers.`,
    '',
    ...idleTable(all),
  ].join('\n');
  console.log(`\n${text}`);
  if (save) saveResults('idle', text, { ...origin, all });
  return 0;
}

if (process.argv[1] === import.meta.filename) {
  const options = idleOptions(process.argv.slice(2));
  await runBenchmark(options.limit, (signal) => main(options, signal));
}
