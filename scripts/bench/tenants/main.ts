/** `npm run bench -- tenants`: what quiet users notice of ten that misbehave on their cluster. */

import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { get as httpGet } from 'node:http';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { KVClient } from 'quorumkv-client';
import { type TenantsResponse, sumOverNodes } from '../../../api/inspection/tenants.js';
import { PATHS } from '../../../api/paths.js';
import { DEFAULTS } from '../../../configs/config.js';
import { type Cluster, type ClusterNode, quorumkv, startProduct } from '../../launcher/cluster.js';
import { Subprocess } from '../../launcher/subprocess.js';
import { messageOf, runBenchmark } from '../command.js';
import { benchCommand, listOf, oneOf, positive } from '../load/options.js';
import { integer, tableHead, tableRow } from '../report/format.js';
import { CONNECTIONS_MAX, ROGUES, SESSIONS_MAX, createUser, prefixOf, type Rogue } from './setup.js';

const MINUTES_MAX = 30;
/** The calls of all quiet users together. */
const CALLS_PER_SECOND = 100;
const LOCKS = 50;
const CREATED_AT_ONCE = 25;

const options = benchCommand('bench -- tenants', 'Quiet users beside ten that misbehave, on three nodes.')
  .option('--users <n>', 'number of users, each with a quota', positive, 1000)
  .option('--seconds <n>', 'how long they are measured', positive, 30)
  .option('--stretch <factor>', 'multiplies all time limits, for a machine with other load', positive, 1)
  .option('--rogues <list>', `only these of ${ROGUES.join(', ')}`, listOf(oneOf(ROGUES)))
  .option('--nodes <n>', 'number of nodes', positive, 3)
  .parse()
  .opts<{
    readonly users: number;
    readonly seconds: number;
    readonly stretch: number;
    readonly rogues?: readonly Rogue[];
    readonly nodes: number;
    readonly dir: string;
  }>();

const { stretch } = options;
const stretched = (ms: number): string => `${stretch * ms}ms`;

const ADMIN_TOKEN = randomUUID();
const SETTINGS = {
  auth: {
    clients: [
      { name: 'root', rights: 'admin', sha256: createHash('sha256').update(ADMIN_TOKEN).digest('hex') },
    ],
    peerSecret: randomUUID(),
  },
  http: { connectionsMax: CONNECTIONS_MAX, requestTimeout: stretched(DEFAULTS.http.requestTimeoutMs) },
  sessions: { max: SESSIONS_MAX },
  raft: {
    electionTimeout: DEFAULTS.raft.electionTimeoutMs.map(stretched),
    loopStallTimeout: stretched(DEFAULTS.raft.loopStallTimeoutMs),
    diskStallTimeout: stretched(DEFAULTS.raft.diskStallTimeoutMs),
  },
};

interface QuietUser {
  readonly kv: KVClient;
  readonly prefix: string;
}

async function get<T>({ http }: Pick<ClusterNode, 'http'>, where: string): Promise<T> {
  const answer = await fetch(`http://${http}${where}`, {
    headers: { authorization: `Bearer ${ADMIN_TOKEN}` },
  });
  if (!answer.ok) throw new Error(`${where} was answered with ${answer.status}`);
  return (await answer.json()) as T;
}

const readStatus = (node: Pick<ClusterNode, 'http'>) =>
  get<{ isLeader: boolean; term: number }>(node, PATHS.status);

/** On a new connection, as Kubernetes probes. */
function probe({ http }: ClusterNode): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(stretch * 1000);
    httpGet(`http://${http}${PATHS.livez}`, { agent: false, signal }, (answer) =>
      resolve(answer.resume()),
    ).on('error', reject);
  });
}

/** The CPU time of the node's event loop, which other load on the machine does not inflate. */
const readCpuMs = ({ process: { pid } }: ClusterNode): number =>
  Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6;

async function createUsers(admin: KVClient, names: readonly string[]): Promise<string[]> {
  const tokens: string[] = [];
  for (let from = 0; from < names.length; from += CREATED_AT_ONCE)
    tokens.push(
      ...(await Promise.all(
        names.slice(from, from + CREATED_AT_ONCE).map((name) => createUser(admin, name)),
      )),
    );
  return tokens;
}

const CALLS: readonly ((user: QuietUser) => Promise<unknown>)[] = [
  ({ kv, prefix }) => kv.set(`${prefix}key`, 'value'),
  ({ kv, prefix }) => kv.get(`${prefix}key`),
  ({ kv, prefix }) => kv.list({ prefix, limit: 20 }).next(),
];

/** Makes calls at a steady rate, and probes the leader once a second. */
async function measure(
  users: readonly QuietUser[],
  leader: ClusterNode,
  seconds: number,
  signal: AbortSignal,
) {
  const cpuMs: number[] = [];
  const failures: string[] = [];
  const failedProbes: string[] = [];
  const pending: Promise<unknown>[] = [];
  const endMs = performance.now() + 1000 * seconds;
  for (let count = 0; performance.now() < endMs; count += 1) {
    const [user, call] = [users[count % users.length], CALLS[Math.floor(Math.random() * CALLS.length)]];
    if (user === undefined || call === undefined) break;
    const beforeMs = readCpuMs(leader);
    pending.push(
      call(user).then(
        () => cpuMs.push(readCpuMs(leader) - beforeMs),
        (error: unknown) => failures.push(messageOf(error)),
      ),
    );
    if (count % CALLS_PER_SECOND === 0)
      pending.push(probe(leader).catch((error: unknown) => failedProbes.push(`/livez: ${messageOf(error)}`)));
    await delay((stretch * 1000) / CALLS_PER_SECOND, undefined, { signal });
  }
  await Promise.all(pending);
  cpuMs.sort((one, other) => one - other);
  const quantile = (share: number): number => cpuMs[Math.floor(share * (cpuMs.length - 1))] ?? NaN;
  return { calls: cpuMs.length, failures, failedProbes, p50: quantile(0.5), p99: quantile(0.99) };
}

async function printBusiest(leader: ClusterNode): Promise<void> {
  const { nodes } = await get<TenantsResponse>(leader, PATHS.clusterTenants);
  const rows = sumOverNodes(nodes).filter(({ name }) => ROGUES.some((rogue) => rogue === name));
  console.log(tableHead(['user', 'operations/s', 'bytes/s', 'refused/s']).join('\n'));
  for (const {
    name,
    perSecond: { operations, bytes, refused },
  } of rows)
    console.log(tableRow([name, ...[operations, bytes, refused].map(integer)]));
}

async function run(cluster: Cluster, signal: AbortSignal): Promise<boolean> {
  const endpoints = cluster.nodes.map(({ http }) => http);
  const clientOf = (token = ''): KVClient =>
    new KVClient({
      endpoints,
      auth: { token },
      timeoutMs: stretch * 10_000,
      retry: { attemptTimeoutMs: stretch * 3000 },
    });
  const names = Array.from({ length: Math.max(1, options.users - ROGUES.length) }, (_, at) => `user${at}`);
  const tokens = await createUsers(clientOf(ADMIN_TOKEN), [...ROGUES, ...names]);
  const users = names.map((name, at) => ({
    kv: clientOf(tokens[ROGUES.length + at]),
    prefix: prefixOf(name),
  }));
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader) ?? leader;
  const { term } = await readStatus(leader);
  const locks = await Promise.all(
    users.slice(0, LOCKS).map(({ kv, prefix }) => kv.lock(`${prefix}lock`, { ttlMs: stretch * 10_000 })),
  );
  const calm = await measure(users, leader, 5, signal);
  const program = path.join(import.meta.dirname, 'rogues.js');
  let isStarted = false;
  const rogues = new Subprocess(
    [
      process.execPath,
      program,
      leader.http,
      follower.http,
      ...ROGUES.map((name, at) => ((options.rogues ?? ROGUES).includes(name) ? (tokens[at] ?? '') : '-')),
    ],
    {
      onLine: (line) => void (isStarted ||= line === 'started'),
    },
  );
  try {
    await rogues.waitUntil('the rogues had started', () => isStarted, 60_000 * MINUTES_MAX, signal);
    const warmUp = await measure(users, leader, 5, signal);
    const { calls, failures, failedProbes, p50, p99 } = await measure(users, leader, options.seconds, signal);
    await printBusiest(leader);
    const failed = [...warmUp.failures, ...failures];
    const probes = [...warmUp.failedProbes, ...failedProbes];
    const lost = locks.filter((lock) => !lock.isHeld()).length;
    const elections = (await readStatus(leader)).term - term;
    console.log(
      `\n${integer(users.length)} quiet users made ${integer(calls)} calls. Failed calls: ${failed.length}. Failed probes: ${probes.length}. Lost locks: ${lost}. Elections: ${elections}.`,
    );
    console.log(
      `During a call the leader used ${p50.toFixed(1)} ms of CPU time in the median, and ${p99.toFixed(1)} ms at p99.`,
    );
    console.log(`Without the rogues, it was ${calm.p50.toFixed(1)} ms and ${calm.p99.toFixed(1)} ms.`);
    if (!rogues.isRunning) console.log(`The rogues have ended early:\n${rogues.lastLines()}`);
    for (const failure of [...new Set([...failed, ...probes])].slice(0, 5)) console.log(failure);
    return failed.length + probes.length + lost + elections === 0 && rogues.isRunning;
  } finally {
    await rogues.kill();
  }
}

await runBenchmark(MINUTES_MAX, async (signal) => {
  const product = {
    ...quorumkv(undefined, SETTINGS),
    leads: async (node: Pick<ClusterNode, 'http'>) => (await readStatus(node)).isLeader,
  };
  const cluster = await startProduct(product, options.nodes, options.dir, signal);
  try {
    return (await run(cluster, signal)) ? 0 : 1;
  } finally {
    await cluster.stop();
  }
});
