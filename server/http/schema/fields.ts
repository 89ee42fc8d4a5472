/**
 * The fields of requests. Each schema checks and converts the input, with a message that
 * continues a sentence beginning with the field's name, and describes it for `openapi.ts`.
 */

import { z } from 'zod';
import { PORT_MAX } from '../../../configs/address.js';
import { KEY_BYTES_MAX, TTL_MS_MAX, keyError, ttlError } from '../../../api/limits.js';
import { CONSISTENCIES } from '../../../api/types.js';
import { DATE_MS_MAX, PAUSE_NEEDS_TTL, dateError, newDateError } from '../../../api/write-options.js';
import { toInt64 } from '../../../state-machine/kv/codec/integers.js';

export function object<Shape extends z.ZodRawShape>(shape: Shape) {
  const names = Object.keys(shape).join(', ');
  const unknown =
    names === ''
      ? 'is unknown: no fields are expected here'
      : `is unknown here; the valid fields are: ${names}`;
  const strict = z.strictObject(shape, {
    error: ({ code }) => (code === 'unrecognized_keys' ? unknown : 'must be an object'),
  });
  return 'expiresAt' in shape ? strict.check(checkExpiry) : strict;
}

function checkExpiry({ value, issues }: z.core.ParsePayload<Record<string, unknown>>): void {
  if ('expiresAt' in value && 'ttlMs' in value) {
    const message = "can't be combined with ttlMs; use only one of them";
    issues.push({ code: 'custom', message, path: ['expiresAt'], input: value });
  } else if (value['pauseTtl'] === true && typeof value['ttlMs'] !== 'number')
    issues.push({ code: 'custom', message: PAUSE_NEEDS_TTL, path: ['pauseTtl'], input: value });
}

/**
 * A field that may be absent. The `exactOptional()` of zod checks absent fields, too, and drops the
 * errors: 7 µs for each set.
 */
export function optional<Field extends z.ZodType>(field: Field): z.ZodExactOptional<Field> {
  return field.optional() as unknown as z.ZodExactOptional<Field>;
}

/** At most `max` objects. */
export function list<Item extends z.ZodType>(item: Item, max: number) {
  return z
    .array(item, { error: 'must be an array of objects' })
    .max(max, { error: `must not contain more than ${max}` });
}

export function opError(names: string): z.core.$ZodErrorMap {
  return ({ code }) => (code === 'invalid_union' ? `must be ${names}` : 'must be an object');
}

export const op = <Name extends string>(name: Name) => z.literal(name).describe('The operation type');

const REVISION = /^[1-9][0-9]{0,18}$/;

/** What is wrong with a revision; undefined if it is valid. They start at 1: 0 never matches. */
export function revisionError(text: unknown): string | undefined {
  if (typeof text !== 'string' || !REVISION.test(text))
    return 'must be a revision: a string of decimal digits, "1" or higher, without leading zeros';
  return Number.isSafeInteger(Number(text)) ? undefined : 'is higher than any revision';
}

/** @param errorOf returns what is wrong with the input */
function customField<T>(errorOf: (input: unknown) => string | undefined): z.ZodCustom<T, T> {
  return z.custom<T>((value) => errorOf(value) === undefined, {
    error: ({ input }) => String(errorOf(input)),
  });
}

/** @param errorOf returns what else is wrong with the string */
export function text(errorOf: (text: string) => string | undefined): z.ZodString {
  return z
    .string({ error: ({ input }) => (input === undefined ? 'is missing' : 'must be a string') })
    .check((context) => {
      const message = errorOf(context.value);
      if (message !== undefined) context.issues.push({ code: 'custom', message, input: context.value });
    });
}

export const keyField = text(keyError).meta({
  description: `A key of 1 to ${KEY_BYTES_MAX} bytes in UTF-8, without a lone surrogate`,
  minLength: 1,
});

/** A bound of a range; an empty one means no bound. */
/** A key followed by NUL is the bound just after that key, so that NUL may exceed the limit. */
export const boundaryField = text((bound) =>
  bound === '' ? undefined : keyError(bound.replace(/(?<=.)\0$/s, '')),
).meta({
  description: `At most ${KEY_BYTES_MAX} bytes in UTF-8`,
});

export const valueField = text((value) =>
  value.isWellFormed() ? undefined : 'must not contain a lone surrogate',
).meta({
  description: 'The value as text, up to `limits.valueBytes`. Set either this or `valueBase64`',
});

export const base64Field = text((value) =>
  // Buffer skips invalid characters, so the value must encode back to the same text.
  Buffer.from(value, 'base64').toString('base64') === value
    ? undefined
    : 'must be base64 (RFC 4648 §4), with padding',
).meta({ description: 'The value in base64, for binary data', contentEncoding: 'base64' });

export const revisionField = customField<string>(revisionError)
  .meta({
    description: 'A revision: the log index of a write, in decimal',
    type: 'string',
    pattern: REVISION.source,
  })
  .transform(Number);

const LEASE_ID = /^-?[1-9][0-9]{0,18}$/;

function leaseError(id: unknown): string | undefined {
  if (typeof id === 'string' && LEASE_ID.test(id) && BigInt.asIntN(64, BigInt(id)) === BigInt(id))
    return undefined;
  return 'must be a lease id: a string containing a non-zero, signed 64-bit decimal integer';
}

export const leaseField = customField<string>(leaseError)
  .meta({ description: 'The id of a lease', type: 'string', pattern: LEASE_ID.source })
  .transform((id) => toInt64(BigInt(id)));

const DATE_META = {
  type: 'integer',
  minimum: 0,
  maximum: DATE_MS_MAX,
} as const;

/** For a date that a worker may repeat from a stored step. */
export const dateField = customField<number>(dateError).meta(DATE_META);

export const newDateField = customField<number>(newDateError).meta(DATE_META);

/** 0 is what Go sends for an unset number, and it would delete the key. */
function expiryError(date: unknown): string | undefined {
  return date === 0
    ? 'must not be 0; omit it for no date, or pass 1 to expire the key now'
    : newDateError(date);
}

export const expiryField = customField<number>(expiryError).meta({
  type: 'integer',
  minimum: 1,
  maximum: DATE_MS_MAX,
});

/** A number in a query, for a body of raw bytes. */
function numberParam(findError: (value: unknown) => string | undefined, description: string) {
  return customField<string>((given) => findError(/^[0-9]+$/.test(String(given)) ? Number(given) : given))
    .meta({ description, type: 'string', pattern: '^[1-9][0-9]*$' })
    .transform(Number);
}

export const dateParam = numberParam(
  expiryError,
  'The expiry date in milliseconds since 1970, instead of ttlMs',
);

export const ttlField = customField<number>(ttlError).meta({
  description: 'The time to live in milliseconds',
  type: 'integer',
  minimum: 1,
  maximum: TTL_MS_MAX,
});

export const ttlParam = numberParam(ttlError, 'The time to live in milliseconds, for a body of raw bytes');

export const booleanField = z.boolean({ error: 'must be true or false' });

/** As `raft.nodeID` in the configuration. */
const NODE_ID = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const NODE_ID_FORM = '1 to 64 letters, digits, ".", "_" and "-", starting with a letter or digit';

export const nodeIdField = text((id) =>
  NODE_ID.test(id) ? undefined : `must be a node id: ${NODE_ID_FORM}`,
).meta({ description: `The id of the node: ${NODE_ID_FORM}` });

/** `host:port` or `[v6]:port`, with a port above 0. */
const ADDRESS = /^(?:\[[0-9a-f:.]+\]|[A-Za-z0-9._-]+):([1-9]\d{0,4})$/i;

export const addressField = text((address) =>
  Number(ADDRESS.exec(address)?.[1] ?? Infinity) <= PORT_MAX
    ? undefined
    : 'must be the host:port at which others reach the node',
);

export const sessionField = z.string().meta({
  description:
    '`<clientId>/<seq>/<lowestPendingSeq>` for a session from `POST /sessions`, so that a ' +
    'retried write applies only once',
  pattern: '^\\d{1,15}/\\d{1,15}/\\d{1,15}$',
});

export const consistencyField = z
  .enum(CONSISTENCIES, { error: `must be one of ${CONSISTENCIES.join(', ')}` })
  .default('linearizable')
  .meta({
    description:
      'How fresh the read must be. `linearizable` and `lease` reflect every acknowledged write; ' +
      "`lease` saves a round trip by assuming bounded clock drift. `stale` returns this node's local " +
      'state',
  });

/** In any case of letters, since Python writes `True` and `False`. */
export const flagField = text((flag) =>
  /^(?:true|false)?$/i.test(flag) ? undefined : 'must be true or false',
)
  .meta({ enum: ['', 'true', 'false'], description: 'True if given without a value' })
  .transform((flag) => flag.toLowerCase() !== 'false');

/**
 * A whole number in a query.
 *
 * @param initial what the route takes without it, for the description
 */
export function countParam(max: number, description: string, initial?: number) {
  const ending = initial === undefined ? '' : `; ${initial} by default`;
  const isCount = (text: string): boolean => /^[1-9][0-9]{0,8}$/.test(text) && Number(text) <= max;
  return z
    .string()
    .refine(isCount, { error: `must be a whole number from 1 to ${max}` })
    .meta({ description: `${description}. From 1 to ${max}${ending}`, pattern: '^[1-9][0-9]{0,8}$' })
    .transform(Number);
}
