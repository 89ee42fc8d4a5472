/**
 * `npm run bench -- node`: what a Node.js program gets from quorumkv through its SDK, and from etcd
 * through npm's `etcd3`. Each system has one cluster with TLS and users and one without. All four
 * take turns within each round, so their rates can be compared.
 */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Etcd3, EtcdLockFailedError, EtcdPermissionDeniedError, type IOptions } from 'etcd3';
import { KVClient, KVError, type KVClientOptions } from 'quorumkv-client';
import { quorumkv, startProduct, type Cluster, type Product } from '../../launcher/cluster.js';
import { originOf, runBenchmark } from '../command.js';
import { benchCommand, positive, type ReportOptions } from '../load/options.js';
import { waitUntilIdle } from '../load/runs.js';
import { integer, mebibytes, tableHead, tableRow } from '../report/format.js';
import { publishSection, SECTIONS } from '../report/pages.js';
import { medianOf, ratioOf, ratioText } from '../report/spread.js';
import { checkEtcdVersion, etcd } from '../systems/etcd.js';
import { Authority, secureEtcd, secureQuorumkv } from '../systems/secured.js';
import { machine } from './machine.js';
import { clusterUse } from './processes.js';

const NODES = 3;
const KEYS = 10_000;
/** All that the user may write. */
const PREFIX = 'a/';
const FILL_CALLERS = 100;
const VALUE = 'v'.repeat(256);

interface Client {
  readonly cluster: Cluster;
  /** Its share of `--warm-up`. With etcd, only the client has code for V8 to optimize. */
  readonly warmUpShare: number;
  readonly set: (key: string) => Promise<unknown>;
  readonly get: (key: string) => Promise<unknown>;
  /** Takes the lock, and releases it. */
  readonly lock: (name: string) => Promise<unknown>;
  readonly close: () => unknown;
}

interface Work {
  readonly title: string;
  readonly callers: number;
  readonly call: (client: Client) => Promise<unknown>;
}

const anyKey = (): string => `${PREFIX}${Math.floor(Math.random() * KEYS)}`;
const set: Work['call'] = (client) => client.set(anyKey());
const get: Work['call'] = (client) => client.get(anyKey());

const LONE_SET: Work = { title: 'set, one at a time', callers: 1, call: set };
const LONE_GET: Work = { title: 'get, one at a time', callers: 1, call: get };
const WORKS: readonly Work[] = [
  { title: 'set, 64 callers', callers: 64, call: set },
  LONE_SET,
  { title: 'get, 64 callers', callers: 64, call: get },
  LONE_GET,
  {
    title: 'lock and release, 8 callers on one lock',
    callers: 8,
    call: (client) => client.lock(`${PREFIX}l/one`),
  },
];

function sdkClient(cluster: Cluster, user?: KVClientOptions): Client {
  const kv = new KVClient(user ?? { endpoints: cluster.nodes.map(({ http }) => http) });
  return {
    cluster,
    warmUpShare: 1,
    set: (key) => kv.set(key, VALUE),
    get: (key) => kv.get(key),
    lock: async (name) => (await kv.lock(name, { waitMs: 60_000 })).release(),
    close: () => kv.close(),
  };
}

/** It calls the leader, as the SDK does by itself. */
async function etcd3Client(cluster: Cluster, user?: IOptions): Promise<Client> {
  const client = new Etcd3(user ?? { hosts: `http://${(await cluster.leader()).http}` });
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
    warmUpShare: 1 / 3,
    set: (key) => client.put(key).value(VALUE).exec(),
    get: (key) => client.get(key).string(),
    lock,
    close: () => client.close(),
  };
}

async function measure(client: Client, work: Work, seconds: number, signal: AbortSignal): Promise<number> {
  const startMs = performance.now();
  let calls = 0;
  const loop = async (): Promise<void> => {
    for (; performance.now() - startMs < seconds * 1000 && !signal.aborted; calls += 1)
      await work.call(client);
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
  .option('--warm-up <n>', 'seconds of warm-up for each workload; etcd gets a third', positive, 18)
  .option('--fresh-rounds <n>', 'rounds of the first seconds, each on new clusters', positive, 3)
  .option('--no-save', 'does not change the documents')
  .option('--limit <minutes>', 'time limit', positive, 60)
  .parse()
  .opts<ReportOptions & Readonly<Record<'rounds' | 'freshRounds' | 'seconds' | 'warmUp', number>>>();

const { version } = createRequire(import.meta.url)('etcd3/package.json') as { version: string };
const origin = originOf('bench -- node', machine(`the SDK and etcd3 ${version}`, true));

function report(section: 'idle' | 'plain' | 'secured', lines: readonly string[]): void {
  console.log(['', `${SECTIONS[section]}:`, '', ...lines].join('\n'));
  if (options.save) publishSection(section, lines, origin);
}

async function compareIdle(clients: readonly Client[], signal: AbortSignal): Promise<string[]> {
  const [own = [], peer = []] = await Promise.all(clients.map((client) => measureIdle(client, signal)));
  return [
    ...tableHead(['an idle node', 'CPU, share of one core', 'memory']),
    tableRow(['quorumkv', ...own]),
    tableRow(['etcd', ...peer]),
  ];
}

interface Row {
  readonly title: string;
  /** For each client, the rate in each round. */
  readonly rates: readonly number[][];
}

const HEAD = ['workload', 'quorumkv/s', 'etcd/s', 'ratio'];

function formatRates([ours = [], theirs = []]: Row['rates']): string[] {
  return [integer(medianOf(ours)), integer(medianOf(theirs)), ratioText(ratioOf(ours, theirs))];
}

function formatPlainRow({ title, rates }: Row): string {
  const [secured = [], , plain = []] = rates;
  return tableRow([title, ...formatRates(rates.slice(2)), ratioText(ratioOf(secured, plain))]);
}

async function fill(client: Client): Promise<void> {
  for (let from = 0; from < KEYS; from += FILL_CALLERS)
    await Promise.all(Array.from({ length: FILL_CALLERS }, (_, at) => client.set(`${PREFIX}${from + at}`)));
}

/**
 * The clusters also take turns warming up, so that none is idle for long before its first round.
 */
const WARM_UP_ROUNDS = 2;

async function compareRates(clients: readonly Client[], work: Work, signal: AbortSignal): Promise<Row> {
  console.log(`${work.title} ...`);
  for (let round = 0; round < WARM_UP_ROUNDS; round += 1)
    for (const client of clients)
      await measure(client, work, (client.warmUpShare * options.warmUp) / WARM_UP_ROUNDS, signal);
  const rates = clients.map((): number[] => []);
  for (let round = 0; round < options.rounds; round += 1)
    for (const [at, client] of clients.entries())
      rates[at]?.push(await measure(client, work, options.seconds, signal));
  return { title: work.title, rates };
}

/** Throws unless the cluster holds the client to its prefix. */
async function checkRights(client: Client): Promise<void> {
  try {
    await client.set('outside');
  } catch (error) {
    if (error instanceof EtcdPermissionDeniedError) return;
    if (error instanceof KVError && error.code === 'forbidden') return;
    throw error;
  }
  throw new Error('the user could write outside its prefix, so its rights are not checked');
}

type System = readonly [Product, (cluster: Cluster) => Client | Promise<Client>];

/** Starts a cluster of each system for `use`, and stops them afterwards. */
async function withClients(
  systems: readonly System[],
  signal: AbortSignal,
  use: (clients: readonly Client[]) => Promise<void>,
): Promise<void> {
  const clusters: Cluster[] = [];
  const clients: Client[] = [];
  try {
    for (const [product, connect] of systems) {
      const cluster = await startProduct(product, NODES, options.dir, signal);
      clusters.push(cluster);
      clients.push(await connect(cluster));
    }
    await use(clients);
  } finally {
    for (const client of clients) await client.close();
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

/** Sequential calls on new clusters, whose code V8 has not optimized yet. */
async function compareNewClusters(systems: readonly System[], signal: AbortSignal): Promise<Row[]> {
  const rows = [LONE_SET, LONE_GET].map((work) => ({
    work,
    title: `${work.title}, right after startup`,
    rates: systems.map((): number[] => []),
  }));
  for (let round = 0; round < options.freshRounds; round += 1)
    await withClients(systems, signal, async (clients) => {
      for (const [at, client] of clients.entries())
        for (const { work, rates } of rows)
          rates[at]?.push(await measure(client, work, options.seconds, signal));
    });
  return rows;
}

const PLAIN_SYSTEMS: readonly System[] = [
  [quorumkv(), sdkClient],
  [etcd, etcd3Client],
];

function createSecuredSystems(): System[] {
  mkdirSync(options.dir, { recursive: true });
  const folder = mkdtempSync(path.join(options.dir, 'certificates-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  const authority = new Authority(folder);
  const [ours, theirs] = [secureQuorumkv(authority), secureEtcd(authority)];
  return [
    [ours.product, async (cluster) => sdkClient(cluster, await ours.createUser(cluster, PREFIX))],
    [theirs.product, async (cluster) => etcd3Client(cluster, await theirs.createUser(cluster, PREFIX))],
  ];
}

await runBenchmark(options.limit, async (signal) => {
  checkEtcdVersion();
  console.log(origin.machine);
  const secured = createSecuredSystems();
  const newRows = await compareNewClusters(secured, signal);
  await withClients([...secured, ...PLAIN_SYSTEMS], signal, async (clients) => {
    for (const client of clients.slice(0, secured.length)) await checkRights(client);
    report('idle', await compareIdle(clients.slice(secured.length), signal));
    for (const client of clients) await fill(client);
    const rows: Row[] = [];
    for (const work of WORKS) rows.push(await compareRates(clients, work, signal));
    report('secured', [
      ...tableHead(HEAD),
      ...[...rows, ...newRows].map(({ title, rates }) => tableRow([title, ...formatRates(rates)])),
    ]);
    report('plain', [...tableHead([...HEAD, 'quorumkv with TLS ÷ without']), ...rows.map(formatPlainRow)]);
  });
  return 0;
});
