/**
 * `npm run bench -- node`: what a Node.js program gets from quorumkv through its SDK, and from etcd
 * through npm's `etcd3`. Three nodes of each take turns. Before that, both are measured idle.
 */

import { createRequire } from 'node:module';
import { setTimeout as delay } from 'node:timers/promises';
import { Etcd3, EtcdLockFailedError } from 'etcd3';
import { KVClient } from 'quorumkv-client';
import { quorumkv, startProduct, type Cluster } from '../../launcher/cluster.js';
import { originOf, runBenchmark } from '../command.js';
import { benchCommand, positive, type ReportOptions } from '../load/options.js';
import { waitUntilIdle } from '../load/runs.js';
import { integer, mebibytes, tableHead, tableRow } from '../report/format.js';
import { publishSection } from '../report/pages.js';
import { medianOf, ratioOf, ratioText } from '../report/spread.js';
import { etcd } from '../systems/etcd.js';
import { machine } from './machine.js';
import { clusterUse } from './processes.js';

const NODES = 3;
const KEYS = 10_000;
const VALUE = 'v'.repeat(256);

interface Client {
  readonly cluster: Cluster;
  readonly set: (key: string) => Promise<unknown>;
  readonly get: (key: string) => Promise<unknown>;
  /** Takes the lock, and releases it. */
  readonly lock: (name: string) => Promise<unknown>;
  readonly close: () => unknown;
}

interface Work {
  readonly title: string;
  readonly callers: number;
  readonly call: (client: Client, caller: number) => Promise<unknown>;
}

const anyKey = (): string => `k/${Math.floor(Math.random() * KEYS)}`;
const set: Work['call'] = (client) => client.set(anyKey());
const get: Work['call'] = (client) => client.get(anyKey());

const WORKS: readonly Work[] = [
  { title: 'set, 64 callers', callers: 64, call: set },
  { title: 'set, one at a time', callers: 1, call: set },
  { title: 'get, 64 callers', callers: 64, call: get },
  { title: 'get, one at a time', callers: 1, call: get },
  { title: 'lock and release, 16 locks', callers: 16, call: (client, caller) => client.lock(`l/${caller}`) },
  { title: 'lock and release, 8 callers on one', callers: 8, call: (client) => client.lock('l/one') },
];

function sdkClient(cluster: Cluster): Client {
  const kv = new KVClient(cluster.nodes.map(({ http }) => http));
  return {
    cluster,
    set: (key) => kv.set(key, VALUE),
    get: (key) => kv.get(key),
    lock: async (name) => (await kv.lock(name, { waitMs: 60_000 })).release(),
    close: () => kv.close(),
  };
}

/** It calls the leader, as the SDK does by itself. */
async function etcd3Client(cluster: Cluster): Promise<Client> {
  const client = new Etcd3({ hosts: `http://${(await cluster.leader()).http}` });
  // Its locks don't wait.
  const lock = (name: string): Promise<unknown> =>
    client
      .lock(name)
      .do(() => undefined)
      .catch((error: unknown) => {
        if (error instanceof EtcdLockFailedError) return lock(name);
        throw error;
      });
  return {
    cluster,
    set: (key) => client.put(key).value(VALUE).exec(),
    get: (key) => client.get(key).string(),
    lock,
    close: () => client.close(),
  };
}

async function measure(client: Client, work: Work, seconds: number, signal: AbortSignal): Promise<number> {
  const startMs = performance.now();
  let calls = 0;
  const loop = async (_: unknown, caller: number): Promise<void> => {
    for (; performance.now() - startMs < seconds * 1000 && !signal.aborted; calls += 1)
      await work.call(client, caller);
  };
  await Promise.all(Array.from({ length: work.callers }, loop));
  const rate = (1000 * calls) / (performance.now() - startMs);
  await waitUntilIdle(client.cluster, signal);
  return rate;
}

/** A node has returned its free memory by then. */
const SETTLE_MS = 20_000;
const IDLE_SECONDS = 15;

async function measureIdle({ cluster, set: write }: Client, signal: AbortSignal): Promise<string[]> {
  await write(anyKey());
  await delay(SETTLE_MS, undefined, { signal });
  const before = clusterUse(cluster);
  await delay(IDLE_SECONDS * 1000, undefined, { signal });
  const { cpuSeconds, residentBytes } = clusterUse(cluster);
  const share = (cpuSeconds - before.cpuSeconds) / IDLE_SECONDS / NODES;
  return [`${(100 * share).toFixed(1)} %`, `${mebibytes(residentBytes)} MiB`];
}

const options = benchCommand('bench -- node', "The SDK on quorumkv, beside npm's etcd3 on etcd.")
  .option('--rounds <n>', 'rounds of each work', positive, 5)
  .option('--seconds <n>', 'how long a round takes on each system', positive, 2)
  .option('--warm-up <n>', 'seconds of each work before its first round', positive, 5)
  .option('--no-save', 'does not change the documents')
  .option('--limit <minutes>', 'time limit', positive, 20)
  .parse()
  .opts<ReportOptions & Readonly<Record<'rounds' | 'seconds' | 'warmUp', number>>>();

async function compare(clients: readonly Client[], signal: AbortSignal): Promise<void> {
  const { version } = createRequire(import.meta.url)('etcd3/package.json') as { version: string };
  const origin = originOf('bench -- node', machine(`the SDK and etcd3 ${version}`, true));
  const [own = [], peer = []] = await Promise.all(clients.map((client) => measureIdle(client, signal)));
  const idle = [
    ...tableHead(['an idle node', 'CPU time, of one core', 'memory']),
    tableRow(['quorumkv', ...own]),
    tableRow(['etcd', ...peer]),
  ];
  const lines = tableHead(['work', 'quorumkv/s', 'etcd/s', 'ratio']);
  for (const work of WORKS) {
    const rates = clients.map((): number[] => []);
    for (const client of clients) await measure(client, work, options.warmUp, signal);
    for (let round = 0; round < options.rounds; round += 1)
      for (const [at, client] of clients.entries())
        rates[at]?.push(await measure(client, work, options.seconds, signal));
    const [ours = [], theirs = []] = rates;
    const medians = rates.map((one) => integer(medianOf(one)));
    lines.push(tableRow([work.title, ...medians, ratioText(ratioOf(ours, theirs))]));
  }
  console.log([origin.machine, '', ...idle, '', ...lines].join('\n'));
  if (!options.save) return;
  publishSection('idle', idle, origin);
  publishSection('node', lines, origin);
}

await runBenchmark(options.limit, async (signal) => {
  const clusters: Cluster[] = [];
  const clients: Client[] = [];
  try {
    for (const [product, connect] of [
      [quorumkv(), sdkClient],
      [etcd, etcd3Client],
    ] as const) {
      const cluster = await startProduct(product, NODES, options.dir, signal);
      clusters.push(cluster);
      clients.push(await connect(cluster));
    }
    await compare(clients, signal);
    return 0;
  } finally {
    for (const client of clients) await client.close();
    for (const cluster of clusters) await cluster.stop();
  }
});
