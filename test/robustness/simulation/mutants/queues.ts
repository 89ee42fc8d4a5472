/** Mutants of queues, schedules and steps. */

import type { Mutant } from './mutants.js';

const MUTANTS: readonly Mutant[] = [
  {
    name: 'any-claim-holds',
    breaks: 'only the latest claim of a job holds',
    original: 'job.claim === claim',
    replacement: 'true',
  },
  {
    name: 'lost-job-completed',
    breaks: 'a transaction fails if it completes a job that was lost',
    original: "job === undefined ? { status: 'job-lost', id: op.id } : undefined",
    replacement: 'undefined',
  },
  {
    name: 'completed-job-stays-active',
    breaks: 'a transaction ends the job that it completes',
    original: 'yield* jobs.complete(op);',
    replacement: ';',
  },
  {
    name: 'ended-claim-drops-job',
    breaks: 'a job returns when its claim ends',
    original: 'queue.fail(job, { error: CLAIM_ENDED }, true);',
    replacement: 'queue.keepOnlyId(job, 0);',
  },
  {
    name: 'id-free-after-completion',
    breaks: 'the id of a completed job stays taken',
    original: 'this.save(shortenJob(job), this.#keepFor(ttlMs))',
    replacement: "this.remove(this.keyIn('records', job.id))",
  },
  {
    name: 'schedule-stays-due',
    breaks: 'the transaction that adds a job moves its schedule on',
    original: '...step, lastAt: dueAt, served: addServed(served, times, dueAt)',
    replacement: 'served',
  },
  {
    name: 'empty-head-hides-rows',
    breaks: 'a write into the empty head of a range shortens it',
    original: 'heads.shorten(put[0])',
    replacement: 'put',
  },
  {
    name: 'older-claim-holds',
    breaks: 'before the upgrade, too, only the latest claim holds',
    original: 'job?.claim === claim',
    replacement: 'true',
  },
  {
    name: 'conversion-loses-deadline',
    breaks: 'converted jobs keep their deadlines',
    original: 'encodeStoredJob(record), { ttlMs, expiresAt }',
    replacement: 'encodeStoredJob(record), {}',
  },
];

const MODEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'concurrency-ignored',
    breaks: 'active jobs count against the concurrency',
    original: 'concurrency - counts.active',
    replacement: 'concurrency',
  },
  {
    name: 'rate-counts-claims',
    breaks: 'each job of a claim counts against the rate',
    original: 'workingSet.logTimeMs, jobs.length)',
    replacement: 'workingSet.logTimeMs, Math.min(1, jobs.length))',
  },
  {
    name: 'running-job-deduped',
    breaks: 'a change during a run gives one more run',
    original: '!isUnderWay(latest)',
    replacement: 'true',
  },
  {
    name: 'ends-of-an-entry-lost',
    breaks: 'every end of a job is announced',
    original: 'batchOf(workingSet).ends.get(key) ?? []',
    replacement: '[]',
  },
  {
    name: 'lifo-goes-last',
    breaks: 'a job with lifo goes first',
    original: '= -(yield*',
    replacement: '= (yield*',
  },
  {
    name: 'dead-job-expires-early',
    breaks: 'a dead job stays for keepDeadMs',
    original: 'this.#keepFor(keepDeadMs)',
    replacement: 'this.#keepFor(keepDeadMs && 1)',
  },
  {
    name: 'replacement-dropped',
    breaks: 'the replacement of a running job runs afterwards',
    original: 'bytes && decodeReplacement(job.id, bytes)',
    replacement: 'undefined',
  },
  {
    name: 'result-holds-id',
    breaks: 'a kept result holds no id',
    original: 'keepResultMs > 0 ?',
    replacement: 'false ?',
  },
  {
    name: 'drain-spares-delayed',
    breaks: 'a drain may take the delayed jobs',
    original: 'delayed === true',
    replacement: 'false',
  },
  {
    name: 'child-called-twice',
    breaks: 'a call enqueues its child once',
    original: 'if (!hasFailed || ',
    replacement: 'if (false || ',
  },
  {
    name: 'child-end-unreported',
    breaks: 'a parent learns of every end of a child',
    original: 'batchOf(workingSet).childEnds.push({ ...link',
    replacement: "if (end !== 'removed') batchOf(workingSet).childEnds.push({ ...link",
  },
  {
    name: 'report-wakes-nobody',
    breaks: 'the end of a child wakes its parent',
    original: 'job.wakeOn.includes(name)',
    replacement: 'false',
  },
  {
    name: 'orphan-runs-on',
    breaks: 'children end with their parent',
    original: '.cancel(job.id)',
    replacement: '.findJob(job.id)',
  },
  {
    name: 'retry-keeps-failed-call',
    breaks: 'a retry repeats the calls that have failed',
    original: 'voidBefore: job.journal?.records ?? 0',
    replacement: 'voidBefore: 0',
  },
  {
    name: 'pause-ignored',
    breaks: 'a paused queue hands out no job',
    original: 'const count = paused === true',
    replacement: 'const count = false',
  },
  {
    name: 'lowest-priority-first',
    breaks: 'higher priorities are claimed first',
    original: 'of summary.ready)',
    replacement: 'of summary.ready.toReversed())',
  },
  {
    name: 'backoff-frees-group',
    breaks: 'a job holds up its group through its retries',
    original: '? job.sequence !== undefined :',
    replacement: '? false :',
  },
  {
    name: 'dead-job-holds-group',
    breaks: 'a dead job holds up no other',
    original: "job.sequence !== undefined : state !== 'dead'",
    replacement: 'job.sequence !== undefined : true',
  },
  {
    name: 'group-forgotten',
    breaks: 'the next job of a group becomes ready',
    original: 'head === undefined && size > 0',
    replacement: 'false',
  },
  {
    name: 'cancel-spares-active-job',
    breaks: 'a cancel forbids the commit of a running job',
    original: "yield* this.#end({ ...job, hasReplacement: undefined }, 'cancelled');",
    replacement:
      "if (job.state !== 'active') yield* this.#end({ ...job, hasReplacement: undefined }, 'cancelled');",
  },
  {
    name: 'started-job-replaced',
    breaks: 'a job between its steps is not replaced',
    original: 'isQueued && startedAt !== undefined && steps',
    replacement: 'false && steps',
  },
  {
    name: 'cancel-frees-group',
    breaks: 'a cancelled job keeps its place until its handler has stopped',
    original: "isHold(job) ? 'active'",
    replacement: "false ? 'active'",
  },
  {
    name: 'suspect-in-company',
    breaks: 'a suspect is claimed alone',
    original: 'job.suspect === true',
    replacement: 'false',
  },
  {
    name: 'run-timeout-ignored',
    breaks: 'no claim is extended beyond the run timeout',
    original: 'ranMs < runTimeoutMs',
    replacement: 'true',
  },
  {
    name: 'snooze-uses-attempt',
    breaks: 'a snooze uses no attempt',
    original: 'job.attempt - 1),\n        suspect: undefined',
    replacement: 'job.attempt),\n        suspect: undefined',
  },
  {
    name: 'early-message-missed',
    breaks: 'a job does not wait for a message that it has',
    original: 'const name of wakeOn',
    replacement: 'const name of []',
  },
  {
    name: 'lost-job-stores-step',
    breaks: 'a worker that has lost its job stores no step',
    original: "return 'job-lost';",
    replacement: 'return undefined;',
  },
  {
    name: 'step-finished-twice',
    breaks: 'a finished step is not stored again',
    original: 'before?.finishedAt !== undefined',
    replacement: 'false',
  },
];

const STEP_MUTANTS: readonly Mutant[] = [
  {
    name: 'steps-not-loaded',
    breaks: 'a later run gets the stored results of steps',
    original: '(claim.job.steps ?? 0) > 0',
    replacement: 'false',
  },
  {
    name: 'message-wakes-nobody',
    breaks: 'a message wakes the job that waits for it',
    original: 'wakes ? queue',
    replacement: 'false ? queue',
  },
  {
    name: 'steps-outlive-job',
    breaks: 'steps are deleted with their job',
    original: 'const keys = yield* findFirstStepKeys(queue, job)',
    replacement: 'const keys = []',
  },
];

export const QUEUE_MUTANTS = [
  ...MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'queues' })),
  ...MODEL_MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'jobs' })),
  ...STEP_MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'swarm', features: ['orders'] })),
];
