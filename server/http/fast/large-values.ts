/**
 * Handles large values in JSON without converting them to strings, unless they have escapes. V8
 * allocates memory from the system for each long string, and returns it soon after, which costs
 * more than all other processing of the value. `http.fastPath: false` switches it off.
 * Measured: reading a body with a value of 512 KiB takes 0.2 ms of CPU time instead of 5, answering
 * with one 0.1 instead of 5 (Node.js 20).
 */

import { isUtf8 } from 'node:buffer';
import { parseJsonObject } from '../body.js';
import type { ValueBody, ValueCodec } from '../routes/request.js';
import { stringifyInSlices } from '../time-slices.js';

/** Smaller values gain nothing. */
const LARGE_BYTES = 4096;

const QUOTE = 0x22;
const BACKSLASH = 0x5c;

export const largeValueCodec: ValueCodec = {
  parse: splitValue,
  stringify: (before, value, after) =>
    value.length < LARGE_BYTES ? undefined : stringifyLarge(before, value, after),
};

async function stringifyLarge(before: object, value: Buffer, after: object): Promise<Buffer[] | undefined> {
  const parts = joinValue(before, value, after);
  return parts ?? ((await escapeValue(value)) ? joinValue(before, value, after) : undefined);
}

/**
 * Splits a body into its `value` and the rest, in which `value` is empty. Returns undefined, and
 * leaves it to `parseJsonObject`, unless it is a valid, flat object with a large `value`.
 */
export function splitValue(bytes: Buffer): Required<ValueBody> | undefined {
  if (bytes.length < LARGE_BYTES) return undefined;
  const start = startOfValue(bytes);
  if (start === undefined) return undefined;
  const end = endOfString(bytes, start);
  if (end < start + LARGE_BYTES) return undefined;
  try {
    const value = parseString(bytes.subarray(start, end));
    const body = parseJsonObject(Buffer.concat([bytes.subarray(0, start), bytes.subarray(end)]));
    // Otherwise the value may belong to a nested object.
    const isFlat = Object.values(body).every((member) => typeof member !== 'object');
    return value !== undefined && isFlat && body['value'] === '' ? { body, value } : undefined;
  } catch {
    return undefined;
  }
}

/** The index of the closing quote, or -1. */
function endOfString(bytes: Buffer, start: number): number {
  const quote = bytes.indexOf(QUOTE, start);
  if (bytes[quote - 1] !== BACKSLASH) return quote;
  for (let at = start; at < bytes.length; at += 1) {
    if (bytes[at] === BACKSLASH) at += 1;
    else if (bytes[at] === QUOTE) return at;
  }
  return -1;
}

/** Decodes a JSON string without its quotes. Undefined unless it is valid Unicode. */
function parseString(json: Buffer): Buffer | undefined {
  if (isVerbatim(json)) return json;
  if (!isUtf8(json)) return undefined;
  const text = String(JSON.parse(`"${json.toString()}"`));
  return text.isWellFormed() ? Buffer.from(text) : undefined;
}

/**
 * Finds the start of the string after the first `"value":`. In valid JSON this is always a name,
 * unless its first quote is escaped.
 */
function startOfValue(bytes: Buffer): number | undefined {
  const name = bytes.indexOf('"value"');
  if (name < 1 || bytes[name - 1] === BACKSLASH) return undefined;
  const colon = /^"value"[ \t\r\n]*:[ \t\r\n]*"/.exec(bytes.toString('latin1', name, name + 32));
  return colon === null ? undefined : name + colon[0].length;
}

/** The state's cache returns the same Buffer for further reads of a value of this size. */
const CACHED_BYTES_MIN = 16 * 1024;
/** The escaped JSON text of such values, without the quotes. */
const texts = new WeakMap<Buffer, Buffer>();

/**
 * Builds the JSON of an object with the members of `before`, the value, and those of `after`, in
 * parts that are written without copying. Undefined if the value needs escaping, and `escapeValue`
 * was not called for it.
 */
export function joinValue(before: object, value: Buffer, after: object): Buffer[] | undefined {
  const text = textOf(value);
  if (text === undefined) return undefined;
  const head = `${JSON.stringify(before).slice(0, -1)},"value":"`;
  return [Buffer.from(head), text, Buffer.from(`",${JSON.stringify(after).slice(1)}`)];
}

function textOf(value: Buffer): Buffer | undefined {
  const known = texts.get(value);
  if (known !== undefined || !isVerbatim(value)) return known;
  if (value.length >= CACHED_BYTES_MIN) texts.set(value, value);
  return value;
}

/** Caches the escaped value if it is text that may be read again soon; returns whether it did. */
export async function escapeValue(value: Buffer): Promise<boolean> {
  if (value.length < CACHED_BYTES_MIN || !isUtf8(value)) return false;
  const json = await stringifyInSlices(() => value.toString());
  texts.set(value, json.subarray(1, -1));
  return true;
}

/** Whether the value can be copied into a JSON string: valid UTF-8 without characters to escape. */
function isVerbatim(bytes: Buffer): boolean {
  return !bytes.includes(QUOTE) && !bytes.includes(BACKSLASH) && isUtf8(bytes) && !hasControl(bytes);
}

/**
 * Whether any byte is below 0x20. Checks four at a time: subtracting sets the top bit of such a
 * byte.
 */
function hasControl(bytes: Buffer): boolean {
  const wordsAt = (4 - (bytes.byteOffset % 4)) % 4;
  const wordsEnd = bytes.length - ((bytes.length - wordsAt) % 4);
  const words = new Int32Array(bytes.buffer, bytes.byteOffset + wordsAt, (wordsEnd - wordsAt) / 4);
  let found = 0;
  // `for … of` takes five times as long.
  for (let at = 0; at < words.length; at += 1) {
    const word = words[at] ?? 0;
    found |= (word - 0x20202020) & ~word;
  }
  if ((found & 0x80808080) !== 0) return true;
  const isControl = (byte: number): boolean => byte < 0x20;
  return bytes.subarray(0, wordsAt).some(isControl) || bytes.subarray(wordsEnd).some(isControl);
}
