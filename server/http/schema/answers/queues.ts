/** The answers about queues and schedules; see `api/types/queues.ts`. */

import { z } from 'zod';
import { mapRunOptions } from '../../../../api/job-options.js';
import {
  ACTIVITY_MINUTES,
  JOB_FAILURES_MAX,
  CHILD_ENDS,
  JOB_STATUSES,
  STEP_KINDS,
  STEP_MARKS,
} from '../../../../api/queues.js';
import { anyRevision, base64Field, valueField } from '../fields.js';
import { cursor, text, uint } from './common.js';

const key = text.describe('The key of the queue');
const id = text.describe('The id of the job');
const revision = anyRevision.describe('The revision of the write');
const time = (what: string) => uint.describe(`${what}, in milliseconds since 1970`);
const flag = (meaning: string) => z.boolean().describe(meaning).optional();
const claim = anyRevision.describe(
  'Pass this to `settle`, `complete` and `step` to prove that you hold the job',
);
const value = {
  value: valueField.describe('The value, if its bytes are UTF-8').optional(),
  valueBase64: base64Field.describe('The value in base64, if its bytes are not UTF-8').optional(),
};
const stored = {
  until: time("When the step's wait ends").optional(),
  ttlMs: uint.describe('The time remaining until the wait ends').optional(),
  position: uint.describe('The zero-based order in which the handler receives this outcome').optional(),
};

const enqueued = z.strictObject({
  id,
  duplicate: z.boolean().describe('True if the id was in use, so no job was added'),
  replaced: flag('True if the job replaced another, or will once that has run'),
});

const settled = z.strictObject({
  id,
  state: z
    .enum([...JOB_STATUSES, 'removed', 'lost', 'missing'])
    .describe(
      "The job's new state. Nothing was changed if this is `lost` (the claim has ended) or `missing` " +
        '(there is no job that the action applies to)',
    ),
});

const sent = z.strictObject({
  id,
  state: z
    .enum(['sent', 'duplicate', 'missing'])
    .describe(
      'The outcome. Nothing was changed if this is `duplicate` (the job already has a message with ' +
        "that name) or `missing` (the job doesn't exist or has ended)",
    ),
});

export const txnJobAnswers = [
  enqueued.extend({ key }),
  settled.extend({ key }),
  sent.extend({ key }),
  z.strictObject({ key, id, state: z.literal('stored').describe('For a step'), ...stored }),
] as const;

const jobRef = z.strictObject({ key: text.describe('The key of its queue'), id: text.describe('Its id') });

const optionalMs = (description: string) => uint.describe(description).optional();

const job = z.strictObject({
  id,
  attempt: uint.describe('The number of attempts so far, including the current one'),
  maxAttempts: uint.describe('The job is dead after this many attempts'),
  enqueuedAt: time('When it was added'),
  error: text.describe('The error from the most recent failed attempt').optional(),
  failedAt: time('When that attempt failed').optional(),
  schedule: text.describe('The name of the schedule that added it').optional(),
  dueAt: time('The scheduled time that the job was created for').optional(),
  ...mapRunOptions({
    label: (description) => text.describe(description).optional(),
    priority: (description) => z.int().describe(description).optional(),
    timeout: optionalMs,
    ttl: optionalMs,
    delay: optionalMs,
  }),
  traceparent: text.describe('The trace of the call that enqueued it').optional(),
  startedAt: time('When it was last claimed').optional(),
  worker: text.describe('The worker that last claimed it').optional(),
  progress: text.describe('The progress last reported by the handler').optional(),
  steps: uint.describe('The number of its steps and messages, if it has any').optional(),
  parent: jobRef
    .extend({ name: text.describe("The name of the parent's call") })
    .describe('The parent job')
    .optional(),
  children: uint.describe('The number of child jobs, if any').optional(),
  wasLost: flag('True if its last claim expired'),
  suspect: flag('True if two claims expired. The job may be crashing its workers, so it is claimed alone'),
  needsRoom: flag(
    'True while the worker waits for space to store a step, or its result is delayed beyond runTimeoutMs',
  ),
  ...value,
});

const storedJob = job.extend({
  state: z.enum(JOB_STATUSES).describe('The state of the job'),
  finishedAt: time('When it was completed or cancelled').optional(),
  ttlMs: uint.describe('The time until a delayed job is due, or a claim ends').optional(),
  runAt: time('When a delayed job is due').optional(),
  wakeOn: z.array(text).describe('The message names that wake the job').optional(),
});

const listedJob = storedJob.extend({
  revision: anyRevision.describe('For a dead job: the revision at which it died').optional(),
});

const failure = z.strictObject({
  attempt: uint.describe('The attempt number'),
  worker: text.describe('The worker that ran the attempt').optional(),
  startedAt: time('When the attempt began').optional(),
  failedAt: time('When it failed'),
  error: text.describe('Why it failed').optional(),
  stack: text.describe("The error's name, stack and causes").optional(),
});

const step = z.strictObject({
  name: text.describe('The name of the step or message'),
  kind: z.enum([...STEP_KINDS, 'message']).describe('The kind of the step, or `message`'),
  attempt: uint.describe('The attempt that wrote the step').optional(),
  startedAt: time('When the step began, or the message arrived'),
  finishedAt: time('When the step finished, unless pending').optional(),
  ...stored,
  number: uint.describe('The sequence number of the step or message, in order of first write').optional(),
  mark: z
    .enum([...STEP_MARKS, 'late', 'reset'])
    .describe(
      'The `mark` that the step was stored with, `late` for a message that missed its wait, or `reset` ' +
        'after `resetSteps`',
    )
    .optional(),
  after: z
    .array(uint)
    .describe('For a message: the numbers of the waits that had already timed out when it arrived')
    .optional(),
  holdMs: uint
    .describe(
      'How many milliseconds a later run waits for the handler to call this step, before assuming that ' +
        'the step was removed',
    )
    .optional(),
  child: jobRef.describe('For the `receive` of a call: the child job').optional(),
  end: z
    .enum(CHILD_ENDS)
    .describe(
      'How the child job ended. The value is its result or error. With `journal`, this is returned as a message',
    )
    .optional(),
  void: flag('True if that child failed before a retry of this job, so the call must be repeated'),
  failedAttempts: uint.describe('With `retry`: the number of failed attempts at the step').optional(),
  error: text.describe('With `retry`: the error from the last attempt').optional(),
  ...value,
});

const settings = z.strictObject({
  concurrency: uint.describe('The maximum number of jobs active at once').optional(),
  rate: z
    .strictObject({
      max: uint.describe('The maximum number of jobs started in any window of `perMs`'),
      perMs: uint.describe('The window length in milliseconds'),
    })
    .describe("The queue's rate limit")
    .optional(),
  paused: flag('True if no job can be claimed'),
});

const worker = z.strictObject({
  name: text.describe("The worker's name; empty if it has none"),
  concurrency: uint.describe('How many jobs the worker can run at once').optional(),
  slots: uint.describe('How many more jobs the worker can take now').optional(),
});

const minute = z.strictObject({
  at: z.int().describe('The start of the minute, in milliseconds since 1970'),
  completed: uint.describe('Jobs completed in that minute'),
  failed: uint.describe('Attempts that failed in that minute'),
});

const update = z.strictObject({
  index: uint.describe("The index into the request's `queues`"),
  ready: uint
    .describe("The worker's share of the available jobs. Use it as the `limit` of the next claim")
    .optional(),
  lost: z.array(z.strictObject({ id, claim })).describe('The items in `claims` that have ended').optional(),
  ended: z
    .array(id)
    .describe('The jobs in `results` that are completed, cancelled, dead or missing')
    .optional(),
  forbidden: flag('True if the client may not read this queue'),
});

const stats = z.strictObject({
  key,
  waiting: uint.describe('Jobs waiting for a worker, or for their turn in a group'),
  delayed: uint.describe('Jobs waiting for a time or a message'),
  active: uint.describe('Jobs claimed by a worker'),
  dead: uint.describe('Jobs with no attempts left'),
  schedules: uint.describe('The number of its schedules'),
  oldestAgeMs: uint.nullable().describe('How long the first job has been waiting; null if no job is waiting'),
  completed: uint.describe('The total number of jobs completed since the queue was created').optional(),
  failed: uint.describe('The total number of failed attempts since the queue was created').optional(),
  workers: uint.describe('The number of workers that recently asked for jobs, if known').optional(),
  needRoom: uint.describe('The number of active jobs with needsRoom, if any').optional(),
  failing: z
    .boolean()
    .describe('True if recent attempts mostly fail and the queue still has jobs to run')
    .optional(),
  ...settings.shape,
});

const schedule = z.strictObject({
  name: text.describe('The name of the schedule'),
  cron: text.describe('The cron expression'),
  timeZone: text.describe('The time zone of `cron`'),
  missed: z
    .enum(['once', 'skip'])
    .describe('`once` adds a job for the latest missed run, and `skip` adds none'),
  overlap: z
    .enum(['allow', 'skip'])
    .describe("With `skip`, a run is skipped if the previous job hasn't finished")
    .optional(),
  nextAt: uint.nullable().describe('The next due time, in milliseconds since 1970; null if there is none'),
  lastAt: time('The due time of its latest job').optional(),
  error: text.describe('Why the schedule has no next run').optional(),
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
        job.extend({
          claim,
          outcomes: uint
            .describe('The number of outcomes in its journal; absent if its steps began before version 0.6.0')
            .optional(),
          holdMs: uint
            .describe(
              'The minimum time in milliseconds to wait before suspending the job again, as set by a `wake` action',
            )
            .optional(),
        }),
      )
      .describe('The claimed jobs, in queue order; empty if no job is waiting'),
    more: z.boolean().describe('Whether further jobs can be claimed'),
  }),
  SettleAnswer: z.strictObject({
    revision,
    jobs: z.array(settled).describe('One result for each job, in order'),
  }),
  DrainAnswer: z.strictObject({
    revision,
    removed: uint.describe('The number of jobs removed'),
    more: z.boolean().describe('True if jobs may remain, in which case you should repeat the request'),
  }),
  WaitAnswer: z.strictObject({
    ready: z.boolean().describe('True if a job may be available; false if `waitMs` has passed'),
  }),
  PollAnswer: z.strictObject({
    updates: z.array(update).describe('Empty if `waitMs` has passed, or a later poll replaced this one'),
  }),
  SendAnswer: sent.extend({ revision }),
  QueueSettingsAnswer: settings,
  QueueActivityAnswer: z.strictObject({
    workers: z.array(worker).describe('The workers that recently asked for jobs'),
    minutes: z.array(minute).describe(`The last ${ACTIVITY_MINUTES} minutes, ending with the current one`),
  }),
  JobAnswer: storedJob.extend({
    result: text.describe('Its result, if the bytes are UTF-8').optional(),
    resultBase64: base64Field.describe('Its result in base64, if the bytes are not UTF-8').optional(),
    resultDropped: flag('True if the result was discarded because a quota was full'),
    failures: z.array(failure).describe(`The last ${JOB_FAILURES_MAX} failed attempts, oldest first`),
  }),
  StepsAnswer: z.strictObject({
    more: flag('With `journal`: true if more records are available'),
    steps: z.array(step).describe('The steps and messages, in order of first write'),
    cursor,
  }),
  QueueAnswer: stats,
  QueuesAnswer: z.strictObject({
    queues: z.array(stats).describe('The queues that the client can read, sorted by key'),
    cursor,
  }),
  JobsAnswer: z.strictObject({
    jobs: z
      .array(listedJob)
      .describe(
        'Waiting jobs in queue order, and delayed jobs by due time. A page may be shorter than ' + '`limit`',
      ),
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
