/**
 * The results of steps and jobs. A result that can't be stored fails nothing, since the work is
 * done and the result is often unused, like the `Set` from `() => seen.add(id)`. A marker is stored
 * instead of the unstorable part, and reading that part throws.
 */

import { type Codec, codecs, isJsonCodec } from '../../codec.js';
import { invalidArgument, messageOf } from '../../errors.js';
import { peekField, stringifyChecked } from '../../json.js';
import { decodeValue, encodeValue } from '../encoding.js';
import { checkResultSize, parseJson } from './encoding.js';

/** The only field of a marker. It holds the reason. */
const MARKER = 'quorumkv:unstored';
const REASON_LENGTH_MAX = 500;

const utf8 = new TextDecoder();

/** JSON. Anything else that a worker in another language has stored is read as text or bytes. */
export const RESULT_CODEC: Codec<unknown> = {
  ...codecs.json(),
  decode(bytes) {
    try {
      return parseJson(codecs.string.decode(bytes));
    } catch {
      return bytes;
    }
  },
};

/** Never throws. Undefined for what JSON leaves out. */
export function stringifyResult(what: string, value: unknown): string | undefined {
  try {
    const text = stringifyChecked(value, (reason) => ({
      [MARKER]: `part of ${what} was not stored: ${reason}`,
    }));
    return text && checkResultSize('it', text);
  } catch (error) {
    return createMarker(what, error);
  }
}

/** Never throws. */
export function encodeResult(codec: Codec<unknown>, value: unknown): string | Uint8Array | undefined {
  const what = 'the result of the job';
  if (isJson(codec)) return stringifyResult(what, value);
  try {
    return checkResultSize('it', encodeValue(codec, value, 'it'));
  } catch (error) {
    return createMarker(what, error);
  }
}

/** Throws a `KVError` if the codec rejects the bytes. */
export function decodeResult(codec: Codec<unknown>, id: string, bytes: Uint8Array): unknown {
  const text = utf8.decode(bytes);
  const hasMarker = isJson(codec) ? text.includes(MARKER) : text.startsWith(`{"${MARKER}":`);
  return hasMarker ? parseResult(text) : decodeValue(codec, id, bytes);
}

/** Like `parseJson`, but each marker becomes a field, or a whole result, that throws when read. */
export function parseResult(text: string | undefined): unknown {
  const result = parseJson(text);
  if (text?.includes(MARKER) !== true) return result;
  const fail = createThrower(result);
  if (fail === undefined) return guardFields(result);
  // `await` looks for `then`, and must succeed for a result that nobody uses.
  const get = (_: object, name: PropertyKey) => (name === 'then' ? undefined : fail());
  return new Proxy(result as object, { get, has: fail, ownKeys: fail });
}

function guardFields(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  for (const [name, field] of Object.entries(value)) {
    const get = createThrower(field);
    if (get === undefined) guardFields(field);
    else Object.defineProperty(value, name, { get, set: (next: unknown) => setField(value, name, next) });
  }
  return value;
}

function setField(parent: object, name: string, value: unknown): void {
  Object.defineProperty(parent, name, { value, writable: true });
}

/** Why this result or part was not stored. Undefined if it was. */
export function findUnstoredReason(value: unknown): string | undefined {
  const reason = peekField(value, MARKER);
  return typeof reason === 'string' ? reason : undefined;
}

/** Undefined unless the value is a marker. */
function createThrower(value: unknown): (() => never) | undefined {
  const reason = findUnstoredReason(value);
  if (reason === undefined) return undefined;
  return () => {
    throw invalidArgument('result', reason);
  };
}

function createMarker(what: string, error: unknown): string {
  return JSON.stringify({
    [MARKER]: `${what} was not stored: ${messageOf(error).slice(0, REASON_LENGTH_MAX)}`,
  });
}

function isJson(codec: Codec<unknown>): boolean {
  return codec === RESULT_CODEC || isJsonCodec(codec);
}
