/**
 * The records of queues are JSON, so that `kv get` and watches show them. Whoever may write a key
 * can put anything there, so decoding checks every field, and never throws.
 */

import { DATE_MS_MAX } from '../../api/write-options.js';
import { TTL_MS_MAX } from '../../api/limits.js';
import {
  JOB_ERROR_LENGTH_MAX,
  QUEUE_KEY_BYTES_MAX,
  jobIdError,
  jobLabelError,
  queueKeyError,
} from '../../api/queues.js';
import { asBuffer } from '../kv/codec/cursor.js';

type Check = (field: unknown) => boolean;

interface Checks<T> {
  readonly byName: ReadonlyMap<string, Check>;
  readonly names: readonly (keyof T & string)[];
  readonly required: readonly (keyof T & string)[];
}

export const between =
  (min: number, max: number): Check =>
  (field) =>
    typeof field === 'number' && Number.isInteger(field) && field >= min && field <= max;
export const text =
  (isValid: (field: string) => boolean): Check =>
  (field) =>
    typeof field === 'string' && field.isWellFormed() && isValid(field);
export const textUpTo = (lengthMax: number): Check => text(({ length }) => length <= lengthMax);
export const among =
  (...values: readonly unknown[]): Check =>
  (field) =>
    values.includes(field);
export const optional =
  (check: Check): Check =>
  (field) =>
    field === undefined || check(field);
export const arrayOf =
  (check: Check, lengthMax: number): Check =>
  (field) =>
    Array.isArray(field) && field.length <= lengthMax && field.every(check);

export const COUNT = between(0, Number.MAX_SAFE_INTEGER);
export const DURATION = between(0, TTL_MS_MAX);
export const TIME = between(0, DATE_MS_MAX);
export const FLAG = among(undefined, true, false);
export const LABEL = text((label) => jobLabelError(label) === undefined);
export const ERROR = optional(textUpTo(JOB_ERROR_LENGTH_MAX));
/** A key of many control characters, which JSON escapes, would not fit into a record. */
export const JOB_REF = {
  key: text((key) => queueKeyError(key) === undefined && encodeJson(key).length <= 2 * QUEUE_KEY_BYTES_MAX),
  id: text((id) => jobIdError(id) === undefined),
};
export const RETRY = { maxAttempts: COUNT, backoffMs: DURATION, backoffMaxMs: DURATION };

export function listChecks<T>(checks: Readonly<Record<keyof T & string, Check>>): Checks<T> {
  const names = Object.keys(checks) as (keyof T & string)[];
  return {
    byName: new Map(Object.entries<Check>(checks)),
    names,
    required: names.filter((name) => !checks[name](undefined)),
  };
}

export function passes<T>(checks: Checks<T>, parsed: unknown): parsed is T {
  if (typeof parsed !== 'object' || parsed === null) return false;
  const fields = parsed as Record<string, unknown>;
  for (const name in fields)
    if (fields[name] !== undefined && checks.byName.get(name)?.(fields[name]) === false) return false;
  return checks.required.every((name) => fields[name] !== undefined);
}

/** An object without unknown fields, which `pickFields` would not drop within another one. */
export function exactly<T>(fields: Readonly<Record<keyof T & string, Check>>): Check {
  const checks = listChecks<T>(fields);
  return (field) => passes(checks, field) && Object.keys(field as object).length === checks.names.length;
}

/** Only the known fields, in the order of `checks`, so that equal records have equal bytes. */
export function pickFields<T>(checks: Checks<T>, source: Partial<Record<keyof T, unknown>>): T {
  const picked: Partial<Record<keyof T, unknown>> = {};
  for (const name of checks.names) if (source[name] !== undefined) picked[name] = source[name];
  return picked as T;
}

/** Undefined if the value is too long, or no JSON. */
export function parseJson(value: Uint8Array, bytesMax: number): unknown {
  if (value.length === 0 || value.length > bytesMax) return undefined;
  try {
    return JSON.parse(asBuffer(value).toString());
  } catch {
    return undefined;
  }
}

export function encodeJson(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}

export function decodeRecord<T>(checks: Checks<T>, value: Uint8Array, bytesMax: number): T | undefined {
  const parsed = parseJson(value, bytesMax);
  return passes(checks, parsed) ? parsed : undefined;
}
