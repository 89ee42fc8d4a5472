/** Reads queues, jobs and schedules, page by page. */

import { type DeadJob, toDeadJob } from '../../../api/dead-jobs.js';
import { queueKey } from '../../../api/queues.js';
import type { StepInfo, JobStatus } from '../../../api/types/queues.js';
import { throwIfStopped } from '../../calls/stop-error.js';
import { createOperation, type Input } from '../../calls/operation.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import { checkOptions } from '../../settings.js';
import { type ResponseBody, stringField } from '../../transport/response.js';
import { bytesOf, innerKey, tryDecode } from '../encoding.js';
import { checkJobId, decodeFacts, parseJson, type QueueTarget, readRecords, withDates } from './encoding.js';
import type {
  JobListOptions,
  JobStep,
  QueueActivity,
  QueueReadOptions,
  QueueStats,
  QueueSummary,
  Schedule,
  StoredJob,
} from './types.js';

/** Each of these operations has its records in the field of its own name. */
type Listing = 'queues' | 'jobs' | 'schedules' | 'steps';
type Query = NonNullable<Input<'queues'>['query']> &
  NonNullable<Input<'jobs'>['query']> &
  NonNullable<Input<'steps'>['query']>;

async function* listPages<T>(
  namespace: Namespace<unknown>,
  name: Listing,
  filter: Query,
  decode: (record: ResponseBody) => T,
  options: QueueReadOptions,
): AsyncGenerator<readonly T[], void> {
  checkOptions('queueRead', options);
  const consistency = namespace.consistencyFor(options);
  const read = (body: ResponseBody) => ({
    records: readRecords<ResponseBody>(body, name).map(decode),
    next: body['cursor'] === null ? undefined : stringField(body, 'cursor'),
  });
  let cursor: string | undefined;
  do {
    const query = { ...filter, consistency, cursor };
    const { records, next } = await namespace.call(createOperation(name, { query }, read), options);
    yield records;
    cursor = next;
  } while (cursor !== undefined);
}

async function* flatten<T>(
  pages: AsyncIterable<readonly T[]>,
  options: CallOptions,
): AsyncGenerator<T, void> {
  for await (const page of pages)
    for (const record of page) {
      throwIfStopped(options.signal);
      yield record;
    }
}

export function listQueues(namespace: Namespace<unknown>, options: QueueReadOptions) {
  const decode = ({ key, ...stats }: ResponseBody): QueueSummary => {
    const inner = innerKey(namespace.prefix, key);
    const name = inner.split('/').at(-2) ?? '';
    return { name, namespace: inner.slice(0, -queueKey(name).length), ...decodeStats(stats) };
  };
  const prefix = namespace.prefix === '' ? undefined : namespace.prefix;
  return flatten(listPages(namespace, 'queues', { prefix }, decode, options), options);
}

export async function* listJobs<J>(
  { namespace, key, codec }: QueueTarget<J> & { readonly namespace: Namespace<unknown> },
  state: JobStatus,
  options: JobListOptions,
): AsyncGenerator<StoredJob<J>, void> {
  checkOptions('jobs', options);
  const { onDecodeError, ...rest } = options;
  const decode = (record: ResponseBody): StoredJob<Uint8Array> => {
    const { value, valueBase64, revision, ...job } = record;
    return {
      ...decodeFacts(job),
      id: stringField(job, 'id'),
      value: bytesOf(record),
    } as StoredJob<Uint8Array>;
  };
  for await (const job of flatten(listPages(namespace, 'jobs', { key, state }, decode, rest), rest)) {
    const decoded = tryDecode(codec, job.id, job.value, onDecodeError);
    if (decoded !== undefined) yield { ...job, ...decoded };
  }
}

/** Without their values, which may be the very reason why they are dead. */
export function listDeadJobs(namespace: Namespace<unknown>, key: string, options: CallOptions) {
  const decode = (record: ResponseBody) =>
    toDeadJob({ ...(record as unknown as DeadJob), id: stringField(record, 'id') });
  const linearizable = { ...options, consistency: 'linearizable' } as const;
  return listPages(namespace, 'jobs', { key, state: 'dead' }, decode, linearizable);
}

export function listSchedules(namespace: Namespace<unknown>, key: string, options: QueueReadOptions) {
  return flatten(listPages(namespace, 'schedules', { key }, decodeSchedule, options), options);
}

export async function readStats(
  namespace: Namespace<unknown>,
  key: string,
  options: QueueReadOptions,
): Promise<QueueStats> {
  checkOptions('queueRead', options);
  const query = { key, consistency: namespace.consistencyFor(options) };
  return namespace.call(createOperation('queue', { query }, decodeStats), options);
}

export async function readActivity(
  namespace: Namespace<unknown>,
  key: string,
  options: QueueReadOptions,
): Promise<QueueActivity> {
  checkOptions('queueRead', options);
  const query = { key, consistency: namespace.consistencyFor(options) };
  const read = (body: ResponseBody) =>
    ({
      workers: readRecords(body, 'workers'),
      minutes: readRecords<ResponseBody>(body, 'minutes').map(withDates),
    }) as unknown as QueueActivity;
  return namespace.call(createOperation('queueActivity', { query }, read), options);
}

/** The steps and messages of a job, as they are stored. */
export async function fetchSteps(
  namespace: Namespace<unknown>,
  key: string,
  id: string,
  options: QueueReadOptions,
): Promise<StepInfo[]> {
  const steps: StepInfo[] = [];
  const decode = (record: unknown) => record as StepInfo;
  for await (const page of listPages(namespace, 'steps', { key, id: checkJobId(id) }, decode, options))
    steps.push(...page);
  return steps;
}

/** The records of a job's journal from a cursor on, and the cursor for those that will follow. */
export async function fetchJournal(
  { namespace, key }: { readonly namespace: Namespace<unknown>; readonly key: string },
  { id, isNumbered, cursor }: { id: string; isNumbered: boolean; cursor: string | undefined },
  limits: CallOptions,
): Promise<{ steps: StepInfo[]; cursor?: string }> {
  const consistency = 'linearizable';
  if (!isNumbered) return { steps: await fetchSteps(namespace, key, id, { ...limits, consistency }) };
  const read = (body: ResponseBody) => ({
    records: readRecords<StepInfo>(body, 'steps'),
    next: stringField(body, 'cursor'),
    more: body['more'] === true,
  });
  for (let steps: StepInfo[] = [], from = cursor; ;) {
    const query = { key, id, consistency, journal: 'true', cursor: from };
    const { records, next, more } = await namespace.call(createOperation('steps', { query }, read), limits);
    [steps, from] = [steps.concat(records), next];
    if (!more) return { steps, cursor: next };
  }
}

export function decodeSteps(steps: StepInfo[]): JobStep[] {
  return steps.map(
    ({ value, valueBase64, number, ttlMs, mark, after, holdMs, ...step }) =>
      ({ ...withDates(step), value: parseJson(value) }) as unknown as JobStep,
  );
}

function decodeStats({ key, ...stats }: ResponseBody): QueueStats {
  if (typeof stats['waiting'] !== 'number') throw new Error('the job counts are missing');
  return stats as unknown as QueueStats;
}

export function decodeSchedule(record: ResponseBody): Schedule {
  return { ...withDates(record), name: stringField(record, 'name') } as unknown as Schedule;
}
