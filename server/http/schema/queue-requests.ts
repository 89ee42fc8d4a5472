/** Schemas of the bodies and query parameters of queues and schedules. */

import { z } from 'zod';
import { mapRunOptions } from '../../../api/job-options.js';
import { TTL_MS_MAX } from '../../../api/limits.js';
import {
  CLAIM_TTL_MS,
  JOBS_MAX,
  JOB_DEFAULTS,
  JOB_ERROR_LENGTH_MAX,
  JOB_ID_LENGTH_MAX,
  JOB_PRIORITY_LOWEST,
  JOB_PRIORITY_MAX,
  JOB_PROGRESS_LENGTH_MAX,
  JOB_STACK_LENGTH_MAX,
  JOB_STATUSES,
  JOB_STEPS_MAX,
  POLL_ITEMS_MAX,
  QUEUE_LIMIT_MAX,
  QUEUE_PAGE_LIMIT,
  SCHEDULE_NAME_LENGTH_MAX,
  RESET_STEPS_MAX,
  STEP_KINDS,
  STEP_MARKS,
  WAIT_MS,
  WAIT_MS_MAX,
  WAKE_ON_MAX,
  jobIdError,
  jobLabelError,
  queueKeyError,
  scheduleNameError,
} from '../../../api/queues.js';
import {
  base64Field,
  booleanField,
  dateField,
  flagField,
  boundaryField,
  consistencyField as consistency,
  countParam,
  list,
  object,
  op,
  opError,
  optional,
  revisionField,
  text,
  ttlField,
  valueField,
} from './fields.js';

const key = text(queueKeyError).describe(
  'The key of the queue: `queues/NAME/`, optionally prefixed with a namespace',
);
const id = text(jobIdError).describe('The id of the job');
const name = text(scheduleNameError).describe(
  `The name of the schedule: 1 to ${SCHEDULE_NAME_LENGTH_MAX} characters, without "/"`,
);

function whole(min: number, max: number, description: string) {
  const error = `must be a whole number from ${min} to ${max}`;
  return z.int({ error }).min(min, { error }).max(max, { error }).describe(description);
}

const duration = (description: string) => whole(0, TTL_MS_MAX, description);

const label = (description: string) => text(jobLabelError).describe(description);
const anyText = (description: string) => text(() => undefined).describe(description);
const flag = (description: string) => optional(booleanField.describe(description));

function strings(item: z.ZodString, max: number) {
  return z
    .array(item, { error: 'must be an array of strings' })
    .max(max, { error: `must not contain more than ${max}` });
}

const value = { value: optional(valueField), valueBase64: optional(base64Field) };
const worker = optional(label('A human-readable worker name'));

/** What jobs and schedules have in common. */
const template = {
  ...value,
  maxAttempts: whole(1, Number.MAX_SAFE_INTEGER, 'The job is dead after this many attempts').default(
    JOB_DEFAULTS.maxAttempts,
  ),
  backoffMs: duration('The delay after the first failure. It doubles after each failure').default(
    JOB_DEFAULTS.backoffMs,
  ),
  backoffMaxMs: optional(
    duration('The maximum retry delay. By default an hour, or `backoffMs` if that is longer'),
  ),
  ...mapRunOptions({
    label: (description) => optional(label(description)),
    priority: (description) => optional(whole(-JOB_PRIORITY_MAX, JOB_PRIORITY_MAX, description)),
    timeout: (description) => optional(whole(1, TTL_MS_MAX, description)),
    ttl: (description) => optional(whole(1, TTL_MS_MAX, description)),
    delay: (description) => optional(duration(description)),
  }),
};

const newJob = {
  ...template,
  priority: optional(
    whole(
      JOB_PRIORITY_LOWEST,
      JOB_PRIORITY_MAX,
      'Jobs with a higher priority are claimed first; 0 by default',
    ),
  ),
  id: optional(
    id.describe(
      `The id of the job, of up to ${JOB_ID_LENGTH_MAX} characters. No job is added while it is taken. By default, the cluster chooses one`,
    ),
  ),
  delayMs: duration('The job joins the queue after this many milliseconds').default(0),
  runAt: optional(
    dateField.describe(
      'Instead of delayMs: the job joins the queue at this date, in milliseconds since 1970. A past ' +
        'date means now',
    ),
  ),
  keepIdMs: duration('How long an explicit id stays reserved after the job completes').default(
    JOB_DEFAULTS.keepIdMs,
  ),
  replace: flag('Replace the job with the same id, unless that job is active or between steps'),
  dedupe: optional(
    object({
      key: label('No job is added while the latest one with this key is waiting, delayed or active'),
      keepLast: flag(
        'Give the existing job the new value or, if it has already started, run one more job after it',
      ),
    }).describe('An alternative to `id`. Its key is also the default `group`'),
  ),
  lifo: flag(
    "Put the job ahead of waiting jobs with the same priority. Can't be combined with a group, " +
      '`dedupe` or a delay',
  ),
  traceparent: optional(anyText('The W3C trace context of the caller. An invalid one is ignored')),
};
const ONE_DELAY = [
  ({ delayMs = 0, runAt }: { delayMs?: number; runAt?: number }) => delayMs === 0 || runAt === undefined,
  { error: "can't be combined with delayMs; use only one of them", path: ['runAt'] as PropertyKey[] },
] as const;

const jobs = <Item extends z.ZodType>(item: Item) =>
  list(item, JOBS_MAX).min(1, { error: 'must not be empty' });

export const enqueueBody = object({
  key,
  jobs: jobs(object(newJob).refine(...ONE_DELAY)).describe('The jobs, in order'),
});

export const claimBody = object({
  key,
  limit: whole(1, JOBS_MAX, 'The maximum number of jobs to claim').default(1),
  ttlMs: ttlField
    .describe('The claims end after this many milliseconds, unless they are extended')
    .default(CLAIM_TTL_MS),
  worker,
  busy: flag("Set if the worker is running other jobs, so that it isn't given a suspect job"),
  passSuspects: flag(
    'With `busy`: skip suspect jobs, which keep their positions, and claim the jobs behind them',
  ),
});

const action = <Name extends string>(which: Name) =>
  z.literal(which).describe('The action to perform on the job');
const claimed = { id, claim: revisionField.describe('The `claim` with which the job was returned') };
const result = {
  result: optional(
    valueField.describe('For `complete`: the result as text, which is kept for `keepResultMs`'),
  ),
  resultBase64: optional(base64Field.describe('For `complete`: the result in base64, for any bytes')),
};

const settlement = z.discriminatedUnion(
  'action',
  [
    object({ action: action('complete'), ...claimed, ...result }),
    object({
      action: action('progress'),
      ...claimed,
      progress: valueField
        .max(JOB_PROGRESS_LENGTH_MAX, {
          error: `must not have more than ${JOB_PROGRESS_LENGTH_MAX} characters`,
        })
        .describe("For `progress`: the job's progress. The SDK expects JSON"),
    }),
    object({
      action: action('extend'),
      ...claimed,
      ttlMs: ttlField.describe('For `extend`: the claim ends after this many milliseconds from now'),
    }),
    object({
      action: action('fail'),
      ...claimed,
      error: optional(
        anyText(
          `For \`fail\`: the error message, truncated in the middle if over ${JOB_ERROR_LENGTH_MAX} characters`,
        ),
      ),
      stack: optional(
        anyText(
          `For \`fail\`: the stack and causes, truncated in the middle if over ${JOB_STACK_LENGTH_MAX} characters`,
        ),
      ),
      delayMs: optional(duration('For `fail`: the delay before the next attempt, instead of the backoff')),
      final: flag('For `fail`: the job is dead, even if it has attempts left'),
      resetSteps: optional(
        strings(text(jobLabelError), RESET_STEPS_MAX).describe(
          'For `fail`: the pending steps with these names lose their values',
        ),
      ),
    }),
    object({ action: action('release'), ...claimed }),
    object({
      action: action('snooze'),
      ...claimed,
      delayMs: optional(duration('For `snooze`: the job returns after this many milliseconds')),
      runAt: optional(dateField.describe('For `snooze`: the job returns at this date')),
      wakeOn: optional(
        strings(text(jobLabelError), WAKE_ON_MAX).describe(
          'For `snooze`: the job returns once it has a message with one of these names',
        ),
      ),
    })
      .refine(...ONE_DELAY)
      .refine(({ delayMs, runAt, wakeOn }) => (delayMs ?? runAt ?? wakeOn?.[0]) !== undefined, {
        error: 'is required unless runAt or wakeOn is set',
        path: ['delayMs'],
      }),
    object({
      action: action('suspend'),
      ...claimed,
      messages: whole(
        0,
        Number.MAX_SAFE_INTEGER,
        'For `suspend`: how many messages the worker has seen. If there are more, the job resumes immediately',
      ),
      timer: label('For `suspend`: the pending step whose deadline resumes the job'),
      wakeOn: optional(
        strings(text(jobLabelError), WAKE_ON_MAX).describe(
          'For `suspend`: the messages that wake the job. If empty, any message wakes it',
        ),
      ),
      children: optional(
        whole(
          0,
          JOB_STEPS_MAX,
          'For `suspend` with an empty `wakeOn`: the children that the job awaits. It wakes immediately ' +
            'only when the last one ends',
        ),
      ),
      recheck: flag(
        'For `suspend`: also resume the job after a minute, and at increasing intervals while it makes ' +
          'no progress',
      ),
    }),
    object({
      action: action('wake'),
      ...claimed,
      holdMs: duration(
        "For `wake`, which undoes this claim's `suspend`: the minimum time in milliseconds to wait " +
          'before suspending the job again. Later claims return this value',
      ),
    }),
    object({ action: action('await-room'), ...claimed }),
    object({ action: action('cancel'), id }),
    object({
      action: action('retry'),
      id,
      resetSteps: optional(
        strings(text(jobLabelError), RESET_STEPS_MAX).describe(
          'For `retry`: the failed steps with these names run again',
        ),
      ),
    }),
    object({ action: action('remove'), id }),
  ],
  {
    error: opError(
      'complete, progress, extend, fail, release, snooze, suspend, wake, await-room, cancel, retry or remove',
    ),
  },
);

export const settleBody = object({
  key,
  jobs: jobs(settlement).describe('The actions. Each succeeds or fails independently'),
});

export const sendBody = object({
  key,
  id,
  name: label('The name of the message. A job keeps the first one of each name'),
  ...value,
});

export const drainBody = object({ key, delayed: flag('Also remove the delayed jobs') });

export const configureBody = object({
  key,
  concurrency: optional(
    whole(1, QUEUE_LIMIT_MAX, '')
      .nullable()
      .describe('The maximum number of jobs active at once; null for no limit'),
  ),
  rate: optional(
    object({
      max: whole(1, QUEUE_LIMIT_MAX, 'The maximum number of jobs started in any window of `perMs`'),
      perMs: whole(1, TTL_MS_MAX, 'The window length in milliseconds'),
    })
      .nullable()
      .describe('The rate limit; null for no limit'),
  ),
  paused: flag('While this is true, no job can be claimed'),
});

const polledQueue = object({
  key,
  slots: optional(whole(0, Number.MAX_SAFE_INTEGER, 'How many jobs the worker can take now; 0 by default')),
  worker,
  concurrency: optional(whole(1, Number.MAX_SAFE_INTEGER, 'How many jobs the worker can run at once')),
  claims: optional(list(object(claimed), POLL_ITEMS_MAX).describe('Report when any of these claims ends')),
  results: optional(strings(id, POLL_ITEMS_MAX).describe('Report when any of the jobs with these ids ends')),
});

export const pollBody = object({
  poller: optional(label('A random name. A later poll with that name ends this one')),
  queues: list(polledQueue, POLL_ITEMS_MAX)
    .refine(
      (queues) =>
        queues.reduce((sum, { claims = [], results = [] }) => sum + 1 + claims.length + results.length, 0) <=
        POLL_ITEMS_MAX,
      { error: `must not contain more than ${POLL_ITEMS_MAX} queues, claims and results together` },
    )
    .describe('One for each worker, and for each queue whose results are awaited'),
});

/** The operations of a transaction. */
export const enqueueOp = object({ op: op('enqueue'), key, ...newJob }).refine(...ONE_DELAY);
export const completeOp = object({ op: op('complete'), key, ...claimed, ...result });
export const cancelOp = object({ op: op('cancel'), key, id });
export const sendOp = object({ op: op('send'), ...sendBody.shape });
export const stepOp = object({
  op: op('step'),
  key,
  ...claimed,
  name: label('The name of the step'),
  kind: z
    .enum(STEP_KINDS, { error: `must be one of ${STEP_KINDS.join(', ')}` })
    .describe('For a step: the kind of step')
    .default('step'),
  ...value,
  mark: optional(
    z
      .enum(STEP_MARKS, { error: `must be one of ${STEP_MARKS.join(', ')}` })
      .describe(
        'For a step: `nested` gets no position, `received` has the value of its message, and `retry` counts a failed attempt',
      ),
  ),
  holdMs: optional(
    duration(
      'For a step: how many milliseconds a later run waits for the handler to call it, before assuming ' +
        'that it was removed',
    ),
  ),
  durationMs: optional(duration('For a step: how long it ran')),
  pending: flag('For a step: it has only begun to wait, and a later operation finishes it'),
  waitMs: optional(duration('For a pending step: its wait ends after this many milliseconds')),
  until: optional(dateField.describe('For a pending step: its wait ends at this date')),
}).refine(({ waitMs, until }) => waitMs === undefined || until === undefined, {
  error: "can't be combined with waitMs; use only one of them",
  path: ['until'],
});

export const callOp = object({
  op: op('call'),
  key,
  ...claimed,
  name: label('The name of the call, and of the message that reports the end of its child'),
  holdMs: stepOp.shape.holdMs,
  child: object({ key, ...newJob, priority: template.priority })
    .omit({ id: true, keepIdMs: true, replace: true, dedupe: true })
    .refine(...ONE_DELAY)
    .describe('For a call: the job to enqueue, unless the call has one already'),
});

/** These bounds keep the record of a schedule from becoming a blob. */
const shortAscii = (lengthMax: number) =>
  text((given) =>
    given.length <= lengthMax && /^[ -~]+$/.test(given)
      ? undefined
      : `must have 1 to ${lengthMax} ASCII characters`,
  );

export const scheduleBody = object({
  key,
  name,
  cron: shortAscii(500).describe(
    'When jobs are due: five cron fields, six with the seconds first, or an interval such as `@every 90s`',
  ),
  timeZone: shortAscii(100).describe('The time zone of `cron`, such as `Europe/Berlin`').default('UTC'),
  missed: z
    .enum(['once', 'skip'], { error: 'must be once or skip' })
    .describe('For runs missed by more than a minute: `once` adds a job for the latest, and `skip` adds none')
    .default('once'),
  overlap: optional(
    z
      .enum(['allow', 'skip'], { error: 'must be allow or skip' })
      .describe(
        'With `skip`, a run is skipped while the previous job is waiting, delayed or active; `allow` by default',
      ),
  ),
  ...template,
});

const page = {
  limit: countParam(JOBS_MAX, 'Maximum size of the page', QUEUE_PAGE_LIMIT).optional(),
  cursor: z.string().describe('The cursor of the previous page').optional(),
  consistency,
};

const waitMs = countParam(WAIT_MS_MAX, 'The milliseconds to wait', WAIT_MS).optional();

export const queueParams = {
  wait: object({ key, waitMs }),
  poll: object({ waitMs }),
  job: object({ key, id, consistency }),
  result: object({ key, id, waitMs }),
  steps: object({
    key,
    id,
    ...page,
    limit: countParam(JOBS_MAX, 'Maximum size of the page', JOBS_MAX).optional(),
    journal: flagField
      .describe(
        'List all records as they were written, ignoring `limit`. Use the last cursor to fetch later ' +
          'records, possibly with duplicates',
      )
      .optional(),
  }),
  queue: object({ key, consistency }),
  queues: object({
    prefix: boundaryField.describe('Only queues whose keys have this prefix').optional(),
    ...page,
  }),
  jobs: object({
    key,
    state: z
      .enum(JOB_STATUSES, { error: `must be one of ${JOB_STATUSES.join(', ')}` })
      .describe(
        'Which jobs to list. Completed and cancelled ones are listed for their `keepResultMs`, the latest first',
      ),
    ...page,
  }),
  schedules: object({ key, ...page }),
  deleteSchedule: object({ key, name }),
};
