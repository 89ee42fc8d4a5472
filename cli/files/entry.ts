/** An entry to import: a key, a value as text or base64, and an optional time to live. */

import { keyError } from '../../api/limits.js';
import { parseJson, type Value } from '../value.js';

export interface Entry {
  readonly key: string;
  readonly value: Value;
  readonly ttlMs?: number;
}

export interface EntryWithLine {
  readonly entry: Entry;
  /** The line in the file, from 1. */
  readonly line: number;
}

export class LineError extends Error {
  readonly line: number;

  constructor(line: number, message: string, cause?: unknown) {
    super(message, { cause });
    this.line = line;
  }
}

/** Runs `action`, and adds the line number to its errors. */
export function atLine<T>(line: number, action: () => T): T {
  try {
    return action();
  } catch (error) {
    throw error instanceof Error ? new LineError(line, error.message, error) : error;
  }
}

export const FIELDS = ['key', 'value', 'valueBase64', 'ttlMs'] as const;

/** Finds the field for a name, which may be written as `Key`, ` value ` or `ttl_ms`. */
export function fieldOf<T extends string>(name: string, fields: readonly T[]): T | undefined {
  const normalise = (text: string) => text.toLowerCase().replace(/[\s_-]/g, '');
  return fields.find((field) => normalise(field) === normalise(name));
}

/** Padded standard base64 (RFC 4648 §4). `Buffer.from` would ignore invalid characters. */
function isBase64(text: string): boolean {
  // A pattern that repeats a group of four overflows the stack on a large value.
  return text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
}

/** Parses an entry in JSON; throws if it is invalid. */
export function parseEntry(text: string): Entry {
  const document = parseJson(text, '');
  if (typeof document !== 'object' || document === null || Array.isArray(document)) {
    throw new Error('expected an object with "key" and "value"');
  }
  const fields = new Map<string, unknown>();
  for (const [name, value] of Object.entries(document)) {
    const field = fieldOf(name, FIELDS);
    // Ignoring a field would lose data.
    if (field === undefined || fields.has(field))
      throw new Error(`unknown field ${JSON.stringify(name)}; expected "key" and "value"`);
    fields.set(field, value);
  }
  return entryOf(Object.fromEntries(fields));
}

/** Checks the fields of an entry. */
export function entryOf({ key, value, valueBase64, ttlMs }: Record<string, unknown>): Entry {
  if (typeof key !== 'string') throw new Error(`"key" must be a string${quotingHint(key)}`);
  const fault = keyError(key);
  if (fault !== undefined) throw new Error(`"key" ${fault}`);
  return {
    key,
    value: valueOf(value, valueBase64),
    ...(ttlMs === undefined ? {} : { ttlMs: ttlOf(ttlMs) }),
  };
}

/** Text must be digits: 60.000 means sixty thousand in some languages, and sixty in others. */
function ttlOf(ttlMs: unknown): number {
  const ms = typeof ttlMs === 'string' && /^\s*\d+\s*$/.test(ttlMs) ? Number(ttlMs) : ttlMs;
  if (Number.isSafeInteger(ms) && Number(ms) > 0) return Number(ms);
  throw new Error(`"ttlMs" must be a positive integer, in digits only, not ${JSON.stringify(ttlMs)}`);
}

function valueOf(value: unknown, valueBase64: unknown): Value {
  if ((value === undefined) === (valueBase64 === undefined)) {
    throw new Error('expected one of "value" and "valueBase64"');
  }
  if (valueBase64 === undefined) {
    if (typeof value !== 'string') throw new Error(`"value" must be a string${quotingHint(value)}`);
    if (!value.isWellFormed())
      throw new Error('"value" must not contain a lone surrogate; use "valueBase64"');
    return value;
  }
  if (typeof valueBase64 !== 'string' || !isBase64(valueBase64)) {
    throw new Error('"valueBase64" must be a string of padded base64');
  }
  return Buffer.from(valueBase64, 'base64');
}

/** Suggests how to write a number or an object as a string, unless that is too long. */
function quotingHint(value: unknown): string {
  if (value === undefined || value === null) return '';
  const text = JSON.stringify(JSON.stringify(value));
  return text.length > 60 ? ', with JSON in it escaped' : `: write ${text}`;
}
