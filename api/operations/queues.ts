/** The operations on queues and their schedules. */

import type {
  ClaimRequest,
  ClaimResponse,
  ConfigureRequest,
  DrainRequest,
  DrainResponse,
  EnqueueRequest,
  EnqueueResponse,
  JobDetails,
  JobsResponse,
  PollRequest,
  PollResponse,
  QueueActivity,
  QueueSettings,
  QueueStats,
  QueuesResponse,
  Schedule,
  ScheduleRequest,
  SchedulesResponse,
  SendRequest,
  SendResponse,
  SettleRequest,
  SettleResponse,
  StepsResponse,
} from '../types.js';
import { KEY_WRITE, type OperationSpec, READ, READ_ERRORS, WRITE_ERRORS, json } from './operation.js';

const CHANGE = {
  ...KEY_WRITE,
  method: 'POST',
  errors: [...WRITE_ERRORS, 'upgrade-pending'],
} as const;

const INSPECT = { ...READ, errors: [...READ_ERRORS, 'upgrade-pending'] } as const;

const CONFIGURE = {
  errors: [...WRITE_ERRORS, 'upgrade-pending'],
  rights: 'write',
  retry: 'session',
  node: 'leader',
} as const;

const CHANGE_SCHEDULE = { ...CONFIGURE, path: '/queue/schedules' } as const;

const INSPECT_JOB = { ...INSPECT, errors: [...INSPECT.errors, 'job-not-found'] } as const;

export const QUEUE_OPERATIONS = {
  enqueue: {
    ...CHANGE,
    path: '/queue/enqueue',
    summary: 'Add jobs to a queue, atomically',
    body: json<EnqueueRequest>(),
    output: json<EnqueueResponse>(),
    isOrdered: true,
  },
  claim: {
    ...CHANGE,
    path: '/queue/claim',
    passesBursts: true,
    summary: "Claim a queue's next waiting jobs, for a limited time",
    body: json<ClaimRequest>(),
    output: json<ClaimResponse>(),
    isOrdered: true,
  },
  settle: {
    ...CHANGE,
    path: '/queue/settle',
    passesBursts: true,
    summary: 'Report on claimed jobs, or retry, remove or cancel jobs by their ids',
    body: json<SettleRequest>(),
    output: json<SettleResponse>(),
    isOrdered: true,
  },
  sendToJob: {
    ...CHANGE,
    path: '/queue/send',
    summary: 'Send a message to a job, waking the job if it is waiting for it',
    body: json<SendRequest>(),
    output: json<SendResponse>(),
  },
  drainQueue: {
    ...CHANGE,
    path: '/queue/drain',
    summary: "Remove a queue's first waiting jobs, keeping its schedules and limits",
    body: json<DrainRequest>(),
    output: json<DrainResponse>(),
  },
  configureQueue: {
    ...CONFIGURE,
    method: 'POST',
    path: '/queue/configure',
    summary: "Set a queue's concurrency or rate limit, or pause or resume it",
    body: json<ConfigureRequest>(),
    output: json<QueueSettings>(),
  },
  pollQueues: {
    ...INSPECT,
    method: 'POST',
    path: '/queue/poll',
    summary: 'Long-poll several queues for available jobs, ended claims and results',
    query: ['waitMs'],
    body: json<PollRequest>(),
    output: json<PollResponse>(),
    isLongPoll: true,
  },
  waitForJobs: {
    ...INSPECT,
    path: '/queue/wait',
    summary: 'Wait until a queue has a job to claim',
    query: ['key', 'waitMs'],
    output: json<{ readonly ready: boolean }>(),
    isLongPoll: true,
  },
  queue: {
    ...INSPECT,
    path: '/queue',
    summary: "Count a queue's jobs",
    query: ['key', 'consistency'],
    output: json<QueueStats>(),
  },
  queues: {
    ...INSPECT,
    path: '/queues',
    summary: 'List queues with their counts, a page at a time',
    query: ['prefix', 'limit', 'cursor', 'consistency'],
    output: json<QueuesResponse>(),
  },
  jobs: {
    ...INSPECT,
    path: '/queue/jobs',
    summary: "List a queue's jobs in one state, a page at a time",
    query: ['key', 'state', 'limit', 'cursor', 'consistency'],
    output: json<JobsResponse>(),
  },
  job: {
    ...INSPECT_JOB,
    path: '/queue/job',
    summary: 'Read a job by its id',
    query: ['key', 'id', 'consistency'],
    output: json<JobDetails>(),
  },
  jobResult: {
    ...INSPECT_JOB,
    path: '/queue/result',
    summary: 'Wait until a job is completed, cancelled or dead, and read it',
    query: ['key', 'id', 'waitMs'],
    output: json<JobDetails>(),
    isLongPoll: true,
  },
  steps: {
    ...INSPECT,
    path: '/queue/steps',
    summary: 'List the steps and messages of a job, a page at a time',
    query: ['key', 'id', 'limit', 'cursor', 'consistency', 'journal'],
    output: json<StepsResponse>(),
  },
  queueActivity: {
    ...INSPECT,
    path: '/queue/activity',
    summary: "List a queue's workers, and its completed and failed jobs per minute",
    query: ['key', 'consistency'],
    output: json<QueueActivity>(),
  },
  schedules: {
    ...INSPECT,
    path: '/queue/schedules',
    summary: 'List the schedules of a queue, a page at a time',
    query: ['key', 'limit', 'cursor', 'consistency'],
    output: json<SchedulesResponse>(),
  },
  putSchedule: {
    ...CHANGE_SCHEDULE,
    method: 'POST',
    summary: 'Create or replace a schedule, which adds a job at each scheduled time',
    body: json<ScheduleRequest>(),
    output: json<Schedule>(),
  },
  deleteSchedule: {
    ...CHANGE_SCHEDULE,
    method: 'DELETE',
    summary: 'Delete a schedule, keeping the jobs that it added',
    query: ['key', 'name'],
    output: json<{ readonly deleted: boolean }>(),
  },
} as const satisfies Record<string, OperationSpec>;
