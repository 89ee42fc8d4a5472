/**
 * `npm run bench -- counts`: the garbage, promises and timers that one sequential call costs the
 * nodes. These counts repeat within a few percent, so they show changes that timing can't.
 */

import { existsSync, readFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import path from 'node:path';
import { type Cluster, type ClusterNode, quorumkv, ROOT, startProduct } from '../../launcher/cluster.js';
import { runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { tableHead, tableRow } from '../report/format.js';
import type { Counts } from './probe.js';

const MINUTES_MAX = 20;
const STEP_TIMEOUT_MS = 30_000;
const KEY_COUNT = 2000;
const VALUE = 'v'.repeat(256);
const WORKLOADS = ['set', 'get', 'follower-set'] as const;

const options = benchCommand('bench -- counts', 'The garbage, promises and timers of one call.')
  .option('--warm-up <calls>', 'calls before the counting begins', positive, 5000)
  .option('--calls <n>', 'calls in each of the two counts', positive, 1500)
  .parse()
  .opts<{ readonly warmUp: number; readonly calls: number; readonly dir: string }>();

const agent = new Agent({ keepAlive: true });

function send({ http }: ClusterNode, target: string, body?: object): Promise<void> {
  return new Promise((resolve, reject) => {
    const method = body === undefined ? 'GET' : 'POST';
    request(`http://${http}${target}`, { method, agent }, (response) =>
      response.resume().on('end', () => {
        if (response.statusCode === 200) resolve();
        else reject(new Error(`${target} answered ${response.statusCode ?? 0}`));
      }),
    )
      .on('error', reject)
      .end(body && JSON.stringify(body));
  });
}

function readCounts({ directory }: Cluster, node: ClusterNode): Counts | undefined {
  const file = path.join(directory, `counts-${node.process.pid}.json`);
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Counts) : undefined;
}

async function beginStep(cluster: Cluster, step: number): Promise<void> {
  for (const node of cluster.nodes) node.process.signal('SIGUSR2');
  for (const node of cluster.nodes) {
    const hasBegun = (): Promise<boolean> => Promise.resolve(readCounts(cluster, node)?.step === step);
    await node.process.waitUntil(`${node.id} began step ${step}`, hasBegun, STEP_TIMEOUT_MS);
  }
}

async function measure(cluster: Cluster, workload: (typeof WORKLOADS)[number], signal: AbortSignal) {
  const leader = await cluster.leader();
  const followers = cluster.nodes.filter((node) => node !== leader);
  const target = workload === 'follower-set' ? (followers[0] ?? leader) : leader;
  await send(leader, '/set', { key: 'k', value: VALUE });
  for (const [step, calls] of [options.warmUp, options.calls, options.calls].entries()) {
    for (let call = 0; call < calls; call += 1) {
      signal.throwIfAborted();
      if (workload === 'get') await send(target, '/get?key=k');
      else await send(target, '/set', { key: `k/${call % KEY_COUNT}`, value: VALUE });
    }
    await beginStep(cluster, step + 1);
  }
  if ((await cluster.leader()) !== leader) throw new Error('the leader has changed; run this again');
  return Object.entries({ leader: [leader], followers }).map(([role, nodes]) => {
    const perCall = (name: keyof Counts): number =>
      nodes.reduce((sum, node) => sum + (readCounts(cluster, node)?.[name] ?? 0), 0) / options.calls;
    const figures = [perCall('garbageBytes') / 1000, perCall('promises'), perCall('timers')];
    return tableRow([workload, role, ...figures.map((figure) => figure.toFixed(1))]);
  });
}

await runBenchmark(MINUTES_MAX, async (signal) => {
  const program = [
    '--import',
    new URL('probe.js', import.meta.url).href,
    path.join(ROOT, 'bin/kv-server.js'),
  ];
  console.log(`Node.js ${process.versions.node}\n`);
  console.log(tableHead(['call', 'nodes', 'garbage, kB', 'promises', 'timers']).join('\n'));
  for (const workload of WORKLOADS) {
    const cluster = await startProduct(quorumkv(program), 3, options.dir, signal);
    try {
      console.log((await measure(cluster, workload, signal)).join('\n'));
    } finally {
      agent.destroy();
      await cluster.stop();
    }
  }
  return 0;
});
