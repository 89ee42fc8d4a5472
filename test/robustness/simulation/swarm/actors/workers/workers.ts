/**
 * Jobs with any options run on workers with any options, in handlers that do anything
 * (`handler.ts`). An operator cancels jobs, and retries dead ones. `pool.ts` checks the runs, and
 * for some queues a model checks each entry of the log.
 */

import { CLAIM_BYTES_MAX, JOB_ID_LENGTH_MAX, JOB_RESULT_BYTES_MAX } from '../../../../../../api/queues.js';
import type { JobOptions } from '../../../../../../client/job-types.js';
import type { Queue } from '../../../../../../client/operations/queues/types.js';

import { invariant } from '../../../../../../raft/invariant.js';
import { ModelChecker } from '../../../jobs/model-checker.js';
import type { Actor, ActorContext } from '../../actor.js';
import { OPTIONS, RANGES, drawOptions } from '../../draws/options.js';
import { drawNear, drawNumber, drawText } from '../../draws/ranges.js';
import { type Load, Pool } from './pool.js';

const PATIENT = { isPatient: true };
const DATE_MS_MAX = 365 * 24 * 3_600_000;
/** A job that is claimed more often is cancelled: its options may never let it end. */
const CLAIMS_MAX = 8;
const PAUSE_MS = 300;
/** After this many pauses with retries, the jobs that wait behind them in a group are cancelled. */
const RETRYING_PAUSES_MAX = 60;
/** Their largest results are more than the priority lane takes at once. */
const BULK_JOBS = 50;

export const workers: Actor = {
  name: 'workers',
  weight: 4,
  cases: [
    'a handler ended its process',
    'a death cost a claim',
    'a run timed out',
    'a function of defer was called',
    'a job followed the last one of its group',
    'retried dead jobs in order',
    'closed a worker at work',
  ],
  async run(context) {
    const { random, swarm } = context;
    if (swarm.plan.has('bulk'))
      return runQueue(context, 'imports', {
        atOnce: BULK_JOBS,
        ...(random.chance(0.7) && { concurrency: BULK_JOBS }),
      });
    // A queue costs less than a seed, and each has options of its own.
    const names = ['mails', 'reports', 'videos', 'hooks'];
    await Promise.all(names.map((name) => runQueue(context, name, { atOnce: random.pick([1, 3, 4, 6]) })));
  },
};

/** The same with many quick jobs, which their workers claim ahead. */
export const prefetch: Actor = {
  name: 'prefetch',
  weight: 1.5,
  cases: ['a job was claimed ahead', 'a death cost a claim'],
  run: (context) =>
    runQueue(context, 'clicks', { atOnce: 12, prefetch: drawNumber(context.random, RANGES.prefetch) }),
};

async function runQueue(context: ActorContext, name: string, load: Load): Promise<void> {
  const pool = new Pool(context, name, load);
  const operator = new Operator(context, pool, load.atOnce);
  await operator.start();
  await Promise.all([operator.produce(), context.repeat(3, () => operator.intervene())]);
  await operator.finish();
  await pool.close();
  for (const [key, count] of context.swarm.ledger.list(`${pool.prefix}commits/`))
    invariant(count === '1', `a step does not commit once: ${key} has committed ${count} times`);
}

/** Many large results cost much CPU time, so only a limit of bytes is worth them. */
function drawResultBytes({ random, swarm }: ActorContext, atOnce: number): number {
  if (atOnce === BULK_JOBS && swarm.plan.has('bytes-limit') && random.chance(0.7))
    return JOB_RESULT_BYTES_MAX;
  const bytes = drawNumber(random, RANGES.resultBytes);
  return atOnce === 1 ? bytes : Math.min(bytes, 2000);
}

function checkOrder(what: string, found: readonly string[], expected: readonly string[]): void {
  const [inLog, asked] = [
    found.filter((id) => expected.includes(id)),
    expected.filter((id) => found.includes(id)),
  ];
  invariant(
    [...new Set(inLog)].join() === asked.join(),
    `jobs lose their order: ${what} of ${asked.join()} has given ${inLog.join()}`,
  );
}

class Operator {
  readonly #context: ActorContext;
  readonly #pool: Pool;
  readonly #queue: Queue;
  /** Most jobs of an application have the same options as others. */
  readonly #kinds: readonly JobOptions[];
  readonly #atOnce: number;
  readonly #valueBytes: number;
  /** After a retry with an unknown outcome, a job may return at any time. */
  #mayRetry = true;

  constructor(context: ActorContext, pool: Pool, atOnce: number) {
    const { random, swarm } = context;
    const isBulk = atOnce === BULK_JOBS;
    this.#context = context;
    this.#pool = pool;
    this.#queue = context.client.namespace(pool.prefix).queue(pool.name);
    this.#atOnce = random.show('atOnce', atOnce);
    this.#valueBytes = random.show(
      'valueBytes',
      atOnce === 1 && random.chance(0.3) ? drawNumber(random, RANGES.valueBytes) : 0,
    );
    this.#kinds = random.show(
      'kinds',
      Array.from({ length: random.pick(isBulk ? [1, 1, 2] : [1, 2, 2, 3, 3]) }, () => this.#drawKind()),
    );
    pool.resultBytes = random.show('resultBytes', drawResultBytes(context, atOnce));
    // The model replays the whole log, and does not know that a claim has a limit of bytes.
    if (!random.chance(0.25) || Math.max(this.#valueBytes, pool.resultBytes) > CLAIM_BYTES_MAX / 100) return;
    const checker = new ModelChecker(`${pool.prefix}queues/${pool.name}/`, () => undefined, pool.prefix);
    swarm.ledger.follow((entry) => checker.apply(entry));
  }

  async start(): Promise<void> {
    const { random } = this.#context;
    const limits = random.show('limits', drawOptions(OPTIONS.QueueLimits, random));
    await this.#persist('configure', () => this.#queue.configure(limits));
    this.#pool.start();
  }

  async produce(): Promise<void> {
    const context = this.#context;
    if (this.#atOnce === BULK_JOBS) await context.sleepUpTo(0.2).then(() => this.#enqueue());
    else await context.repeat(3, () => this.#enqueue());
  }

  async intervene(): Promise<void> {
    const { random } = this.#context;
    const open = this.#pool.ledger.listOpen();
    if (open.length > 0 && random.chance(0.2)) await this.#cancel(random.pick(open).id);
    else if (this.#mayRetry) await this.#retryDead();
    await this.#cancelEndless();
  }

  /** Resolves when each job has ended or is dead. */
  async finish(): Promise<void> {
    const { ledger } = this.#pool;
    await this.#persist('configure', () => this.#queue.configure({ concurrency: null, rate: null }));
    let retryingPauses = 0;
    for (let open = ledger.listOpen(); open.length > 0; open = ledger.listOpen()) {
      const before = new Map(open.map((job) => [job, job.record]));
      const countRetries = () => open.reduce((sum, { claims }) => sum + Math.max(0, claims.length - 1), 0);
      const retries = countRetries();
      const what = open.slice(0, 3).map(({ id, record }) => `${id} (${record.state})`);
      await this.#context.waitFor(what.join(), this.#context.sleep(PAUSE_MS));
      if (countRetries() > retries) retryingPauses += 1;
      // A delay may last for a century.
      const resting = open.filter(
        (job) => job.record === before.get(job) && (job.record.state === 'delayed' || this.#pool.mayBeStuck),
      );
      // So many jobs of one group can't all use up their attempts in the time that is left.
      const claimsMax = this.#atOnce === BULK_JOBS ? CLAIMS_MAX / 2 : CLAIMS_MAX;
      const retried =
        retryingPauses > RETRYING_PAUSES_MAX ? open.filter(({ claims }) => claims.length > 1) : [];
      const groups = new Set(retried.flatMap(({ record }) => record.group ?? []));
      const behind = open.filter(({ record }) => record.state === 'waiting' && groups.has(record.group!));
      const givenUp = [...new Set([...resting, ...behind])];
      await Promise.all([...givenUp.map(({ id }) => this.#cancel(id)), this.#cancelEndless(claimsMax)]);
    }
  }

  #drawKind(): JobOptions {
    const { random, swarm } = this.#context;
    const kind = drawOptions(OPTIONS.JobOptions, random);
    if (!random.chance(0.4)) return kind;
    const runTimeoutMs = Math.max(1, Math.round(drawNear(random, [this.#pool.ttlMs], swarm.plan.activeMs)));
    return { ...kind, runTimeoutMs };
  }

  async #enqueue(): Promise<void> {
    const context = this.#context;
    const { random } = context;
    const enqueue = async (): Promise<string[]> => {
      const { delayMs, ...kind } = random.pick(this.#kinds);
      const isDate = typeof delayMs === 'number' && delayMs < DATE_MS_MAX && random.chance(0.3);
      const name = context.nextValue();
      const options = {
        ...kind,
        ...(isDate ? { runAt: Date.now() + delayMs } : { delayMs }),
        ...(random.chance(0.3) && { id: drawText(random, name, JOB_ID_LENGTH_MAX) }),
      };
      const { value } = await context.call('enqueue', (limits) =>
        this.#queue.enqueue(name.padEnd(this.#valueBytes), { ...options, ...limits }),
      );
      return value === undefined ? [] : [value.id];
    };
    const ids = (await Promise.all(Array.from({ length: this.#atOnce }, enqueue))).flat();
    checkOrder('enqueue', [...this.#pool.ledger.jobs.keys()], ids);
  }

  async #retryDead(): Promise<void> {
    const context = this.#context;
    const { ledger } = this.#pool;
    const [dead, since] = [ledger.list('dead').map(({ id }) => id), ledger.retried.length];
    if (dead.length === 0) return;
    const isAll = context.random.chance(0.5);
    const ids = context.random.shuffled(dead);
    const results = await (isAll
      ? Promise.all([context.call('retryDead', () => this.#queue.retryDead(), PATIENT)])
      : Promise.all(ids.map((id) => context.call('retry', () => this.#queue.retry(id), PATIENT))));
    this.#mayRetry = results.every(({ outcome }) => outcome === 'applied');
    if (!this.#mayRetry) return;
    const retried = ledger.retried.slice(since);
    const dateOf = (id: string): number => ledger.jobs.get(id)?.record.enqueuedAt ?? 0;
    checkOrder('retry', retried, isAll ? retried.toSorted((a, b) => dateOf(a) - dateOf(b)) : ids);
    if (ledger.retried.length > since + 1) context.reached('retried dead jobs in order');
  }

  async #cancelEndless(claimsMax = CLAIMS_MAX): Promise<void> {
    const open = this.#pool.ledger.listOpen();
    await Promise.all(
      open.filter(({ claims }) => claims.length > claimsMax).map(({ id }) => this.#cancel(id)),
    );
  }

  async #cancel(id: string): Promise<void> {
    await this.#context.call('cancel', (limits) => this.#queue.cancel(id, limits));
  }

  async #persist(what: string, send: () => Promise<unknown>): Promise<void> {
    while ('error' in (await this.#context.call(what, send, PATIENT))) await this.#context.sleep(PAUSE_MS);
  }
}
