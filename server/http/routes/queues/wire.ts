/** Converts the records and results of `state-machine/queues/` to JSON. */

import { JOB_PRIORITY_MAX } from '../../../../api/queues.js';
import { RUN_OPTION_NAMES } from '../../../../api/job-options.js';
import type { ClaimResponse, JobDetails, Schedule, StepInfo } from '../../../../api/types.js';
import { asBuffer } from '../../../../state-machine/kv/codec/cursor.js';
import { invariant } from '../../../../state-machine/kv/invariant.js';
import type { ClaimResult, JobOpResult } from '../../../../state-machine/queues/command.js';
import { decodeJob, type JobRecord, type ScheduleRecord } from '../../../../state-machine/queues/records.js';
import type { FoundJob, FoundStep, JobWithFailures } from '../../../../store/queries.js';
import { wireValue } from '../../answer.js';

type Defined<T> = { [Name in keyof T]: Exclude<T[Name], undefined> };

/** Those of the fields that have a value. */
function pick<T, Name extends keyof T>(record: T, names: readonly Name[]): Defined<Pick<T, Name>> {
  const picked: Partial<T> = {};
  for (const name of names) if (record[name] !== undefined) picked[name] = record[name];
  return picked as Defined<Pick<T, Name>>;
}

const JOB_FACTS = [
  ...(['id', 'attempt', 'maxAttempts', 'enqueuedAt', 'error', 'failedAt', 'schedule', 'dueAt'] as const),
  ...RUN_OPTION_NAMES,
  ...([
    'traceparent',
    'startedAt',
    'worker',
    'progress',
    'steps',
    'wasLost',
    'suspect',
    'needsRoom',
  ] as const),
] satisfies (keyof JobRecord)[];

function wireDerived({ parent, calls, rank }: JobRecord) {
  return {
    ...(rank !== undefined && { priority: -JOB_PRIORITY_MAX - rank }),
    ...(parent && { parent: pick(parent, ['key', 'id', 'name']) }),
    ...(calls && { children: calls.count }),
  };
}

export function wireClaim({ revision, jobs, more }: ClaimResult): ClaimResponse {
  return {
    revision: String(revision),
    jobs: jobs.map(({ record, value }) => {
      const job = decodeJob(record);
      invariant(job !== undefined, 'a claim returned something that is not a job');
      return {
        claim: String(revision),
        ...pick(job, JOB_FACTS),
        ...wireDerived(job),
        // Workers send a result only if this is set, also those that know nothing of parents.
        ...(job.parent && { keepResultMs: Math.max(1, job.keepResultMs ?? 0) }),
        ...(job.journal && pick(job.journal, ['outcomes'])),
        ...(job.suspension && pick(job.suspension, ['holdMs'])),
        ...wireValue(value),
      };
    }),
    more,
  };
}

function wireTimes(job: FoundJob) {
  const { state, expiresAt } = job;
  if (state === 'active') return pick(job, ['ttlMs']);
  if (state !== 'delayed') return {};
  return { ...pick(job, ['ttlMs', 'wakeOn']), ...(expiresAt !== undefined && { runAt: expiresAt }) };
}

export function wireListedJob(job: FoundJob) {
  return {
    ...wireTimes(job),
    ...pick(job, [...JOB_FACTS, 'finishedAt']),
    ...(job.revision !== undefined && { revision: String(job.revision) }),
    ...wireDerived(job),
    ...wireValue(asBuffer(job.value ?? Buffer.alloc(0))),
  };
}

export function wireJobDetails(job: JobWithFailures): JobDetails {
  const result = job.result && wireValue(asBuffer(job.result));
  return {
    ...pick(job, ['state', ...JOB_FACTS, 'finishedAt', 'resultDropped', 'failures']),
    ...wireDerived(job),
    ...wireTimes(job),
    ...(job.value && wireValue(asBuffer(job.value))),
    ...(result &&
      (result.value === undefined ? { resultBase64: result.valueBase64 } : { result: result.value })),
  };
}

export function wireStep(step: FoundStep): StepInfo {
  return {
    ...pick(step, ['name', 'kind', 'attempt', 'startedAt', 'finishedAt', 'until']),
    ...pick(step, [
      'ttlMs',
      'number',
      'position',
      'mark',
      'after',
      'holdMs',
      'failedAttempts',
      'child',
      'end',
      'void',
    ]),
    ...(step.value &&
      (step.mark === 'retry' ? { error: asBuffer(step.value).toString() } : wireValue(asBuffer(step.value)))),
  };
}

export function wireJobOp(result: JobOpResult) {
  switch (result.status) {
    case 'enqueued':
      return pick(result, ['id', 'duplicate', 'replaced']);
    case 'completed':
      return { id: result.id, state: result.status };
    case 'stored':
      return { ...pick(result, ['id', 'until', 'ttlMs', 'position']), state: result.status };
    case 'sent':
      return pick(result, ['id', 'state']);
    case 'cancelled':
      return pick(result, ['id', 'state']);
  }
}

export function wireSchedule(name: string, record: ScheduleRecord): Schedule {
  const { cron, timeZone, missed, nextAt = null } = record;
  return { name, cron, timeZone, missed, nextAt, ...pick(record, ['overlap', 'lastAt', 'error']) };
}
