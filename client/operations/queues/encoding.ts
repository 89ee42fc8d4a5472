/** Converts jobs and their options to requests, and responses to results. */

import {
  RUN_OPTIONS,
  RUN_OPTION_NAMES,
  type RunOptionKind,
  type RunOptionName,
  type WireRunOptions,
} from '../../../api/job-options.js';
import { JOB_PRIORITY_MAX, JOB_RESULT_BYTES_MAX, jobIdError, jobLabelError } from '../../../api/queues.js';
import type { ConfigureRequest, NewJob } from '../../../api/types/queues.js';
import type { Codec } from '../../codec.js';
import { createError, invalidArgument, messageOf } from '../../errors.js';
import { isRecord, stringifyChecked } from '../../json.js';
import {
  checkCount,
  checkDuration,
  checkFlag,
  checkKnownOptions,
  checkOptions,
  checkTtl,
  toMs,
} from '../../settings.js';
import type { ResponseBody } from '../../transport/response.js';
import { checkDate, encodeValue, nonEmptyString, wireValue } from '../encoding.js';
import type { QueueLimits } from './types.js';
import type { JobOptions, QueueFor, RunOptions } from '../../job-types.js';

/** What a transaction needs to know of a queue. */
export interface QueueTarget<J> {
  /** The prefix of its keys, with the namespace. */
  readonly key: string;
  readonly codec: Codec<J>;
  readonly resultCodec: Codec<unknown>;
  readonly defaults: JobOptions;
}

const targets = new WeakMap<object, unknown>();

export function registerQueue<J>(queue: QueueFor<J>, target: QueueTarget<J>): void {
  targets.set(queue, target);
}

/** Throws an `InvalidArgumentError` for anything but a queue. */
export function findQueueTarget<J>(queue: QueueFor<J>): QueueTarget<J> {
  const target = targets.get(queue);
  if (target === undefined) throw invalidArgument('queue', 'queue must be the result of kv.queue(name)');
  return target as QueueTarget<J>;
}

export function encodeJob<J>({ codec, defaults }: QueueTarget<J>, value: J, options: JobOptions): NewJob {
  const id = options.id === undefined ? undefined : checkJobId(options.id);
  const delayMs = checkWait('delayMs', options.delayMs);
  const runAt = options.runAt === undefined ? undefined : checkDate('runAt', options.runAt);
  if (runAt !== undefined && delayMs !== undefined)
    throw invalidArgument('runAt', "runAt can't be combined with delayMs");
  const keepIdMs = checkDelay('keepIdMs', options.keepIdMs ?? defaults.keepIdMs);
  const replace = checkFlag('replace', options.replace, false);
  if (replace && id === undefined)
    throw invalidArgument('replace', 'replace needs the id of the job to replace');
  return {
    ...wireValue(encodeValue(codec, value)),
    ...(id !== undefined && { id }),
    ...(delayMs !== undefined && { delayMs }),
    ...(runAt !== undefined && { runAt }),
    ...(keepIdMs !== undefined && { keepIdMs }),
    ...(replace && { replace }),
    ...(options.dedupe !== undefined && { dedupe: encodeDedupe(options.dedupe, id) }),
    ...encodeRunOptions(options, defaults),
  };
}

const RUN_CHECKS: Record<RunOptionKind, (name: string, value: unknown) => unknown> = {
  label: (name, value) => checkLabel(name, value as string),
  priority: checkPriority,
  timeout: (name, value) => Math.ceil(checkDuration(name, value, 0)),
  ttl: checkTtl,
  delay: checkDelay,
};

export function encodeRunOptions(options: RunOptions, defaults: RunOptions) {
  const maxAttempts = checkCount('maxAttempts', options.maxAttempts ?? defaults.maxAttempts);
  const backoffMs = checkDelay('backoffMs', options.backoffMs ?? defaults.backoffMs);
  const backoffMaxMs = checkDelay('backoffMaxMs', options.backoffMaxMs ?? defaults.backoffMaxMs);
  const checked: Partial<Record<RunOptionName, unknown>> = {};
  for (const name of RUN_OPTION_NAMES) {
    const value = options[name] ?? defaults[name];
    if (value !== undefined) checked[name] = RUN_CHECKS[RUN_OPTIONS[name].kind](name, value);
  }
  return {
    ...(maxAttempts !== undefined && { maxAttempts }),
    ...(backoffMs !== undefined && { backoffMs }),
    ...(backoffMaxMs !== undefined && { backoffMaxMs }),
    ...(checked as WireRunOptions),
  };
}

function encodeDedupe(dedupe: NonNullable<JobOptions['dedupe']>, id: string | undefined) {
  if (id !== undefined) throw invalidArgument('dedupe', "dedupe can't be combined with id");
  checkKnownOptions(dedupe, ['key', 'keepLast'], 'dedupe.');
  return {
    key: checkLabel('dedupe.key', dedupe.key),
    keepLast: checkFlag('dedupe.keepLast', dedupe.keepLast, false),
  };
}

function checkPriority(name: string, priority: unknown): number {
  if (typeof priority === 'number' && Number.isInteger(priority) && Math.abs(priority) <= JOB_PRIORITY_MAX)
    return priority;
  throw invalidArgument(name, `${name} must be an integer from ${-JOB_PRIORITY_MAX} to ${JOB_PRIORITY_MAX}`);
}

export function encodeLimits(limits: QueueLimits): Omit<ConfigureRequest, 'key'> {
  checkOptions('queueLimits', limits);
  const concurrency = limits.concurrency === null ? null : checkCount('concurrency', limits.concurrency);
  const { rate } = limits;
  return {
    ...(concurrency !== undefined && { concurrency }),
    ...(rate !== undefined && { rate: rate === null ? null : encodeRate(rate) }),
  };
}

function encodeRate(rate: NonNullable<QueueLimits['rate']>) {
  checkKnownOptions(rate, ['max', 'perMs'], 'rate.');
  const [max, perMs] = [checkCount('rate.max', rate.max), checkTtl('rate.perMs', rate.perMs)];
  if (max !== undefined && perMs !== undefined) return { max, perMs };
  throw invalidArgument('rate', "rate needs max and perMs, as in { max: 5, perMs: '1s' }");
}

export function encodeEnqueue<J>(queue: QueueFor<J>, value: J, options: JobOptions) {
  checkOptions('atomicEnqueue', options);
  const target = findQueueTarget(queue);
  return { op: 'enqueue', key: target.key, ...encodeJob(target, value, options) };
}

export function encodeCancel(queue: QueueFor<never>, id: string) {
  return { op: 'cancel', key: findQueueTarget(queue).key, id: checkJobId(id) };
}

export function encodeSend(queue: QueueFor<never>, id: string, name: string, value: unknown) {
  const target = { key: findQueueTarget(queue).key, id: checkJobId(id), name: checkLabel('name', name) };
  // Sends null instead of undefined, which `receive` returns if no message arrived.
  return {
    op: 'send',
    ...target,
    value: stringifyJson(`the message ${JSON.stringify(name)}`, value) ?? 'null',
  };
}

/** For the name of a group, a worker, a step or a message. Throws an `InvalidArgumentError`. */
export function checkLabel(field: string, label: string): string {
  const fault = jobLabelError(nonEmptyString(field, label));
  if (fault === undefined) return label;
  throw invalidArgument(field, `${field} ${fault}`);
}

/** Undefined for what JSON leaves out. Throws a `KVError` that begins with `what`. */
export function stringifyJson(what: string, value: unknown): string | undefined {
  let text: unknown;
  try {
    text = stringifyChecked(value);
  } catch (cause) {
    throw invalidArgument('value', `${what} must be a JSON value: ${messageOf(cause)}`, cause);
  }
  return typeof text === 'string' ? checkResultSize(what, text) : undefined;
}

export function checkResultSize<T extends string | Uint8Array>(what: string, encoded: T): T {
  if (encoded.length * 3 <= JOB_RESULT_BYTES_MAX) return encoded;
  const { length } = typeof encoded === 'string' ? new TextEncoder().encode(encoded) : encoded;
  if (length <= JOB_RESULT_BYTES_MAX) return encoded;
  const message = `${what} is ${length} bytes, but the limit is ${JOB_RESULT_BYTES_MAX}; store it in a key, and use the key's name instead`;
  throw createError({ code: 'too-large', message });
}

/** Other clients may have stored text that is no JSON, which is returned as it is. */
export function parseJson(text: string | undefined): unknown {
  try {
    return text && JSON.parse(text);
  } catch {
    return text;
  }
}

/** What a listing and `get` tell about a job, besides its value and its result. */
export function decodeFacts({ progress, ...facts }: ResponseBody): ResponseBody {
  return { ...withDates(facts), ...(typeof progress === 'string' && { progress: parseJson(progress) }) };
}

/** Turns the fields that are times from milliseconds into dates. */
export function withDates(record: object): ResponseBody {
  return Object.fromEntries(
    Object.entries(record).map(([name, value]) => [
      name,
      /At$|^at$|^until$/.test(name) && typeof value === 'number' ? new Date(value) : value,
    ]),
  );
}

export function checkJobId(id: string): string {
  const fault = jobIdError(nonEmptyString('id', id));
  if (fault === undefined) return id;
  throw invalidArgument('id', `id ${fault}`);
}

/** It may be 0, and is rounded up, since it is often calculated. */
export function checkDelay(name: string, value: unknown): number | undefined {
  if (value === undefined) return undefined;
  const ms = toMs(name, value);
  if (typeof ms === 'number' && ms >= 0 && Number.isFinite(ms)) return Math.ceil(ms);
  throw invalidArgument(name, `${name} must be a finite number of milliseconds, at least 0`);
}

/** A wait that is calculated from a deadline may be negative, and is then over at once. */
export function checkWait(name: string, time: unknown): number | undefined {
  return checkDelay(name, typeof time === 'number' ? Math.max(0, time) : time);
}

/** An array of objects in a response, with this length if one is given; throws otherwise. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters
export function readRecords<T>(body: ResponseBody, field: string, length?: number): readonly T[] {
  const records: unknown = body[field];
  if (Array.isArray(records) && records.every(isRecord) && records.length === (length ?? records.length))
    return records as T[];
  throw new Error(`the field ${field} is missing or incomplete`);
}
