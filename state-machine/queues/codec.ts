/** The binary encoding of the commands on queues, and of their results. */

import { RUN_OPTIONS, RUN_OPTION_NAMES, mapRunOptions } from '../../api/job-options.js';
import {
  JOBS_MAX,
  JOB_STATES,
  RESET_STEPS_MAX,
  STEP_KINDS,
  STEP_MARKS,
  WAKE_ON_MAX,
} from '../../api/queues.js';
import type { EnqueuedJob, RunOptions, Dedupe } from '../../api/types/queues.js';
import {
  SAFE_INTEGER,
  BOOLEAN,
  BOUND,
  INTEGER,
  KEY,
  PRESENT,
  TTL_MS,
  UINT16,
  VALUE,
  concat,
  list,
  oneOf,
  rest,
  struct,
  variants,
  type Field,
} from '../kv/codec/fields.js';
import { FLAG_SESSION, SESSION } from '../kv/commands/bodies.js';
import { invariant } from '../kv/invariant.js';
import { FIRST_FORMAT } from '../kv/state-format.js';
import type {
  CallOp,
  ClaimRef,
  ClaimCommand,
  ClaimResult,
  Completion,
  EnqueueCommand,
  EnqueueResult,
  JobAction,
  JobInput,
  SendOp,
  SettleCommand,
  SettleResult,
  StepOp,
} from './command.js';

const RUN_FIELDS = mapRunOptions({
  label: () => KEY,
  priority: () => SAFE_INTEGER,
  timeout: () => INTEGER,
  ttl: () => INTEGER,
  delay: () => INTEGER,
});

/** Gives the next options of the table, from the one at `from` on, these flags of a `struct`. */
function flagOptions(from: number, flags: readonly number[]): object {
  const names = RUN_OPTION_NAMES.slice(from, from + flags.length);
  return Object.fromEntries(names.map((name, at) => [name, [flags[at], RUN_FIELDS[name]]]));
}

/** The two bytes of flags have room for so many. Beyond that, a job needs a further byte. */
const RUN_OPTIONS_MAX = 7;
invariant(RUN_OPTION_NAMES.length <= RUN_OPTIONS_MAX, "a job's flags have no room for all options");

type NewerOptions = Pick<JobInput, 'replace' | 'traceparent' | 'dedupe'>;

export const JOB_INPUT: Field<JobInput> = concat(
  struct<NewerOptions>({
    ...flagOptions(0, [1, 2, 4, 8]),
    replace: [16, PRESENT],
    traceparent: [32, KEY],
    ...flagOptions(4, [64]),
    dedupe: [128, struct<Dedupe>({ key: KEY, keepLast: [1, PRESENT] })],
  }),
  struct<Omit<JobInput, keyof NewerOptions | keyof RunOptions>>({
    id: [1, KEY],
    schedule: [2, KEY],
    dueAt: [4, INTEGER],
    runAt: [8, INTEGER],
    ...flagOptions(5, [16, 32]),
    rank: [64, INTEGER],
    lifo: [128, PRESENT],
    delayMs: INTEGER,
    maxAttempts: INTEGER,
    backoffMs: INTEGER,
    backoffMaxMs: INTEGER,
    keepIdMs: INTEGER,
    value: VALUE,
  }),
);

/** The state format that the given options of a job or a schedule need. */
export function formatOfRunOptions(options: RunOptions): number {
  const given = RUN_OPTION_NAMES.filter((name) => options[name] !== undefined);
  return Math.max(FIRST_FORMAT.base, ...given.map((name) => FIRST_FORMAT[RUN_OPTIONS[name].feature]));
}

const CLAIMED = { id: KEY, claim: INTEGER };

export const JOB_ID = struct<{ readonly id: string }>({ id: KEY });
export const COMPLETION = struct<Completion>({ ...CLAIMED, result: [1, VALUE] });
export const MESSAGE = struct<Omit<SendOp, 'op' | 'key'>>({ id: KEY, name: KEY, value: [1, VALUE] });
export const NEW_STEP = struct<Omit<StepOp, 'op' | 'key'>>({
  ...CLAIMED,
  name: KEY,
  kind: [1, oneOf(STEP_KINDS)],
  durationMs: [2, INTEGER],
  pending: [4, PRESENT],
  waitMs: [8, INTEGER],
  until: [16, INTEGER],
  value: [32, VALUE],
  mark: [64, oneOf(STEP_MARKS)],
  holdMs: [128, INTEGER],
});

export const NEW_CALL = struct<Omit<CallOp, 'op' | 'key'>>({
  ...CLAIMED,
  name: KEY,
  holdMs: [1, INTEGER],
  child: concat(struct<{ readonly key: string }>({ key: KEY }), JOB_INPUT),
});

/** `complete` and `retry` have no byte for flags, so each has a second variant for its option. */
type StoredAction =
  | JobAction
  | (Completion & { readonly action: 'return' })
  | { readonly action: 'reset'; readonly id: string; readonly resetSteps?: readonly string[] };

const STORED_ACTION = variants<StoredAction, 'action'>('action', {
  complete: struct<ClaimRef>(CLAIMED),
  extend: struct({ ...CLAIMED, ttlMs: TTL_MS }),
  fail: struct({
    ...CLAIMED,
    error: [1, BOUND],
    delayMs: [2, INTEGER],
    isFinal: [4, PRESENT],
    stack: [8, BOUND],
    resetSteps: [16, list(KEY, RESET_STEPS_MAX)],
  }),
  release: struct(CLAIMED),
  retry: JOB_ID,
  remove: JOB_ID,
  return: COMPLETION,
  progress: struct({ ...CLAIMED, progress: BOUND }),
  snooze: struct({
    ...CLAIMED,
    delayMs: [1, INTEGER],
    runAt: [2, INTEGER],
    wakeOn: [4, list(KEY, WAKE_ON_MAX)],
  }),
  cancel: JOB_ID,
  'await-room': struct(CLAIMED),
  suspend: struct({
    ...CLAIMED,
    messages: INTEGER,
    timer: KEY,
    wakeOn: [1, list(KEY, WAKE_ON_MAX)],
    recheck: [2, PRESENT],
    children: [4, INTEGER],
  }),
  wake: struct({ ...CLAIMED, holdMs: INTEGER }),
  reset: struct({ id: KEY, resetSteps: [1, list(KEY, RESET_STEPS_MAX)] }),
});

function toStoredAction(job: JobAction): StoredAction {
  if (job.action === 'complete' && job.result !== undefined) return { ...job, action: 'return' };
  return job.action === 'retry' && job.resetSteps !== undefined ? { ...job, action: 'reset' } : job;
}

const JOB_ACTION: Field<JobAction> = {
  write: (job, out) => STORED_ACTION.write(toStoredAction(job), out),
  read(cursor) {
    const job = STORED_ACTION.read(cursor);
    if (job.action === 'reset') return { ...job, action: 'retry' };
    return job.action === 'return' ? { ...job, action: 'complete' } : job;
  },
};

function isNewerAction(job: JobAction): boolean {
  if (job.action === 'complete') return job.result !== undefined;
  if (job.action === 'fail') return (job.stack ?? job.resetSteps) !== undefined;
  return ['progress', 'snooze', 'cancel', 'await-room'].includes(job.action);
}

export function formatOfSettle({ jobs, isFull }: SettleCommand): number {
  if (jobs.some((job) => job.action === 'retry' && job.resetSteps !== undefined))
    return FIRST_FORMAT.retrySteps;
  if (jobs.some(({ action }) => action === 'suspend' || action === 'wake')) return FIRST_FORMAT.stepJournal;
  return isFull === true || jobs.some(isNewerAction) ? FIRST_FORMAT.jobRecords : FIRST_FORMAT.queues;
}

export function formatOfClaim({ worker, busy, passSuspects }: ClaimCommand): number {
  if (passSuspects === true) return FIRST_FORMAT.stepJournal;
  return worker !== undefined || busy === true ? FIRST_FORMAT.jobRecords : FIRST_FORMAT.queues;
}

const HEAD = { session: [FLAG_SESSION, SESSION], key: KEY } as const;

export const ENQUEUE: Field<Omit<EnqueueCommand, 'op'>> = struct({
  ...HEAD,
  jobs: rest(JOB_INPUT, JOBS_MAX),
});
export const CLAIM: Field<Omit<ClaimCommand, 'op'>> = struct({
  ...HEAD,
  limit: UINT16,
  ttlMs: TTL_MS,
  worker: [1, KEY],
  busy: [2, PRESENT],
  passSuspects: [8, PRESENT],
});
export const SETTLE: Field<Omit<SettleCommand, 'op'>> = struct({
  ...HEAD,
  isFull: [1, PRESENT],
  jobs: rest(JOB_ACTION, JOBS_MAX),
});

const ENQUEUE_OUTCOME = oneOf(['added', 'duplicate', 'replaced']);

export const ENQUEUED_JOB: Field<EnqueuedJob> = {
  write({ id, duplicate, replaced }, out) {
    KEY.write(id, out);
    ENQUEUE_OUTCOME.write(replaced === true ? 'replaced' : duplicate ? 'duplicate' : 'added', out);
  },
  read(cursor) {
    const [id, outcome] = [KEY.read(cursor), ENQUEUE_OUTCOME.read(cursor)];
    return { id, duplicate: outcome === 'duplicate', ...(outcome === 'replaced' && { replaced: true }) };
  },
};

export const ENQUEUE_RESULT: Field<Omit<EnqueueResult, 'status'>> = struct({
  revision: INTEGER,
  jobs: rest(ENQUEUED_JOB),
});

export const CLAIM_RESULT: Field<Omit<ClaimResult, 'status'>> = struct({
  revision: INTEGER,
  more: BOOLEAN,
  jobs: rest(struct({ record: VALUE, value: VALUE })),
});

export const SETTLE_RESULT: Field<Omit<SettleResult, 'status'>> = struct({
  revision: INTEGER,
  jobs: rest(
    struct({
      id: KEY,
      state: oneOf([...JOB_STATES, 'completed', 'removed', 'lost', 'missing', 'cancelled']),
    }),
  ),
});
