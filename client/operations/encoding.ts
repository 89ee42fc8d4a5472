/** Converts arguments to requests, and responses to results. */

import { keyError, mayOverlap } from '../../api/limits.js';
import {
  CONDITIONS,
  PAUSE_NEEDS_TTL,
  listOptions,
  newDateError,
  type OptionKind,
  type WireOptions,
  type WriteName,
} from '../../api/write-options.js';
import { type Codec, codecs, nameOfType } from '../codec.js';
import { createError, invalidArgument, KVError, messageOf } from '../errors.js';
import type { Namespace } from '../namespace.js';
import { fromBase64, toBase64 } from '../platform.js';
import { checkTtl, checkFlag } from '../settings.js';
import type { ResponseBody } from '../transport/response.js';
import type { KVEntry, KVKey } from '../types.js';
import { isBytes, isDate, isRecord } from '../json.js';

/** The key as it is stored. Throws an `InvalidArgumentError` for an invalid key. */
export function fullKey(prefix: string, key: unknown, field = 'key'): string {
  if (typeof key !== 'string') throw invalidArgument(field, `${field} must be a string`);
  const fault = keyError(key) ?? (prefix === '' ? undefined : keyError(prefix + key));
  if (fault === undefined) return prefix + key;
  const where = prefix === '' ? '' : `, including the namespace ${JSON.stringify(prefix)}`;
  throw invalidArgument(field, `${field} ${fault}${where}`);
}

/** Like `fullKey`, but in a namespace the prefix may be empty, and then stands for all its keys. */
export function fullPrefix({ prefix: own, settings }: Namespace<unknown>, prefix: unknown): string {
  refuseWildcard(settings, prefix);
  return prefix === '' && own !== '' ? own : fullKey(own, prefix, 'prefix');
}

/** Refuses a Redis-style prefix such as `users/*`, which would silently match nothing. */
export function refuseWildcard(client: { readonly literalPrefixes: boolean }, prefix: unknown): void {
  if (client.literalPrefixes || typeof prefix !== 'string' || !prefix.endsWith('*')) return;
  throw invalidArgument(
    'prefix',
    `prefixes don't support wildcards; pass ${JSON.stringify(prefix.slice(0, -1))}, or set the client's literalPrefixes if the * is part of the keys`,
  );
}

/** Refuses a range that would silently cover all keys or none. */
export function checkRange(
  { settings }: Namespace<unknown>,
  range: Readonly<Partial<Record<'prefix' | 'start' | 'end', unknown>>>,
): void {
  const { prefix } = range;
  refuseWildcard(settings, prefix);
  if ('prefix' in range && prefix === undefined)
    throw invalidArgument('prefix', "prefix is undefined; for all keys, omit it or pass ''");
  for (const name of ['start', 'end'] as const) {
    const bound = range[name];
    if (typeof prefix !== 'string' || typeof bound !== 'string' || bound === '' || bound.startsWith(prefix))
      continue;
    if (name === 'end' && isUpperBound(bound, prefix)) continue;
    const whole = JSON.stringify(prefix + bound);
    throw invalidArgument(
      name,
      `${name} must be a whole key within the prefix, as in ${whole}; or omit the prefix`,
    );
  }
}

/** Whether `end` is the first key after all that have the prefix, as `users0` is for `users/`. */
function isUpperBound(end: string, prefix: string): boolean {
  return end === prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}

/** Refuses a prefix that other names may begin with, as `tenant10` does with `tenant1`. */
export function refuseOverlap(what: string, prefix: unknown, allowOverlap: unknown): void {
  if (checkFlag('allowOverlap', allowOverlap, false) || typeof prefix !== 'string') return;
  if (!mayOverlap(prefix)) return;
  const [name, other, fixed] = ['', '0', '/'].map((end) => JSON.stringify(prefix + end));
  throw invalidArgument(
    'prefix',
    `${what} ${name} would include the keys of ${other}; end it with a separator, as in ${fixed}, or pass allowOverlap: true if your keys have no separator there`,
  );
}

/**
 * The stored prefix for a deletion. In `namespace(name, { codec })`, a name that is empty by
 * accident must not turn "all keys of this tenant" into all keys of the parent.
 */
export function resolvePrefixToDelete(
  namespace: Namespace<unknown>,
  prefix: unknown,
  allowOverlap?: unknown,
): string {
  const full = fullPrefix(namespace, prefix);
  refuseOverlap('deleting the prefix', prefix, allowOverlap);
  if (prefix !== '' || namespace.settings.hasOwnPrefix) return full;
  throw invalidArgument(
    'prefix',
    'prefix must not be empty in a namespace with an empty prefix; to delete all keys of the parent, make this call on the parent',
  );
}

/** The arguments of `expire` as fields of a request. Throws an `InvalidArgumentError`. */
export function encodeExpiry(given: unknown, options: { readonly pauseTtl?: boolean | undefined }) {
  const pauseTtl = checkFlag('pauseTtl', options.pauseTtl, false);
  if (pauseTtl && (isDate(given) || given === null))
    throw invalidArgument(
      'pauseTtl',
      "pauseTtl requires a duration, such as '60s'; pass one, or omit pauseTtl",
    );
  if (isDate(given)) return { expiresAt: checkDate('expiresAt', given) };
  if (given === null) return { ttlMs: null };
  if (typeof given === 'string')
    return { ttlMs: checkTtl('ttl', given) ?? null, ...(pauseTtl && { pauseTtl }) };
  // A bare number means seconds in Redis, and milliseconds in the options of this client.
  throw invalidArgument(
    'ttl',
    "ttl must be a duration with a unit, such as '60s' or '500ms', a Date, or null to remove the expiry",
  );
}

export function nonEmptyString(field: string, value: unknown): string {
  if (typeof value === 'string' && value !== '') return value;
  throw invalidArgument(field, `${field} must be a non-empty string`);
}

export function checkKeys(keys: unknown): void {
  if (!Array.isArray(keys)) throw invalidArgument('keys', 'keys must be an array of strings');
}

/** Throws an `InvalidArgumentError` unless it is a 64-bit decimal, or absent. */
export function checkRevision(revision: unknown, field = 'ifRevision'): void {
  if (revision === undefined) return;
  if (typeof revision === 'string' && /^\d{1,19}$/.test(revision)) return;
  throw invalidArgument(field, `${field} must be a revision: a string of decimal digits`);
}

/** Each checks an option, and returns its value in a request, or undefined to leave it out. */
const OPTION_KINDS: Readonly<Record<OptionKind, (name: string, value: unknown) => unknown>> = {
  // Plain JavaScript may pass 'true' or 1, which must not be ignored: the write would have no
  // condition.
  flag: (name, value) => checkFlag(name, value, false) || undefined,
  integer: checkInteger,
  ttl: checkTtl,
  date: checkDate,
  revision(name, value) {
    if (value !== null) checkRevision(value, name);
    return value;
  },
  lease(name, value) {
    if (typeof value === 'string') return value;
    throw invalidArgument(name, `${name} must be a lease id (a string)`);
  },
};

/** A smaller number is probably a duration, or 0 for never. As a date, it would be long past. */
const DATE_NUMBER_MIN = 1e12;

/** Returns it in milliseconds since 1970. */
export function checkDate(name: string, value: unknown): number {
  const date = isDate(value) ? value.getTime() : value;
  if (typeof date !== 'number' || Number.isNaN(date))
    throw invalidArgument(name, `${name} must be a valid Date, or milliseconds since 1970`);
  const fault = newDateError(Math.ceil(date));
  if (fault !== undefined) throw invalidArgument(name, `${name} ${fault}`);
  if (typeof value === 'number' && value < DATE_NUMBER_MIN)
    throw invalidArgument(name, `${name} is too small for milliseconds since 1970; pass a Date`);
  // Nodes refuse an expiry of 0, but `new Date(0)` clearly means a past date.
  return Math.max(1, Math.ceil(date));
}

export function checkInteger(name: string, value: unknown): number {
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value;
  if (typeof value !== 'number')
    throw invalidArgument(
      name,
      `${name} must be a number, not ${nameOfType(value)}; convert it with Number()`,
    );
  throw invalidArgument(
    name,
    `${name} must be a safe integer; count fractions in a smaller unit, such as cents`,
  );
}

/**
 * The options of a write (`api/write-options.ts`) as fields of a request. Undefined without any,
 * which is the usual case. Throws an `InvalidArgumentError`.
 */
export function encodeOptions<Name extends WriteName>(
  write: Name,
  options: object,
): WireOptions<Name> | undefined {
  let fields: Record<string, unknown> | undefined;
  for (const [name, { kind }] of listOptions(write)) {
    const given: unknown = Reflect.get(options, name);
    const value = given === undefined ? undefined : OPTION_KINDS[kind](name, given);
    if (value !== undefined) (fields ??= {})[name] = value;
  }
  if (write === 'set' || write === 'delete') checkConditionDefined(options, fields);
  if (fields === undefined) return undefined;
  const [name = '', other] = CONDITIONS.filter((one) => one in fields).sort();
  if (other !== undefined) throw invalidArgument(name, `${name} can't be combined with ${other}`);
  if ('expiresAt' in fields && 'ttlMs' in fields)
    throw invalidArgument(
      'expiresAt',
      "expiresAt can't be combined with ttlMs; pass one of them, or to copy an entry's expiry, see RULES.md#copy-an-expiry in the SDK's package",
    );
  if ('pauseTtl' in fields && fields['ttlMs'] === undefined)
    throw invalidArgument('pauseTtl', `pauseTtl ${PAUSE_NEEDS_TTL}`);
  // The nodes refuse null, which some languages send for an option that is not set.
  if (fields['ifRevision'] === null) Object.assign(fields, { ifRevision: undefined, ifAbsent: true });
  return fields as WireOptions<Name>;
}

/** `ifRevision: entry?.revision` must not make the write unconditional when the key is missing. */
export function checkConditionDefined(options: object, fields: object | undefined): void {
  // Literal names make this check nearly free for the usual write, which has no condition.
  if (!('ifRevision' in options || 'ifAbsent' in options || 'ifExists' in options)) return;
  const name = CONDITIONS.find((one) => one in options && Reflect.get(options, one) === undefined);
  if (name === undefined || CONDITIONS.some((one) => fields !== undefined && one in fields)) return;
  const remedy = name === 'ifRevision' ? 'pass null to require a missing key' : 'pass true or false';
  throw invalidArgument(name, `${name} is undefined; ${remedy}, or omit it to write unconditionally`);
}

/** The key without the namespace; throws if it is missing or not in the namespace. */
export function innerKey(namespace: string, key: unknown): string {
  if (typeof key === 'string' && key.startsWith(namespace)) return key.slice(namespace.length);
  throw new Error('a key is missing, or outside this namespace');
}

/** The entry in a response; throws if it is invalid. */
export function entryOf<V>({ codec, prefix }: Namespace<V>, body: unknown): KVEntry<V> {
  const facts = keyOf(prefix, body);
  const { key } = facts;
  return Object.assign({ key, value: decodeValue(codec, key, bytesOf(body as ResponseBody)) }, facts);
}

/** Throws a `KVError` that names the key. */
export function decodeValue<V>(codec: Codec<V>, key: string, bytes: Uint8Array): V {
  try {
    return codec.decode(bytes);
  } catch (cause) {
    const message = `the value of ${JSON.stringify(key)} can't be decoded: ${messageOf(cause)}`;
    throw createError({ code: 'bad-response', message, key, cause });
  }
}

/** Passes a failure to `onError` and returns undefined; without `onError`, it throws. */
export function tryDecode<V>(
  codec: Codec<V>,
  key: string,
  bytes: Uint8Array,
  onError: ((error: KVError, key: string) => void) | undefined,
): { readonly value: V } | undefined {
  try {
    return { value: decodeValue(codec, key, bytes) };
  } catch (error) {
    if (onError === undefined || !(error instanceof KVError)) throw error;
    onError(error, key);
    return undefined;
  }
}

/** The entry without its value. Only the fields that this package needs are checked. */
export function keyOf(namespace: string, body: unknown): KVKey {
  if (!isRecord(body)) throw new Error('an entry is missing');
  if (typeof body['revision'] !== 'string') throw new Error('an entry has no revision');
  const { value, valueBase64, ...entry } = body;
  return { ...(entry as unknown as KVKey), key: innerKey(namespace, entry['key']) };
}

/**
 * Encodes a value with the codec. Bytes are copied, since the caller may change them later. Throws
 * an `InvalidArgumentError`.
 */
export function encodeValue<V>(codec: Codec<V>, value: V, what = 'the value'): string | Uint8Array {
  let encoded: unknown;
  try {
    encoded = codec.encode(value);
  } catch (error) {
    if (error instanceof KVError) throw error;
    throw invalidArgument('value', `the codec rejected ${what}: ${messageOf(error)}`, error);
  }
  if (typeof encoded === 'string') return encoded;
  if (ArrayBuffer.isView(encoded)) {
    const { buffer, byteOffset, byteLength } = encoded;
    return new Uint8Array(buffer, byteOffset, byteLength).slice();
  }
  throw invalidArgument('value', 'the codec must return a string or a Uint8Array');
}

/** Like `encodeValue`. The string codec refuses text that UTF-8 would change. */
export function encodeBytes<V>(codec: Codec<V>, value: V): Uint8Array {
  const encoded = encodeValue(codec, value);
  return typeof encoded === 'string'
    ? new TextEncoder().encode(codecs.string.encode(encoded) as string)
    : encoded;
}

/** The value as fields of a request. */
export function wireValue(encoded: string | Uint8Array): { value: string } | { valueBase64: string } {
  return typeof encoded === 'string' ? { value: encoded } : { valueBase64: toBase64(encoded) };
}

/** The bytes of a value in JSON, or in the binary form of a pipeline; throws if there is none. */
export function bytesOf({ value, valueBase64 }: ResponseBody): Uint8Array {
  if (typeof value === 'string') return new TextEncoder().encode(value);
  if (typeof valueBase64 === 'string') return fromBase64(valueBase64);
  if (isBytes(value)) return new Uint8Array(value);
  throw new Error('an entry has no value');
}

export function areEqual(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, at) => byte === other[at]);
}

const NO_LENGTH = {
  [Symbol.toPrimitive](): never {
    throw new TypeError('an async iterable has no length; read it with for await, or Array.fromAsync');
  },
};

/**
 * Makes `Array.from` throw instead of returning []. A getter or a `Symbol.iterator` that throws
 * would break the libraries that test for these before they try `Symbol.asyncIterator`.
 */
export function asyncOnly<T extends AsyncIterable<unknown>>(iterable: T): T {
  return Object.defineProperty(iterable, 'length', { value: NO_LENGTH });
}
