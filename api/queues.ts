/** The names, defaults and limits of queues, which server and clients share. */

import { keyError } from './limits.js';

/** Leaves room for the rest of the keys under it. */
export const QUEUE_KEY_BYTES_MAX = 1024;

/** The characters of the id of a job, and of the name of a schedule. */
export const JOB_ID_LENGTH_MAX = 200;
export const SCHEDULE_NAME_LENGTH_MAX = 100;

/** A longer error of a job is cut off. */
export const JOB_ERROR_LENGTH_MAX = 500;

/** A longer stack is cut off. A job keeps this many of its failed attempts. */
export const JOB_STACK_LENGTH_MAX = 2000;
export const JOB_FAILURES_MAX = 5;

export const JOB_PROGRESS_LENGTH_MAX = 1000;

/** Priorities go from the negative of this number up to it. */
export const JOB_PRIORITY_MAX = 1000;
/** An enqueue of the HTTP API also takes lower ones, since BullMQ has so many. */
export const JOB_PRIORITY_LOWEST = 1 - 2 ** 21;

/** The characters of the name of a group, a worker, a step or a message. */
export const JOB_LABEL_LENGTH_MAX = 200;

/** The steps and messages of one job, and the names of messages that a delayed job keeps. */
export const JOB_STEPS_MAX = 20_000;
export const WAKE_ON_MAX = 16;
/** A job that awaits more sees the end of a child after this time for each of its records. */
export const CHILD_WAKE_MS = 10;
/** The steps that one failure resets. */
export const RESET_STEPS_MAX = 16;

/** The result of a job or of a step, and the value of a message. */
export const JOB_RESULT_BYTES_MAX = 256 * 1024;

/** All steps and messages of one job, with about 150 bytes for each besides its value. */
export const JOB_STEPS_BYTES_MAX = 40 * 1024 * 1024;

/** The largest `concurrency` and `rate.max` of a queue. */
export const QUEUE_LIMIT_MAX = 1_000_000;

/** For how long a queue remembers its completed and failed jobs by the minute. */
export const ACTIVITY_MINUTES = 60;

/** The queues, claims and results of one poll, together. */
export const POLL_ITEMS_MAX = 10_000;

/** The jobs of one request, and of one page. */
export const JOBS_MAX = 1000;

/** The values of the jobs of one claim; only the first one may exceed it. */
export const CLAIM_BYTES_MAX = 1024 * 1024;

export const CLAIM_TTL_MS = 30_000;

/** How long a request waits for jobs: default and limit. */
export const WAIT_MS = 30_000;
export const WAIT_MS_MAX = 60_000;

/** Queues, jobs or schedules of a page, by default. */
export const QUEUE_PAGE_LIMIT = 100;

/** A due time of a schedule is missed once it is this long ago. */
export const MISSED_AFTER_MS = 60_000;

export const JOB_DEFAULTS = Object.freeze({
  maxAttempts: 10,
  backoffMs: 1000,
  backoffMaxMs: 3_600_000,
  keepIdMs: 86_400_000,
});

export const JOB_STATES = ['waiting', 'delayed', 'active', 'dead'] as const;
export const JOB_STATUSES = [...JOB_STATES, 'completed', 'cancelled'] as const;
export const STEP_KINDS = ['step', 'sleep', 'receive'] as const;
export const CHILD_ENDS = ['completed', 'dead', 'cancelled', 'removed', 'dropped'] as const;
export const STEP_MARKS = ['nested', 'received', 'retry'] as const;

/** The key of the queue with this name. All of its other keys begin with it. */
export function queueKey(name: string): string {
  return `queues/${name}/`;
}

/** A watch of this key gets the ends of the queue's jobs. It never exists between two revisions. */
export function endsKey(queue: string): string {
  return `${queue}@ends`;
}

const QUEUE_KEY = /queues\/[^/]+\/$/;

/** What is wrong with the key of a queue, to follow the name of the field; undefined if valid. */
export function queueKeyError(key: string): string | undefined {
  if (!QUEUE_KEY.test(key)) return 'must be the key of a queue, such as "queues/mail/" or "app/queues/mail/"';
  if (key.length * 3 > QUEUE_KEY_BYTES_MAX && new TextEncoder().encode(key).length > QUEUE_KEY_BYTES_MAX)
    return `must not be longer than ${QUEUE_KEY_BYTES_MAX} bytes in UTF-8`;
  return keyError(key);
}

/** Whether the key has the form of a job that returns to its queue when its time to live ends. */
export function isTimedJobKey(key: string): boolean {
  return /queues\/[^/]+\/(?:records|delayed|active)\/[^/]+$/.test(key);
}

const FOLDER_AND_NAME =
  /(?:records|jobs|results|failures|steps|waiting|delayed|active|dead|done|dedupe|schedules|schedule-values)\/[^/]+$/;

/**
 * The queue to which the key belongs by its form, such as `queues/mail/`; see
 * `state-machine/queues/`.
 */
export function queueOfKey(key: string): string | undefined {
  const queue = key.replace(FOLDER_AND_NAME, '');
  return QUEUE_KEY.test(queue) ? queue : undefined;
}

/** Whether a queue stores this key, or announces the ends of its jobs by it. */
export function isUsedByQueue(key: string): boolean {
  const folder = key.slice(0, key.lastIndexOf('/') + 1);
  return queueOfKey(key === endsKey(folder) ? folder : key) !== undefined;
}

export function jobIdError(id: string): string | undefined {
  return textError(id, JOB_ID_LENGTH_MAX);
}

/** For the name of a group, a worker, a step or a message. */
export function jobLabelError(label: string): string | undefined {
  return textError(label, JOB_LABEL_LENGTH_MAX);
}

export function scheduleNameError(name: string): string | undefined {
  return name.includes('/') ? 'must not contain "/"' : textError(name, SCHEDULE_NAME_LENGTH_MAX);
}

/** The state machine asks too, so it is no Unicode property, which depends on the runtime. */
// oxlint-disable-next-line no-control-regex
const CONTROL_CHARACTER = /[\u0000-\u001f\u007f-\u009f]/;

function textError(text: string, lengthMax: number): string | undefined {
  if (text.length === 0 || text.length > lengthMax) return `must be 1 to ${lengthMax} characters long`;
  if (CONTROL_CHARACTER.test(text)) return 'must not contain control characters';
  return text.isWellFormed() ? undefined : 'must not contain a lone surrogate';
}
