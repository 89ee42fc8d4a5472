/**
 * `npm run bench -- failover`: measures how long no write succeeds after the leader is killed with
 * `kill -9` under write load, from the last success before to the first one after, over all
 * writers.
 */

import { Agent, request } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { runBenchmark, originOf, saveResults } from './command.js';
import { startProduct, type Cluster, type ClusterNode } from './systems/cluster.js';
import { machine } from './probes/machine.js';
import { positive, reportCommand, type ReportOptions, systemsToMeasure } from './load/options.js';
import { heading, tableHead, tableRow } from './report/format.js';
import { withKey, getSystem, type System, type SystemName } from './systems/systems.js';

const NODES = 3;
const WRITERS = 8;
const ATTEMPT_TIMEOUT_MS = 2000;
/** Time of successful writes before each kill. */
const QUIET_MS = 700;
/** A longer time without a write is an error. */
const GAP_MS_MAX = 30_000;

interface Options extends ReportOptions {
  readonly kills: number;
}

export function failoverOptions(args: readonly string[]): Options {
  const description = `Kills the leader of ${NODES} nodes under the load of ${WRITERS} writers: shipped defaults, fsync on.`;
  return reportCommand('bench -- failover', description, 60)
    .option('--kills <n>', 'how often the leader is killed', positive, 30)
    .parse(args, { from: 'user' })
    .opts<Options>();
}

/** Records the last successful write, and the longest gap since `reset`. */
export class Successes {
  lastMs = performance.now();
  longestGapMs = 0;

  record(): void {
    const nowMs = performance.now();
    this.longestGapMs = Math.max(this.longestGapMs, nowMs - this.lastMs);
    this.lastMs = nowMs;
  }

  reset(): void {
    this.longestGapMs = 0;
  }
}

/** Sends one write after the other; on a failure, continues with the next node. */
async function writer(
  system: System,
  name: string,
  nodes: readonly ClusterNode[],
  successes: Successes,
  stop: AbortSignal,
): Promise<void> {
  const agent = new Agent({ keepAlive: true });
  let at = 0;
  for (let count = 0; !stop.aborted; count += 1) {
    const node = nodes[at % nodes.length];
    if (node === undefined) return;
    const template = system.put({ keys: 1, value: `${count}` });
    const { path: where, body = '' } = withKey(
      system,
      template,
      `${name}-${String(count % 1e9).padStart(9, '0')}`,
    );
    if (await put(agent, `${node.http}${where}`, body)) successes.record();
    else {
      at += 1;
      await delay(5);
    }
  }
  agent.destroy();
}

function put(agent: Agent, address: string, body: string): Promise<boolean> {
  return new Promise((resolve) => {
    const outgoing = request(`http://${address}`, {
      method: 'POST',
      agent,
      timeout: ATTEMPT_TIMEOUT_MS,
    });
    outgoing.on('timeout', () => outgoing.destroy());
    outgoing.on('error', () => resolve(false));
    outgoing.on('response', (response) => {
      response.resume();
      response.on('error', () => resolve(false));
      response.on('end', () => resolve(response.statusCode === 200));
    });
    outgoing.end(body);
  });
}

/** Kills the leader once, and returns the longest time without a write. */
export async function failover(
  cluster: Cluster,
  successes: Successes,
  gapMsMax = GAP_MS_MAX,
): Promise<number> {
  await delay(QUIET_MS);
  const leader = await cluster.leader();
  successes.reset();
  await cluster.kill(leader);
  const killedMs = performance.now();
  while (successes.lastMs < killedMs) {
    if (performance.now() - killedMs > gapMsMax)
      throw new Error(`no write succeeded within ${gapMsMax} ms after the leader was killed`);
    await delay(5);
  }
  // A further gap just after the first success would belong to the same failover.
  await delay(QUIET_MS);
  const gapMs = successes.longestGapMs;
  await cluster.restart(leader);
  return gapMs;
}

interface Running {
  readonly cluster: Cluster;
  readonly successes: Successes;
  readonly gapsMs: number[];
  stop(): Promise<void>;
}

/** Starts a cluster under the load of its writers. */
async function start(name: SystemName, dir: string, signal: AbortSignal): Promise<Running> {
  const system = getSystem(name);
  const cluster = await startProduct(system.product, NODES, dir, signal);
  const stopWriting = new AbortController();
  const successes = new Successes();
  const writers = Array.from({ length: WRITERS }, (_, at) => {
    const nodes = cluster.nodes
      .map((__, from) => cluster.nodes[(from + at) % NODES])
      .filter((node) => node !== undefined);
    return writer(system, `w${at}`, nodes, successes, stopWriting.signal);
  });
  return {
    cluster,
    successes,
    gapsMs: [],
    async stop() {
      stopWriting.abort();
      await Promise.all(writers);
      await cluster.stop();
    },
  };
}

/** Times without a successful write in milliseconds, one for each kill. */
export interface Gaps {
  readonly system: SystemName;
  readonly gapsMs: readonly number[];
}

/** Measures the systems one after the other. */
export async function measureFailovers(
  { kills, dir, peer }: Options,
  signal: AbortSignal,
  print: (line: string) => void,
): Promise<Gaps[]> {
  const all: Gaps[] = [];
  for (const name of systemsToMeasure(peer)) {
    const running = await start(name, dir, signal);
    const { cluster, successes, gapsMs } = running;
    try {
      for (let kill = 1; kill <= kills; kill += 1) {
        signal.throwIfAborted();
        gapsMs.push(await failover(cluster, successes));
        print(`${name}, kill ${kill}: ${Math.round(gapsMs.at(-1) ?? 0)} ms without a write`);
      }
    } finally {
      await running.stop();
    }
    all.push({ system: name, gapsMs });
  }
  return all;
}

/** A Markdown table. */
export function failoverTable(all: readonly Gaps[]): string[] {
  const quantile = (gapsMs: readonly number[], share: number): number =>
    Math.round(gapsMs.toSorted((a, b) => a - b)[Math.floor(share * (gapsMs.length - 1))] ?? 0);
  const [ours, theirs] = all.map(({ gapsMs }) => quantile(gapsMs, 0.5));
  return [
    ...tableHead(['system', 'kills', 'median ms without a write', '90th percentile', 'worst']),
    ...all.map(({ system, gapsMs }) =>
      tableRow([system, gapsMs.length, ...[0.5, 0.9, 1].map((share) => quantile(gapsMs, share))]),
    ),
    '',
    ...(ours === undefined || theirs === undefined
      ? []
      : [`Ratio of medians: ${(ours / theirs).toFixed(2)}.`, '']),
  ];
}

async function main(options: Options, signal: AbortSignal): Promise<number> {
  const machineInfo = machine(undefined, options.peer === 'etcd');
  console.log(machineInfo);
  const all = await measureFailovers(options, signal, (line) => console.log(line));
  const origin = originOf('bench -- failover', machineInfo);
  const text = [
    ...heading('# Without a leader', origin),
    `${NODES} nodes with their defaults, fsync on, under ${WRITERS} writers; the leader is killed with \`kill -9\`, and comes back before the next kill.`,
    '',
    ...failoverTable(all),
  ].join('\n');
  console.log(`\n${text}`);
  if (options.save) saveResults('failover', text, { ...origin, all });
  return 0;
}

if (process.argv[1] === import.meta.filename) {
  const options = failoverOptions(process.argv.slice(2));
  await runBenchmark(options.limit, (signal) => main(options, signal));
}
