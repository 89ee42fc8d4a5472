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
const claim = anyRevision.describe('Proves to `settle`, `complete` and `step` who holds the job');
const value = {
  value: valueField.describe('The value, if its bytes are UTF-8').optional(),
  valueBase64: base64Field.describe('The value in base64, if its bytes are not UTF-8').optional(),
};
const stored = {
  until: time('When the wait of the step ends').optional(),
  ttlMs: uint.describe('The time until then').optional(),
  position: uint.describe('Counts the outcomes of the job from 0, in the order for its handler').optional(),
};

const enqueued = z.strictObject({
  id,
  duplicate: z.boolean().describe('True if the id was taken, so that no job was added'),
  replaced: flag('True if it has taken the place of a job that was waiting, delayed or dead'),
});

const settled = z.strictObject({
  id,
  state: z
    .enum([...JOB_STATUSES, 'removed', 'lost', 'missing'])
    .describe(
      'What has become of the job. Nothing has changed with `lost`, for a claim that has ended, and with `missing`, if there is no job that the action takes',
    ),
});

const sent = z.strictObject({
  id,
  state: z
    .enum(['sent', 'duplicate', 'missing'])
    .describe(
      'Nothing has changed with `duplicate`, if the job has a message of that name, and with `missing`, if there is no such job or it has ended',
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
  attempt: uint.describe('The attempts so far, with the one that is under way'),
  maxAttempts: uint.describe('The job is dead after this many attempts'),
  enqueuedAt: time('When it was added'),
  error: text.describe('Why its latest failed attempt failed').optional(),
  failedAt: time('When that was').optional(),
  schedule: text.describe('The name of the schedule that added it').optional(),
  dueAt: time('The due time for which its schedule added it').optional(),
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
  progress: text.describe('What its handler has last reported').optional(),
  steps: uint.describe('The number of its steps and messages, if it has any').optional(),
  parent: jobRef
    .extend({ name: text.describe('The name of the call') })
    .describe('The job that has called it')
    .optional(),
  children: uint.describe('The number of the children that it has called, if any').optional(),
  wasLost: flag('True if its last claim ran out'),
  suspect: flag('True if two of its claims ran out. It may crash its workers, so it is claimed alone'),
  needsRoom: flag(
    'True while its worker waits for room to store a step, or waits with its result beyond runTimeoutMs',
  ),
  ...value,
});

const storedJob = job.extend({
  state: z.enum(JOB_STATUSES).describe('The state of the job'),
  finishedAt: time('When it was completed or cancelled').optional(),
  ttlMs: uint.describe('The time until a delayed job is due, or a claim ends').optional(),
  runAt: time('When a delayed job is due').optional(),
  wakeOn: z.array(text).describe('The names of the messages that wake it').optional(),
});

const listedJob = storedJob.extend({
  revision: anyRevision.describe('For a dead job: the revision at which it died').optional(),
});

const failure = z.strictObject({
  attempt: uint.describe('The number of the attempt'),
  worker: text.describe('The worker that made it').optional(),
  startedAt: time('When it began').optional(),
  failedAt: time('When it failed'),
  error: text.describe('Why it failed').optional(),
  stack: text.describe('The name, the stack and the causes of the error').optional(),
});

const step = z.strictObject({
  name: text.describe('The name of the step or message'),
  kind: z.enum([...STEP_KINDS, 'message']).describe('The kind of the step, or `message`'),
  attempt: uint.describe('The attempt that has written the step').optional(),
  startedAt: time('When the step began, or the message arrived'),
  finishedAt: time('Unless it is pending: when it finished').optional(),
  ...stored,
  number: uint.describe('Counts the steps and messages in the order of their first writes').optional(),
  mark: z
    .enum([...STEP_MARKS, 'late', 'reset'])
    .describe('As it was written, `late` for a message that missed its wait, or `reset` after `resetSteps`')
    .optional(),
  after: z
    .array(uint)
    .describe('For a message: the numbers of the waits whose time was up when it came')
    .optional(),
  holdMs: uint.describe('As it was written').optional(),
  child: jobRef.describe('For the `receive` of a call: the job that it has enqueued').optional(),
  end: z
    .enum(CHILD_ENDS)
    .describe(
      'How the child of a call has ended. The value is its result, or its error. With `journal`, this comes as a message',
    )
    .optional(),
  void: flag('True if that child failed before a retry of this job, so the call is to be repeated'),
  failedAttempts: uint.describe('With `retry`: the attempts of the step that have failed').optional(),
  error: text.describe('With `retry`: why the last one did').optional(),
  ...value,
});

const settings = z.strictObject({
  concurrency: uint.describe('The most jobs that are active at a time').optional(),
  rate: z
    .strictObject({
      max: uint.describe('The most jobs that start in any span of `perMs`'),
      perMs: uint.describe('That span, in milliseconds'),
    })
    .describe('The limit of its rate')
    .optional(),
  paused: flag('True if no job can be claimed'),
});

const worker = z.strictObject({
  name: text.describe('Its name; empty if it has given none'),
  concurrency: uint.describe('The jobs that it can run at a time').optional(),
  slots: uint.describe('The further jobs that it would take now').optional(),
});

const minute = z.strictObject({
  at: z.int().describe('The start of the minute, in milliseconds since 1970'),
  completed: uint.describe('The jobs that were completed in it'),
  failed: uint.describe('The attempts that failed in it'),
});

const update = z.strictObject({
  index: uint.describe('The position in `queues` of the request'),
  ready: uint
    .describe('Its share of the jobs that can be claimed: the `limit` for its next claim')
    .optional(),
  lost: z.array(z.strictObject({ id, claim })).describe('Those of `claims` that have ended').optional(),
  ended: z.array(id).describe('Those of `results` that are completed, cancelled, dead or missing').optional(),
  forbidden: flag('True if the client may not read this queue'),
});

const stats = z.strictObject({
  key,
  waiting: uint.describe('The jobs that wait for a worker, or for their turn in a group'),
  delayed: uint.describe('The jobs that wait for a time, or for a message'),
  active: uint.describe('The jobs that are claimed'),
  dead: uint.describe('The jobs that have no attempt left'),
  schedules: uint.describe('The number of its schedules'),
  oldestAgeMs: uint.nullable().describe('For how long the first job has been waiting; null if none waits'),
  completed: uint.describe('The jobs that were completed in the life of the queue').optional(),
  failed: uint.describe('The attempts that have failed in the life of the queue').optional(),
  workers: uint.describe('The workers that have lately asked for jobs, if that is known').optional(),
  needRoom: uint.describe('The active jobs that have needsRoom, if any do').optional(),
  failing: z
    .boolean()
    .describe('Most of its latest attempts have failed, and it has jobs left to run')
    .optional(),
  ...settings.shape,
});

const schedule = z.strictObject({
  name: text.describe('The name of the schedule'),
  cron: text.describe('When its jobs are due'),
  timeZone: text.describe('The time zone of `cron`'),
  missed: z
    .enum(['once', 'skip'])
    .describe('With `once`, the latest missed time gets a job; with `skip`, none'),
  overlap: z
    .enum(['allow', 'skip'])
    .describe('With `skip`, a time gets no job while the last one is not done')
    .optional(),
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
        job.extend({
          claim,
          outcomes: uint
            .describe('The outcomes in its journal; absent if its steps began before version 0.6.0')
            .optional(),
          holdMs: uint.describe('What a `wake` has stored').optional(),
        }),
      )
      .describe('The claimed jobs, in the order of the queue; empty if none waits'),
    more: z.boolean().describe('Whether further jobs can be claimed'),
  }),
  SettleAnswer: z.strictObject({
    revision,
    jobs: z.array(settled).describe('One result for each job, in order'),
  }),
  DrainAnswer: z.strictObject({
    revision,
    removed: uint.describe('The jobs that this request has removed'),
    more: z.boolean().describe('True if jobs may be left; repeat the request then'),
  }),
  WaitAnswer: z.strictObject({
    ready: z.boolean().describe('True if a claim is worth trying; false if `waitMs` has passed'),
  }),
  PollAnswer: z.strictObject({
    updates: z.array(update).describe('Empty if `waitMs` has passed, or if a later poll has ended this one'),
  }),
  SendAnswer: sent.extend({ revision }),
  QueueSettingsAnswer: settings,
  QueueActivityAnswer: z.strictObject({
    workers: z.array(worker).describe('The workers that have lately asked for jobs'),
    minutes: z.array(minute).describe(`The last ${ACTIVITY_MINUTES} minutes, ending with the current one`),
  }),
  JobAnswer: storedJob.extend({
    result: text.describe('Its result, if the bytes are UTF-8').optional(),
    resultBase64: base64Field.describe('Its result in base64, if the bytes are not UTF-8').optional(),
    resultDropped: flag('True if a full quota had no room for its result'),
    failures: z.array(failure).describe(`Its last ${JOB_FAILURES_MAX} failed attempts, the oldest first`),
  }),
  StepsAnswer: z.strictObject({
    more: flag('With `journal`: true if further records are there already'),
    steps: z.array(step).describe('The steps and messages, in the order of their first writes'),
    cursor,
  }),
  QueueAnswer: stats,
  QueuesAnswer: z.strictObject({
    queues: z.array(stats).describe('The queues that the client may read, in the order of their keys'),
    cursor,
  }),
  JobsAnswer: z.strictObject({
    jobs: z
      .array(listedJob)
      .describe(
        'Waiting jobs in the order of the queue, and delayed ones by their time. A page may be shorter than `limit`',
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
