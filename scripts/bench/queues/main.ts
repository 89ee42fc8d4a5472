/**
 * `npm run bench -- queues`: enqueues and completes jobs on three nodes, alone and with their data,
 * and compares a transaction with its parts. With `--bullmq`, BullMQ does the same on three servers
 * of Valkey. The systems take turns. Further options run the measurements of `costs/` instead.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { originOf, runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { machine } from '../probes/machine.js';
import { clusterUse } from '../probes/processes.js';
import { integer, tableHead, tableRow } from '../report/format.js';
import { publishSection } from '../report/pages.js';
import { medianOf, ratioOf, ratioText } from '../report/spread.js';
import { measureBlockedGroup, measureManyGroups } from './costs/groups.js';
import { FILL_JOBS, runOnNewCluster, type Setup, type Sizes, TEXT } from './costs/setup.js';
import { measureSteady } from './costs/steady.js';
import { measureSleeping, measureSteps } from './costs/steps.js';
import {
  loadBullMQ,
  type Payload,
  type QueueSystem,
  startBullMQ,
  startQuorumkv,
  type WorkerSetup,
} from './systems.js';

const KEYS = 2000;
const IDLE_SAMPLES = 100;
const IDLE_MS = 20;
const PREFETCH = 64;

interface Options extends Sizes {
  readonly dir: string;
  readonly save: boolean;
  readonly bullmq?: string;
  readonly backlog?: number;
  readonly blocked?: number;
  readonly groups?: number;
  readonly steps?: number;
  readonly sleeping?: number;
  readonly steady?: number;
  readonly rate: number;
}

const options = benchCommand(
  'bench -- queues',
  'Jobs a second, and the CPU time of each. Fails if a job is lost, or counted twice.',
)
  .option('--bullmq <folder>', 'where bullmq and ioredis are installed; needs valkey-server on the PATH')
  .option('--jobs <n>', 'jobs in each round', positive, 8000)
  .option('--rounds <n>', 'rounds, of which the median counts', positive, 3)
  .option('--in-flight <n>', 'concurrent enqueues, and the concurrency of the worker', positive, 64)
  .option('--backlog <n>', 'also measure with this many jobs waiting, and after they are done', positive)
  .option('--blocked <n>', 'instead: the cost of a job behind a blocked group of this many', positive)
  .option('--groups <n>', 'instead: the cost of a job among this many groups', positive)
  .option('--steps <n>', 'instead: a step beside a transaction, with this many in each job', positive)
  .option('--sleeping <n>', 'instead: the idle CPU time with this many sleeping jobs', positive)
  .option('--steady <minutes>', 'instead: rate, memory and disk in each minute of a steady load', positive)
  .option('--rate <n>', 'the jobs a second of --steady', positive, 1000)
  .option('--no-save', 'with --bullmq: does not change the documents')
  .parse()
  .opts<Options>();

const printed: string[] = [];

function print(...lines: readonly string[]): void {
  printed.push(...lines);
  console.log(lines.join('\n'));
}

/** A system, and how many jobs it was given and has run. */
interface Contender {
  readonly system: QueueSystem;
  enqueued: number;
  ran: number;
  /** Those that have run with data. */
  booked: number;
}

interface Rate {
  readonly perSecond: number;
  /** CPU time for each job. */
  readonly serversUs: number;
  readonly clientUs: number;
}

const nextPayload = (contender: Contender): Payload => ({ index: contender.enqueued++, text: TEXT });

/** Resolves with the number of jobs. */
type Work = (contender: Contender, jobs: number) => Promise<number>;

const repeat =
  (call: (contender: Contender, at: number) => Promise<unknown>): Work =>
  async (contender, jobs) => {
    let started = 0;
    const loop = async (): Promise<void> => {
      while (started < jobs) await call(contender, started++);
    };
    await Promise.all(Array.from({ length: options.inFlight }, loop));
    return jobs;
  };

const setTwo = (isAtomic: boolean): Work =>
  repeat(({ system }, at) => system.setTwo(`a/${at % KEYS}`, `b/${at % KEYS}`, TEXT, isAtomic));

/** If more jobs are waiting, the worker runs a few of them while it closes. */
async function complete(
  contender: Contender,
  jobs: number,
  setup: Partial<WorkerSetup> = {},
): Promise<number> {
  const before = contender.ran;
  const end = Math.min(before + jobs, contender.enqueued);
  await new Promise<void>((resolve) => {
    const worker = contender.system.work(
      () => {
        contender.ran += 1;
        if (contender.ran === end) resolve(worker.close());
      },
      { concurrency: options.inFlight, ...setup },
    );
  });
  if (setup.withData === true) contender.booked += contender.ran - before;
  return contender.ran - before;
}

type Works = Readonly<Record<string, Work>>;

const JOBS: Works = { enqueue: repeat((one) => one.system.enqueue(nextPayload(one))), complete };
const JOBS_WITH_DATA: Works = {
  'enqueue with data': repeat((one) => one.system.enqueueWithData(nextPayload(one))),
  'complete with data and a counter': (contender, jobs) => complete(contender, jobs, { withData: true }),
};
/** Without prefetch, each job waits for its own commit, so fewer jobs fill a round. */
const SEQUENTIAL_JOBS = Math.ceil(options.jobs / 8);
const ONE_BY_ONE: Works = {
  'complete one by one': (contender) => complete(contender, SEQUENTIAL_JOBS, { concurrency: 1 }),
  [`complete one by one, \`prefetch: ${PREFETCH}\``]: (contender, jobs) =>
    complete(contender, jobs, { concurrency: 1, prefetch: PREFETCH }),
};
const TWO_SETS: Works = { 'two sets in a transaction': setTwo(true), 'two separate sets': setTwo(false) };

/** Throws unless exactly the jobs that have not run are left, and each was counted once. */
async function measure(contender: Contender, work: Work): Promise<Rate> {
  const { cluster, name } = contender.system;
  const [servers, client, startMs] = [clusterUse(cluster).cpuSeconds, process.cpuUsage(), performance.now()];
  const jobs = await work(contender, options.jobs);
  const perSecond = jobs / ((performance.now() - startMs) / 1000);
  const { user, system } = process.cpuUsage(client);
  const serversUs = (1e6 * (clusterUse(cluster).cpuSeconds - servers)) / jobs;
  const [left, expected] = [await contender.system.count(), contender.enqueued - contender.ran];
  if (left !== expected) throw new Error(`${name} has ${left} jobs left instead of ${expected}`);
  const booked = await contender.system.countBooked();
  if (booked !== contender.booked)
    throw new Error(`${name} has counted ${booked} jobs instead of ${contender.booked}`);
  return { perSecond, serversUs, clientUs: (user + system) / jobs };
}

interface Row {
  /** quorumkv's CPU time for each job, on the servers and in the client. */
  readonly cpuUs: number;
}

/** Prints a row for each work. */
async function compare(
  contenders: readonly Contender[],
  works: Works,
  suffix: string,
  signal: AbortSignal,
): Promise<Row[]> {
  const rows = Object.entries(works).map(([name, work]) => ({
    name,
    work,
    rates: contenders.map((): Rate[] => []),
  }));
  for (let round = 0; round < options.rounds; round += 1)
    for (const [at, contender] of contenders.entries())
      for (const { work, rates } of rows) {
        signal.throwIfAborted();
        rates[at]?.push(await measure(contender, work));
      }
  return rows.map(({ name, rates }) => {
    const medians = (field: keyof Rate) => rates.map((all) => medianOf(all.map((rate) => rate[field])));
    const costs = (['serversUs', 'clientUs'] as const).map((field) =>
      medians(field).map(integer).join(' / '),
    );
    const [ours = [], theirs] = rates.map((all) => all.map(({ perSecond }) => perSecond));
    const ratio = ratioText(theirs && ratioOf(ours, theirs));
    print(tableRow([name + suffix, ...medians('perSecond').map(integer), ratio, ...costs]));
    const [[serversUs = 0], [clientUs = 0]] = [medians('serversUs'), medians('clientUs')];
    return { cpuUs: serversUs + clientUs };
  });
}

async function fill(contenders: readonly Contender[], jobs: number, signal: AbortSignal) {
  for (const contender of contenders)
    for (let left = jobs; left > 0; left -= FILL_JOBS) {
      signal.throwIfAborted();
      await contender.system.fill(
        Array.from({ length: Math.min(left, FILL_JOBS) }, () => nextPayload(contender)),
      );
    }
}

async function compareWithBacklog(contenders: readonly Contender[], jobs: number, signal: AbortSignal) {
  await fill(contenders, jobs, signal);
  await compare(contenders, JOBS, `, ${integer(jobs)} waiting`, signal);
  for (const contender of contenders)
    while (contender.ran < contender.enqueued) {
      signal.throwIfAborted();
      await complete(contender, options.jobs);
    }
  await compare(contenders, JOBS, `, ${integer(jobs)} done`, signal);
}

/** The times from the call of `enqueue` to the start of the handler, in ascending order. */
async function measureStarts(contender: Contender): Promise<readonly number[]> {
  let onStart = (): void => undefined;
  const worker = contender.system.work(() => onStart(), { concurrency: options.inFlight });
  const times: number[] = [];
  while (times.length < IDLE_SAMPLES) {
    await delay(IDLE_MS);
    const startMs = performance.now();
    const started = new Promise<number>((resolve) => (onStart = () => resolve(performance.now())));
    await contender.system.enqueue(nextPayload(contender));
    times.push((await started) - startMs);
    contender.ran += 1;
  }
  await worker.close();
  return times.toSorted((a, b) => a - b);
}

async function compareSystems(signal: AbortSignal): Promise<void> {
  const bullmq = options.bullmq === undefined ? undefined : loadBullMQ(options.bullmq);
  const systems = [await startQuorumkv(options.dir, signal)];
  try {
    if (bullmq !== undefined) systems.push(await startBullMQ(bullmq, options.dir, signal));
    const contenders = systems.map((system): Contender => ({ system, enqueued: 0, ran: 0, booked: 0 }));
    // Not counted: sessions are opened, and code is compiled.
    for (const contender of contenders)
      for (const work of Object.values({ ...JOBS, ...JOBS_WITH_DATA, ...TWO_SETS }))
        await measure(contender, work);
    const rates = systems.map(({ name }) => `${name}/s`);
    print(...tableHead(['workload', ...rates, 'ratio', 'server CPU, µs', 'client CPU, µs']));
    const [atomic, separate] = await compare(contenders, TWO_SETS, '', signal);
    await compare(contenders, { ...JOBS, ...JOBS_WITH_DATA }, '', signal);
    await fill(contenders, options.rounds * (SEQUENTIAL_JOBS + options.jobs), signal);
    await compare(contenders, ONE_BY_ONE, '', signal);
    if (options.backlog !== undefined) await compareWithBacklog(contenders, options.backlog, signal);
    const cost = Number(atomic?.cpuUs) / Number(separate?.cpuUs);
    print('', `- A quorumkv transaction takes ${cost.toFixed(2)} times the CPU time of two separate sets.`);
    for (const contender of contenders) {
      const times = await measureStarts(contender);
      const [median, slowest] = [medianOf(times), times.at(-1) ?? 0].map((ms) => ms.toFixed(1));
      print(
        `- An idle ${contender.system.name} worker starts a job after a median of ${median} ms, and ${slowest} ms at most.`,
      );
    }
    if (bullmq !== undefined && options.save)
      publishSection(
        'queues',
        printed,
        originOf('bench -- queues', machine(`the SDK and ${bullmq.versions}`, false)),
      );
  } finally {
    await Promise.all(systems.map((system) => system.stop()));
  }
}

const { backlog = 0, blocked = 0, groups = 0, steps = 0, sleeping = 0, steady = 0, rate } = options;
const COSTS = [
  [blocked, measureBlockedGroup],
  [groups, measureManyGroups],
  [steps, measureSteps],
  [sleeping, measureSleeping],
  [steady, (setup: Setup, minutes: number) => measureSteady(setup, minutes, rate)],
] as const;

await runBenchmark(10 + steady + (backlog + blocked + groups + sleeping) / 20_000, async (signal) => {
  const costs = COSTS.filter(([size]) => size > 0);
  for (const [size, measureCost] of costs)
    await runOnNewCluster((setup) => measureCost(setup, size), options, signal);
  if (costs.length === 0) await compareSystems(signal);
  return 0;
});
