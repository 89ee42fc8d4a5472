/** A handler that does whatever applications do, right or wrong, as the script of its job says. */

import { JOB_PROGRESS_LENGTH_MAX } from '../../../../../../api/queues.js';
import type { Random } from '../../../../../../apps/testing/random.js';
import type { KVClient } from '../../../../../../client/client.js';
import { UnrecoverableError } from '../../../../../../client/operations/queues/unrecoverable-error.js';
import type { Job } from '../../../../../../client/operations/queues/worker/types.js';
import { ignoreKVError } from '../../../../../../client/operations/renewer.js';
import { OPTIONS, drawOptions } from '../../draws/options.js';
import { drawText } from '../../draws/ranges.js';

/** One call of the handler, and what it can do beyond its job. */
export interface Run {
  readonly job: Job<string, string, string>;
  /** Of its own process. */
  readonly kv: KVClient;
  readonly random: Random;
  /** Only then does it waste time, fail, hang or end its process. */
  isTroubled(): boolean;
  /** Takes a time near one of the limits of its job, or hangs beyond its `runTimeoutMs`. */
  work(): Promise<void>;
  /** Like `job.defer`, but notes that the function must be called. */
  defer(cleanup: () => unknown): void;
  /** May end the process. Then it returns true. */
  exit(): boolean;
  /** Called when an error of the SDK reaches the `catch` around a step or a wait. */
  undo(error: unknown): void;
}

export class PlannedError extends Error {}

export const never = (): Promise<never> => new Promise(() => undefined);
const ignore = (): void => undefined;

function step(run: Run, name: string): Promise<unknown> {
  const options = run.random.chance(0.2) ? drawOptions(OPTIONS.StepOptions, run.random) : {};
  return run.job.step(
    name,
    async ({ atomic }) => {
      await run.work();
      atomic.increment(`commits/${run.job.id}/${name}`);
    },
    options,
  );
}

/** Awaits a step or a wait as a handler does that undoes its earlier steps after an error. */
async function guard(run: Run, call: Promise<unknown>): Promise<void> {
  try {
    await call;
  } catch (error) {
    run.undo(error);
    throw error;
  }
}

const ACTS = {
  work: (run) => run.work(),
  progress: ({ job, random }) => job.progress(drawText(random, '', JOB_PROGRESS_LENGTH_MAX - 2)),
  'forgotten-progress': ({ job }) => void job.progress(100),
  'forgotten-write': ({ job, kv }) => void ignoreKVError(kv.set('last', job.id)),
  step: (run) => guard(run, step(run, 'step')),
  'forgotten-step': (run) => void step(run, 'forgotten'),
  sleep: (run) => guard(run, run.job.sleep('sleep', run.random.pick([0, 1, 50]))),
  defer: (run) => run.defer(ignore),
  async lock(run) {
    const lock = await run.kv.lock(`locks/${run.job.id}`, { waitMs: 500 });
    run.defer(() => lock[Symbol.asyncDispose]());
  },
  // The worker treats a handler differently once it has taken the signal.
  signal: ({ job }) => job.signal.addEventListener('abort', ignore),
} satisfies Record<string, (run: Run) => Promise<void> | void>;

type ActName = keyof typeof ACTS;

/** The share of the queues whose handlers have each act, in the usual order of a handler. */
const ACT_SHARES: Readonly<Record<ActName, number>> = {
  lock: 0.2,
  defer: 0.4,
  signal: 0.3,
  progress: 0.3,
  work: 0.3,
  'forgotten-step': 0.15,
  step: 0.6,
  sleep: 0.2,
  'forgotten-write': 0.2,
  'forgotten-progress': 0.6,
};

const commit = ({ job }: Run, result: string) =>
  job.atomic({ result }).increment(`commits/${job.id}/end`).commit();

/** Each gives what the handler returns. */
const ENDS = {
  return: (_run, result) => result,
  commit,
  'forgotten-commit'(run, result) {
    commit(run, result).catch(ignore);
    return result;
  },
  snooze: (run, result) => (run.isTroubled() ? run.job.snooze(run.random.pick([0, 50])) : result),
  throw(run, result) {
    if (run.isTroubled()) throw new PlannedError('the service is down');
    return result;
  },
  die(run, result) {
    if (run.isTroubled()) throw new UnrecoverableError('the order is invalid');
    return result;
  },
} satisfies Record<string, (run: Run, result: string) => unknown>;

type EndName = keyof typeof ENDS;

/** What the handlers of one queue may do. Each queue leaves much out. */
export interface Repertoire {
  readonly acts: readonly ActName[];
  readonly ends: readonly EndName[];
}

/** What every run of one job does. */
export interface Script {
  readonly acts: readonly ActName[];
  readonly end: EndName;
}

export function drawRepertoire(random: Random): Repertoire {
  return {
    acts: (Object.keys(ACT_SHARES) as ActName[]).filter((name) => random.chance(ACT_SHARES[name])),
    ends: (Object.keys(ENDS) as EndName[]).filter((name) => name === 'return' || random.chance(0.25)),
  };
}

export function drawScript(random: Random, { acts, ends }: Repertoire): Script {
  const some = acts.filter(() => random.chance(0.7));
  return { acts: random.chance(0.5) ? some : random.shuffled(some), end: random.pick(ends) };
}

/** The process may end at the start, or after any act. */
export async function playActs(run: Run, { acts }: Script): Promise<void> {
  const exitAt = run.random.pick([0, run.random.integer(0, acts.length)]);
  for (const [at, act] of [...acts, undefined].entries()) {
    if (at === exitAt && run.exit()) await never();
    if (act !== undefined) await ACTS[act](run);
  }
}

export function playEnd(run: Run, { end }: Script, result: string): unknown {
  return ENDS[end](run, result);
}
