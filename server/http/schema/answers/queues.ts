/** The answers about queues and schedules; see `api/types/queues.ts`. */

import { z } from 'zod';
import { JOB_STATES } from '../../../../api/queues.js';
import { anyRevision, base64Field, valueField } from '../fields.js';
import { cursor, text, uint } from './common.js';

const key = text.describe('The key of the queue');
const id = text.describe('The id of the job');
const revision = anyRevision.describe('The revision of the write');
const time = (what: string) => uint.describe(`${what}, in milliseconds since 1970`);

const enqueued = z.strictObject({
  id,
  duplicate: z.boolean().describe('True if the id was taken, so that no job was added'),
});

const settled = z.strictObject({
  id,
  state: z
    .enum([...JOB_STATES, 'completed', 'removed', 'lost', 'missing'])
    .describe(
      'What has become of the job. Nothing has changed with `lost`, for a claim that has ended, and with `missing`, if there is no such dead or delayed job',
    ),
});

export const txnJobAnswers = [enqueued.extend({ key }), settled.extend({ key })] as const;

const job = z.strictObject({
  id,
  attempt: uint.describe('The attempts so far, with the one that is under way'),
  maxAttempts: uint.describe('The job is dead after this many attempts'),
  enqueuedAt: time('When it was added'),
  error: text.describe('Why its latest failed attempt failed').optional(),
  failedAt: time('When that was').optional(),
  schedule: text.describe('The name of the schedule that added it').optional(),
  dueAt: time('The due time for which its schedule added it').optional(),
  value: valueField.describe('The value, if its bytes are UTF-8').optional(),
  valueBase64: base64Field.describe('The value in base64, if its bytes are not UTF-8').optional(),
});

const stats = z.strictObject({
  key,
  waiting: uint.describe('The jobs that can be claimed now'),
  delayed: uint.describe('The jobs that wait for their delay, or for a retry'),
  active: uint.describe('The jobs that are claimed'),
  dead: uint.describe('The jobs that have no attempt left'),
  schedules: uint.describe('The number of its schedules'),
  oldestAgeMs: uint.nullable().describe('For how long the first job has been waiting; null if none waits'),
});

const schedule = z.strictObject({
  name: text.describe('The name of the schedule'),
  cron: text.describe('When its jobs are due'),
  timeZone: text.describe('The time zone of `cron`'),
  missed: z
    .enum(['once', 'skip'])
    .describe('With `once`, the latest missed time gets a job; with `skip`, none'),
  nextAt: uint.nullable().describe('The next due time, in milliseconds since 1970; null if there is none'),
  lastAt: time('The due time of its latest job').optional(),
  error: text.describe('Why it has no next time').optional(),
});

export const queueAnswers = {
  EnqueueAnswer: z.strictObject({
    revision,
    jobs: z.array(enqueued).describe('One result for each job, in order'),
  }),
  ClaimAnswer: z.strictObject({
    revision,
    jobs: z
      .array(
        job.extend({ claim: anyRevision.describe('Proves to `settle` and `complete` who holds the job') }),
      )
      .describe('The claimed jobs, in the order of the queue; empty if none waits'),
    more: z.boolean().describe('Whether further jobs are waiting'),
  }),
  SettleAnswer: z.strictObject({
    revision,
    jobs: z.array(settled).describe('One result for each job, in order'),
  }),
  WaitAnswer: z.strictObject({
    ready: z.boolean().describe('True if a claim is worth trying; false if `waitMs` has passed'),
  }),
  QueueAnswer: stats,
  QueuesAnswer: z.strictObject({
    queues: z.array(stats).describe('The queues that the client may read, in the order of their keys'),
    cursor,
  }),
  JobsAnswer: z.strictObject({
    jobs: z
      .array(
        job.extend({
          state: z.enum(JOB_STATES).describe('The state of the job'),
          ttlMs: uint.describe('The time until a delayed job is due, or a claim ends').optional(),
        }),
      )
      .describe('Waiting jobs in the order of the queue, others by id. A page may be shorter than `limit`'),
    cursor,
  }),
  ScheduleAnswer: schedule,
  SchedulesAnswer: z.strictObject({
    schedules: z.array(schedule).describe('The schedules, by name'),
    cursor,
  }),
  ScheduleDeletedAnswer: z.strictObject({
    deleted: z.boolean().describe('False if there was no such schedule'),
  }),
};
