/**
 * `codecs.schema`. A write stores the schema's output as JSON. Reads pass that JSON through the
 * schema again, so a write is refused unless they get the same output.
 */

import type { Codec } from '../codec-types.js';
import { invalidArgument, messageOf } from '../errors.js';
import type { FoundObjects } from '../json.js';
import { describeAt, fingerprint, listDifferences, toComparable } from './compare.js';
import { keepExactNumbers } from './exact-numbers.js';
import { Origins } from './origins.js';

/** The part of Standard Schema 1 that the client uses. zod and valibot implement it. */
export interface StandardSchema<V> {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => SchemaResult<V> | Promise<SchemaResult<V>>;
  };
}

/** Where a Standard Schema may declare the type of its input. */
export interface SchemaInput<I> {
  readonly '~standard': { readonly version: 1; readonly types?: { readonly input: I } | object | undefined };
}

type SchemaResult<V> =
  | { readonly value: V; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** An error names no more of a schema's issues. */
const ISSUES_SHOWN_MAX = 3;

const ROUND_TRIP_REMEDY =
  'make the schema accept its own output as JSON, as z.coerce.date() does, or use a codec whose encode undoes the transform';

interface Json {
  readonly stringify: (value: unknown, found?: FoundObjects) => string;
  readonly parse: (bytes: Uint8Array) => unknown;
}

export function createSchemaCodec<V>(
  schema: StandardSchema<V>,
  { stringify, parse }: Json,
): Codec<V, unknown> {
  if ((schema as Partial<typeof schema> | undefined)?.['~standard']?.version !== 1)
    throw invalidArgument('schema', 'schema must be a Standard Schema, such as a zod or valibot schema');
  // The schema sees what readers will get: a `Date`, for example, has become a string.
  const read = (text: string): V => validate(schema, JSON.parse(text));
  const decode = (bytes: Uint8Array): V => validate(schema, parse(bytes));
  /** Returns the text that `create` returns. Throws unless readers would get `output` from it. */
  const checkRoundTrip = (output: V, create: () => string, remedy: string): string => {
    try {
      const text = create();
      const again = read(text);
      if (fingerprint(again) === fingerprint(output)) return text;
      const [path = []] = listDifferences(toComparable(again), toComparable(output));
      throw new Error(describeAt(path, 'the schema changes it again'));
    } catch (cause) {
      throw new Error(`the value wouldn't read back the same (${messageOf(cause)}); ${remedy}`, { cause });
    }
  };
  const encodeOutput = (output: V) => checkRoundTrip(output, () => stringify(output), ROUND_TRIP_REMEDY);
  const encode = (value: unknown): string => {
    const text = stringify(value);
    const output = read(text);
    // The caller's order of fields is kept, because a compare of values depends on it.
    return fingerprint(output) === fingerprint(JSON.parse(text)) ? text : encodeOutput(output);
  };
  const forUpdate = (): Codec<V, unknown> => {
    const origins = new Origins(read);
    /** Why a value that was read can't be written back. Any write may be derived from it. */
    let refusal: Error | undefined;
    const encodeOver = (value: unknown, before: Uint8Array | undefined): string => {
      if (refusal !== undefined) throw refusal;
      const found: FoundObjects = new Map();
      const text = stringify(value, found);
      const output = read(text);
      const next: unknown = JSON.parse(encodeOutput(output));
      const given = { value, json: JSON.parse(text) as unknown, found };
      const merged = origins.merge(given, next, before && JSON.stringify(parse(before)));
      const remedy =
        "the stored fields that aren't in the schema conflict with it, so add them to the schema";
      return checkRoundTrip(output, () => JSON.stringify(merged), remedy);
    };
    return {
      decode(bytes) {
        const value = decode(bytes);
        try {
          origins.add(value, JSON.stringify(parse(bytes)), JSON.parse(encodeOutput(value)));
        } catch (error) {
          refusal = error as Error;
        }
        return value;
      },
      encode: (value) => encodeOver(value, undefined),
      replacing: (before) => ({ decode, encode: (value) => encodeOver(value, before) }),
    };
  };
  return { encode, decode, forUpdate: () => keepExactNumbers(forUpdate()) };
}

function validate<V>(schema: StandardSchema<V>, value: unknown): V {
  const result = schema['~standard'].validate(value);
  if ('then' in result) {
    result.catch(() => undefined);
    throw new Error('the schema is asynchronous; a codec needs a synchronous one');
  }
  if (result.issues === undefined) return result.value;
  throw new Error(result.issues.slice(0, ISSUES_SHOWN_MAX).map(describeIssue).join('; '), {
    cause: result.issues,
  });
}

function describeIssue({ message, path = [] }: SchemaIssue): string {
  return describeAt(
    path.map((part) => String(typeof part === 'object' ? part.key : part)),
    message,
  );
}
