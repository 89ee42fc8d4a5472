/** An entry to import: a key, a value as text or base64, and an optional expiry. */

import { duplicateName } from '../../../api/json/scan.js';
import { keyError, ttlError } from '../../../api/limits.js';
import { messageOf } from '../../../configs/problem.js';
import { readDate } from '../date.js';
import type { DateOrder } from '../time.js';
import type { Value } from '../value.js';
import { decodeFields, findOrigin, isBase64, type Fields, type UnknownField } from './other-stores.js';

export interface Entry {
  readonly key: string;
  readonly value: Value;
  readonly ttlMs?: number;
  /** Only with `ttlMs`. */
  readonly pauseTtl?: true;
  /** In place of `ttlMs`. */
  readonly expiresAt?: number;
  /** The zone of this machine, if `expiresAt` was written without one. */
  readonly assumedZone?: string;
}

export interface EntryWithLine {
  readonly entry: Entry;
  /** The line in the file, from 1. */
  readonly line: number;
}

/** Is told about a part of the input that is left out, such as `the column "remark"`. */
export type OnIgnored = (line: number, what: string) => void;

/** Whether a record of this many characters can hold a value that the cluster accepts. */
export type FitsRecord = (characters: number) => Promise<boolean>;

export const RECORD_TOO_LONG = 'is too long: check for a missing closing quote, or raise limits.valueBytes';

export const ETCD_RESPONSE =
  'this is an etcd response: use --from-etcd URL, or extract its entries with "jq .kvs" and import those';

export class LineError extends Error {
  readonly line: number;

  constructor(line: number, message: string, cause?: unknown) {
    super(message, { cause });
    this.line = line;
  }
}

/** The error for an invalid line. A NUL doesn't make a line invalid: `kv export` writes them. */
export function rejectLine(line: number, text: string, reason: string, cause?: unknown): LineError {
  const hint = 'this line contains NUL characters, as in UTF-16 or UTF-32: save the whole file as UTF-8';
  return new LineError(line, text.includes('\0') ? `${hint} (${reason})` : reason, cause);
}

/** Runs `action`, which reads a line's `text`, and adds the line number to its errors. */
export function atLine<T>(line: number, text: string, action: () => T): T {
  try {
    return action();
  } catch (error) {
    throw error instanceof Error ? rejectLine(line, text, error.message, error) : error;
  }
}

/** Such a file often has passwords, so a message with this hint quotes none of its text. */
export const SETTINGS_HINT = 'to load settings from a .env, JSON or YAML file, use `kv apply PREFIX FILE`';

export const FIELDS = ['key', 'value', 'valueBase64', 'ttlMs', 'pauseTtl', 'expiresAt'] as const;

/** Names may be written as `Key`, ` value ` or `ttl_ms`. */
export function normalizeName(name: string): string {
  return name.toLowerCase().replace(/[\s_-]/g, '');
}

/** Longer than a name with any spacing; spares large values the search. */
const NAME_LENGTH_MAX = 64;

export function fieldOf<T extends string>(name: string, fields: readonly T[]): T | undefined {
  if (name.length > NAME_LENGTH_MAX) return undefined;
  const normalized = normalizeName(name);
  return fields.find((field) => field.toLowerCase() === normalized);
}

/** Throws for an unknown name that is meant for the store: without it, entries would be wrong. */
export function checkIgnorable(kind: 'column' | 'field', name: string): void {
  const normalized = normalizeName(name);
  const unknown = `unknown ${kind} ${JSON.stringify(name)}`;
  if (/^(ttl|timetolive|expir|lease)/.test(normalized))
    throw new Error(
      `${unknown}: use "ttlMs" for a time to live in milliseconds or "expiresAt" for a date, or ` +
        'remove it to import the keys without an expiry',
    );
  if (/base64|b64|^encoding$/.test(normalized))
    throw new Error(`${unknown}: use "valueBase64" for binary values, or remove it`);
}

/** The end of an error of `JSON.parse`, with a part of the input that may be a secret. */
const QUOTED_INPUT = /, (?:\.{3})?".* is not valid JSON$/s;

function parseDocument(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new Error(`not JSON: ${messageOf(error).replace(QUOTED_INPUT, '')}`, { cause: error });
  }
}

/** Parses an entry in JSON; throws if it is invalid. */
export function parseEntry(text: string, onIgnored?: (what: string) => void, order?: DateOrder): Entry {
  const document = parseDocument(text);
  if (typeof document !== 'object' || document === null || Array.isArray(document)) {
    throw new Error('expected an object with "key" and "value"');
  }
  const twice = duplicateName(text);
  if (twice !== undefined) throw new Error(`duplicate field ${JSON.stringify(twice)}; remove one`);
  if ('header' in document && 'kvs' in document) throw new Error(ETCD_RESPONSE);
  if (!Object.keys(document).some((name) => fieldOf(name, ['key', 'value'])))
    throw new Error(`this object has no "key" or "value" field; ${SETTINGS_HINT}`);
  const fields: Record<string, unknown> = {};
  const unknown: UnknownField[] = [];
  for (const [name, value] of Object.entries(document)) {
    const field = fieldOf(name, FIELDS);
    if (field === undefined) {
      checkIgnorable('field', name);
      unknown.push({ name, normalized: normalizeName(name), value });
    } else if (field in fields) {
      throw new Error(`duplicate field "${field}"; remove one`);
    } else if (value !== null) {
      // Data frames and databases write null for a missing field.
      fields[field] = value;
    }
  }
  const origin = findOrigin(fields, unknown);
  for (const { name } of unknown) {
    const note =
      name === origin?.marker ? `; this is an export from ${origin.store}, so its base64 is decoded` : '';
    onIgnored?.(`the field ${JSON.stringify(name)}${note}`);
  }
  return entryOf(origin === undefined ? fields : decodeFields(fields, origin), order);
}

/** Checks the fields of an entry. */
export function entryOf(
  { key, value, valueBase64, ttlMs, pauseTtl, expiresAt }: Fields,
  order?: DateOrder,
): Entry {
  if (typeof key !== 'string') throw new Error(`"key" must be a string${quotingHint(key)}`);
  const fault = keyError(key);
  if (fault !== undefined) throw new Error(`"key" ${fault}`);
  return {
    key,
    value: valueOf(value, valueBase64),
    ...readExpiry(ttlMs, expiresAt, order),
    ...readPause(pauseTtl, ttlMs !== undefined && expiresAt === undefined),
  };
}

/** `expiresAt` wins over `ttlMs`: a listing has both, and its `ttlMs` is outdated by now. */
function readExpiry(
  ttlMs: unknown,
  expiresAt: unknown,
  order: DateOrder | undefined,
): Omit<Entry, 'key' | 'value'> {
  if (expiresAt === undefined) return ttlMs === undefined ? {} : { ttlMs: ttlOf(ttlMs) };
  const refuse = (fault: string): never => {
    throw new Error(`"expiresAt" ${fault}`);
  };
  const { timeMs, ...zone } = readDate(expiresAt, refuse, { order, orderOption: '--date-order' });
  return { expiresAt: timeMs, ...zone };
}

/** Spreadsheets and data frames write a flag as `TRUE`, `True`, `1` or `1.0`. */
function readPause(given: unknown, hasTtl: boolean): Pick<Entry, 'pauseTtl'> {
  const text = typeof given === 'string' ? given.trim() : JSON.stringify(given ?? false);
  if (/^(?:false|0(?:\.0)?|)$/i.test(text)) return {};
  if (!/^(?:true|1(?:\.0)?)$/i.test(text))
    throw new Error(`"pauseTtl" must be true, false, 1 or 0, not ${JSON.stringify(text.slice(0, 40))}`);
  if (!hasTtl) throw new Error('"pauseTtl" requires "ttlMs", and can\'t be combined with "expiresAt"');
  return { pauseTtl: true };
}

/**
 * Text must be digits, end like the 60000.0 of a data frame, or be the 8.64E+07 of a spreadsheet.
 * 60.000 means sixty thousand in some languages, and sixty in others.
 */
const TTL_TEXT = /^\d+(?:[.,]00?|(?:[.,]\d+)?e\+?\d+)?$/i;
/** A separator that stands twice, or that is never a decimal sign, can only mark thousands. */
const THOUSANDS = /^[1-9]\d{0,2}(?:([.,])\d{3}(?:\1\d{3})+|(?:[\s'’_]\d{3})+)$/;

function parseTtlText(text: string): number {
  if (THOUSANDS.test(text)) return Number(text.replace(/\D/g, ''));
  return TTL_TEXT.test(text) ? Number(text.replace(',', '.')) : NaN;
}

function ttlOf(ttlMs: unknown): number {
  const ms = typeof ttlMs === 'string' ? parseTtlText(ttlMs.trim()) : ttlMs;
  if (!Number.isInteger(ms) || Number(ms) <= 0)
    throw new Error(`"ttlMs" must be a positive integer, in digits only, not ${JSON.stringify(ttlMs)}`);
  const fault = ttlError(ms);
  if (fault !== undefined) throw new Error(`"ttlMs" ${fault}`);
  return Number(ms);
}

function valueOf(value: unknown, valueBase64: unknown): Value {
  if (value === undefined && valueBase64 === undefined)
    throw new Error('expected one of "value" and "valueBase64"');
  if (value !== undefined && valueBase64 !== undefined)
    throw new Error('both "value" and "valueBase64" are set; remove one');
  if (valueBase64 === undefined) {
    if (typeof value !== 'string') throw new Error(`"value" must be a string${quotingHint(value)}`);
    if (!value.isWellFormed())
      throw new Error('"value" must not contain a lone surrogate; use "valueBase64"');
    return value;
  }
  if (!isBase64(valueBase64)) {
    throw new Error('"valueBase64" must be a string of padded base64');
  }
  return Buffer.from(valueBase64, 'base64');
}

/** Suggests how to write a number or an object as a string, unless that is too long. */
function quotingHint(value: unknown): string {
  if (value === undefined || value === null) return '';
  const text = JSON.stringify(JSON.stringify(value));
  // Parsing may have rounded a long number.
  if (/\d{16}|e\+/.test(text) && typeof value === 'number') return ': put it in quotes';
  return text.length > 60 || /\d{16}/.test(text) ? '; escape any JSON inside it' : `: write ${text}`;
}
