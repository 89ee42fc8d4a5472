/** Mutants of queues, schedules and steps. */

import type { Mutant } from './mutants.js';

const MUTANTS: readonly Mutant[] = [
  {
    name: 'any-claim-holds',
    file: 'kv/queues/queue.js',
    breaks: 'only the latest claim of a job holds',
    original: 'job.claim === claim',
    replacement: 'true',
  },
  {
    name: 'lost-job-completed',
    file: 'kv/operations/jobs.js',
    breaks: 'a transaction fails if it completes a job that was lost',
    original: 'yield* view.holdsClaim(op)',
    replacement: 'true',
  },
  {
    name: 'completed-job-stays-active',
    file: 'kv/operations/jobs.js',
    breaks: 'a transaction ends the job that it completes',
    original: 'yield* jobs.complete(op);',
    replacement: ';',
  },
  {
    name: 'ended-claim-drops-job',
    file: 'kv/queues/expiry.js',
    breaks: 'a job returns when its claim ends',
    original: 'queue.fail(job, { error: CLAIM_ENDED }, true);',
    replacement: 'queue.keepOnlyId(job, 0);',
  },
  {
    name: 'id-free-after-completion',
    file: 'kv/queues/queue.js',
    breaks: 'the id of a completed job stays taken',
    original: 'ttlMs > 0',
    replacement: 'false',
  },
  {
    name: 'schedule-stays-due',
    file: 'server/service/queues/schedules.js',
    breaks: 'the transaction that adds a job moves its schedule on',
    original: '...step, lastAt: dueAt',
    replacement: 'lastAt: dueAt',
  },
  {
    name: 'empty-head-hides-rows',
    file: 'persistence/state/cache/empty-heads.js',
    breaks: 'a write into the empty head of a range shortens it',
    original: 'heads.shorten(key);',
    replacement: ';',
  },
  {
    name: 'older-claim-holds',
    file: 'kv/older-formats/queues/queue.js',
    breaks: 'before the upgrade, too, only the latest claim holds',
    original: 'job?.claim === claim',
    replacement: 'true',
  },
  {
    name: 'conversion-loses-deadline',
    file: 'kv/older-formats/queues/conversion.js',
    breaks: 'converted jobs keep their deadlines',
    original: '{ ttlMs, expiresAt }',
    replacement: '{}',
  },
];

const MODEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'concurrency-ignored',
    file: 'kv/queues/summary.js',
    breaks: 'active jobs count against the concurrency',
    original: 'concurrency - counts.active',
    replacement: 'concurrency',
  },
  {
    name: 'rate-counts-claims',
    file: 'kv/queues/claim.js',
    breaks: 'each job of a claim counts against the rate',
    original: 'set.logTimeMs, jobs.length)',
    replacement: 'set.logTimeMs, Math.min(1, jobs.length))',
  },
  {
    name: 'running-job-deduped',
    file: 'kv/queues/enqueue.js',
    breaks: 'a change during a run gives one more run',
    original: '!isUnderWay(latest)',
    replacement: 'true',
  },
  {
    name: 'ends-of-an-entry-lost',
    file: 'kv/queues/ends.js',
    breaks: 'every end of a job is announced',
    original: 'set.queues.ends.get(key) ?? []',
    replacement: '[]',
  },
  {
    name: 'pause-ignored',
    file: 'kv/queues/summary.js',
    breaks: 'a paused queue hands out no job',
    original: 'paused === true',
    replacement: 'false',
  },
  {
    name: 'lowest-priority-first',
    file: 'kv/queues/claim.js',
    breaks: 'higher priorities are claimed first',
    original: 'of ready)',
    replacement: 'of ready.toReversed())',
  },
  {
    name: 'backoff-frees-group',
    file: 'kv/queues/job-indexes.js',
    breaks: 'a job holds up its group through its retries',
    original: '? job.sequence !== undefined :',
    replacement: '? false :',
  },
  {
    name: 'dead-job-holds-group',
    file: 'kv/queues/job-indexes.js',
    breaks: 'a dead job holds up no other',
    original: "state !== 'dead'",
    replacement: 'true',
  },
  {
    name: 'group-forgotten',
    file: 'kv/queues/job-indexes.js',
    breaks: 'the next job of a group becomes ready',
    original: 'head === undefined && size > 0',
    replacement: 'false',
  },
  {
    name: 'cancel-spares-active-job',
    file: 'kv/queues/queue.js',
    breaks: 'a cancel forbids the commit of a running job',
    original: "yield* this.#end(job, 'cancelled');",
    replacement: "if (job.state !== 'active') yield* this.#end(job, 'cancelled');",
  },
  {
    name: 'started-job-replaced',
    file: 'kv/queues/enqueue.js',
    breaks: 'a job between its steps is not replaced',
    original: 'job.startedAt !== undefined',
    replacement: 'false',
  },
  {
    name: 'cancel-frees-group',
    file: 'kv/queues/job-indexes.js',
    breaks: 'a cancelled job keeps its place until its handler has stopped',
    original: 'isHold(job)',
    replacement: 'false',
  },
  {
    name: 'suspect-in-company',
    file: 'kv/queues/claim.js',
    breaks: 'a suspect is claimed alone',
    original: 'job.suspect === true',
    replacement: 'false',
  },
  {
    name: 'run-timeout-ignored',
    file: 'kv/queues/settle.js',
    breaks: 'no claim is extended beyond the run timeout',
    original: 'ranMs < runTimeoutMs',
    replacement: 'true',
  },
  {
    name: 'snooze-uses-attempt',
    file: 'kv/queues/settle.js',
    breaks: 'a snooze uses no attempt',
    original: 'job.attempt - 1),',
    replacement: 'job.attempt),',
  },
  {
    name: 'early-message-missed',
    file: 'kv/queues/settle.js',
    breaks: 'a job does not wait for a message that it has',
    original: 'const name of wakeOn',
    replacement: 'const name of []',
  },
  {
    name: 'lost-job-stores-step',
    file: 'kv/queues/steps.js',
    breaks: 'a worker that has lost its job stores no step',
    original: "return 'job-lost';",
    replacement: 'return undefined;',
  },
  {
    name: 'step-finished-twice',
    file: 'kv/queues/steps.js',
    breaks: 'a finished step is not stored again',
    original: 'before?.finishedAt !== undefined',
    replacement: 'false',
  },
];

const STEP_MUTANTS: readonly Mutant[] = [
  {
    name: 'steps-not-loaded',
    file: 'client/operations/queues/worker/job-run.js',
    breaks: 'a later run gets the stored results of steps',
    original: '(claim.job.steps ?? 0) > 0',
    replacement: 'false',
  },
  {
    name: 'message-wakes-nobody',
    file: 'kv/queues/steps.js',
    breaks: 'a message wakes the job that waits for it',
    original: 'wakes ? queue',
    replacement: 'false ? queue',
  },
  {
    name: 'steps-outlive-job',
    file: 'kv/queues/queue.js',
    breaks: 'steps are deleted with their job',
    original: 'stepKeys(queue.key, job)',
    replacement: '[]',
  },
];

export const QUEUE_MUTANTS = [
  ...MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'queues' })),
  ...MODEL_MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'jobs' })),
  ...STEP_MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'orders' })),
];
