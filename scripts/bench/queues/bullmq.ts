/**
 * `npm run bench -- bullmq`: the same program of BullMQ on three servers each of quorumkv, of
 * Valkey and, with `--postgresql`, of PostgreSQL. The systems take turns.
 */

import { createRequire } from 'node:module';
import path from 'node:path';
import type * as BullMQ from 'bullmq';
import { KVClient } from 'quorumkv-client';
import { bullmqBackend } from 'quorumkv-client/bullmq';
import { type Cluster, type Product, quorumkv, ROOT, startProduct } from '../../launcher/cluster.js';
import { originOf, runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { machine } from '../probes/machine.js';
import { integer, tableHead, tableRow } from '../report/format.js';
import { publishSection } from '../report/pages.js';
import { medianOf, rangeText, spreadOf } from '../report/spread.js';
import { TEXT } from './costs/setup.js';
import { describePostgresql, POSTGRESQL_USER, postgresql } from './postgresql.js';
import { loadBullMQ, splitAddress, valkey } from './systems.js';

const NODES = 3;
const IN_FLIGHT = 64;
/** A worker with one slot gets this part of a round's jobs. */
const ALONE_SHARE = 0.2;
const WORKS = ['added', 'completed', 'completed with a concurrency of 1'];

const options = benchCommand('bench -- bullmq', 'Jobs a second of BullMQ; needs valkey-server on the PATH.')
  .option('--bullmq <folder>', 'where bullmq and ioredis are installed, and pg for PostgreSQL', ROOT)
  .option('--postgresql <folder>', "where PostgreSQL's programs are, such as /usr/lib/postgresql/15/bin")
  .option('--jobs <n>', 'jobs in each round', positive, 8000)
  .option('--rounds <n>', 'rounds, of which the median counts', positive, 3)
  .option('--no-save', 'does not change the documents')
  .parse()
  .opts<{ dir: string; bullmq: string; postgresql?: string; jobs: number; rounds: number; save: boolean }>();

const { versions } = loadBullMQ(options.bullmq);
const library = createRequire(path.resolve(options.bullmq, 'index.js'))('bullmq') as typeof BullMQ;

interface Access {
  readonly connection: object;
  readonly backend: unknown;
  readonly close?: () => Promise<void>;
}

const SYSTEMS: [Product, (cluster: Cluster) => Access | Promise<Access>][] = [
  [
    quorumkv(),
    ({ nodes }) => {
      const kv = new KVClient(nodes.map(({ http }) => http));
      return { connection: {}, backend: bullmqBackend(kv), close: () => kv.close() };
    },
  ],
  [
    valkey,
    async (cluster) => ({
      connection: splitAddress(await cluster.leader()),
      backend: library.createRedisBackend,
    }),
  ],
];
if (options.postgresql !== undefined)
  SYSTEMS.push([
    postgresql(options.postgresql),
    async (cluster) => ({
      connection: { ...splitAddress(await cluster.leader()), user: POSTGRESQL_USER, max: 24, migrate: true },
      backend: library.createPostgresBackend,
    }),
  ]);

/** The rate of each of `WORKS`. Throws unless every job has run once. */
async function runRound({ connection, backend }: Access): Promise<number[]> {
  const factory = backend as BullMQ.BackendFactory;
  const queue = new library.Queue(
    'bench',
    { connection, defaultJobOptions: { removeOnComplete: true } },
    factory,
  );
  const add = async (jobs: number): Promise<void> => {
    let started = 0;
    const loop = async (): Promise<void> => {
      while (started < jobs) await queue.add('job', { index: started++, text: TEXT });
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, loop));
  };
  const complete = async (jobs: number, concurrency: number): Promise<number> => {
    let completed = 0;
    const worker = new library.Worker('bench', () => Promise.resolve(), { connection, concurrency }, factory);
    const rate = await measure(
      jobs,
      () =>
        new Promise((resolve, reject) => {
          worker.on('error', reject).on('completed', () => (completed += 1) === jobs && resolve(undefined));
        }),
    );
    await worker.close();
    if (completed !== jobs || (await queue.count()) > 0)
      throw new Error(`${completed} of ${jobs} jobs have run`);
    return rate;
  };
  await queue.waitUntilReady();
  const rates = [
    await measure(options.jobs, () => add(options.jobs)),
    await complete(options.jobs, IN_FLIGHT),
  ];
  const few = Math.ceil(options.jobs * ALONE_SHARE);
  await add(few);
  rates.push(await complete(few, 1));
  await queue.close();
  return rates;
}

async function measure(jobs: number, work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (1000 * jobs) / (performance.now() - startMs);
}

await runBenchmark(30, async (signal) => {
  const clusters: Cluster[] = [];
  const systems: (Access & { readonly rounds: number[][] })[] = [];
  try {
    for (const [product, connect] of SYSTEMS) {
      const cluster = await startProduct(product, NODES, options.dir, signal);
      clusters.push(cluster);
      systems.push({ ...(await connect(cluster)), rounds: [] });
    }
    // The first round is not counted: sessions are opened, and code is compiled.
    for (let round = 0; round <= options.rounds; round += 1)
      for (const system of systems) {
        signal.throwIfAborted();
        system.rounds.push(await runRound(system));
      }
  } finally {
    for (const { close } of systems) await close?.();
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
  const describe = (work: number) =>
    systems.map(({ rounds }) => {
      const rates = rounds.slice(1).map((round) => round[work] ?? 0);
      return integer(medianOf(rates)) + rangeText(spreadOf(rates), integer);
    });
  const table = [
    ...tableHead(['jobs per second', ...SYSTEMS.map(([{ name }]) => name)]),
    ...WORKS.map((work, at) => tableRow([work, ...describe(at)])),
  ];
  console.log(table.join('\n'));
  const load =
    options.postgresql === undefined ? versions : `${versions} and ${describePostgresql(options.postgresql)}`;
  if (options.save) publishSection('bullmq', table, originOf('bench -- bullmq', machine(load, false)));
  return 0;
});
