/**
 * `codecs.schema`. Reads pass the stored JSON through the schema, so a write must store JSON from
 * which the schema makes the validated value again. Usually that is this value itself. After a
 * transform such as `euros * 100` it is not, and the input is stored instead.
 */

import type { Codec } from '../codec-types.js';
import { invalidArgument } from '../errors.js';
import { createWarnOnce } from '../warn-once.js';
import { keepExactNumbers } from './exact-numbers.js';
import { fingerprint } from './fingerprint.js';
import { keepKnownFields } from './known-fields.js';
import { Origins } from './origins.js';
import { type FoundObjects, isRecord } from '../json.js';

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

const NOT_REVERSIBLE =
  "the schema does not keep its own output, so a value that was read can't be written back; " +
  'set its input, or use a codec whose encode undoes the transform';
const NOT_MERGEABLE =
  "an update has dropped stored fields that the schema does not know, since they don't fit the new value; " +
  'add them to the schema to keep them';

const warnOnce = createWarnOnce();

interface Json {
  /** Encodes a value that the caller has given, and warns of what JSON can't hold. */
  readonly stringify: (value: unknown, found?: FoundObjects) => string;
  readonly stringifyQuietly: (value: unknown) => string;
  readonly parse: (bytes: Uint8Array) => unknown;
}

export function createSchemaCodec<V>(
  schema: StandardSchema<V>,
  { stringify: stringifyGiven, stringifyQuietly: stringify, parse }: Json,
): Codec<V, unknown> {
  if ((schema as Partial<typeof schema> | undefined)?.['~standard']?.version !== 1)
    throw invalidArgument('schema', 'schema must be a Standard Schema, such as one of zod or valibot');
  // The schema sees what readers will get: a `Date`, for example, has become a string.
  const read = (text: string): V => validate(schema, JSON.parse(text));
  const decode = (bytes: Uint8Array): V => validate(schema, parse(bytes));
  /** The text that `create` returns, provided that readers would get `output` from it. */
  const ifReadAs = (output: V, create: () => string): string | undefined => {
    try {
      const text = create();
      return fingerprint(read(text)) === fingerprint(output) ? text : undefined;
    } catch {
      return undefined;
    }
  };
  const encodeOutput = (output: V) => ifReadAs(output, () => stringify(output));
  const keepKnown = (input: unknown) => keepKnownFields(input, (value) => validate(schema, value));
  const encodeInput = (input: unknown): string => stringify(keepKnown(input));
  const encode = (value: unknown): string => {
    const text = stringifyGiven(value);
    const output = read(text);
    const input: unknown = JSON.parse(text);
    // In the caller's order of fields, on which a compare of values depends.
    if (fingerprint(output) === fingerprint(input)) return text;
    const stored =
      encodeOutput(output) ??
      ifReadAs(output, () => encodeInput(withDefaults(input, JSON.parse(fingerprint(output))))) ??
      encodeInput(input);
    read(stored);
    return stored;
  };
  const forUpdate = (): Codec<V, unknown> => {
    const origins = new Origins(keepKnown);
    let canWriteBack = true;
    const encodeOver = (value: unknown, before: Uint8Array | undefined): string => {
      if (!canWriteBack) throw new Error(NOT_REVERSIBLE);
      const found: FoundObjects = new Map();
      const givenText = stringifyGiven(value, found);
      const output = read(givenText);
      const text = encodeOutput(output);
      if (text === undefined) throw new Error(NOT_REVERSIBLE);
      const given = { value, json: JSON.parse(givenText) as unknown, found };
      const replaced = before && stringify(parse(before));
      for (const { merged, losses } of origins.merge(given, JSON.parse(text), replaced)) {
        const stored = ifReadAs(output, () => stringify(merged));
        if (stored === undefined) continue;
        for (const loss of losses) warnOnce(loss);
        return stored;
      }
      warnOnce(NOT_MERGEABLE);
      return text;
    };
    return {
      decode(bytes) {
        const value = decode(bytes);
        const text = encodeOutput(value);
        if (text === undefined) canWriteBack = false;
        else origins.add(value, stringify(parse(bytes)), JSON.parse(text));
        return value;
      },
      encode: (value) => encodeOver(value, undefined),
      replacing: (before) => ({ decode, encode: (value) => encodeOver(value, before) }),
    };
  };
  return { encode, decode, forUpdate: () => keepExactNumbers(forUpdate()) };
}

/** Adds the fields that only the output has, so that a random default is drawn once. */
function withDefaults(input: unknown, output: unknown): unknown {
  if (input === undefined) return output;
  if (Array.isArray(input) && Array.isArray(output))
    return input.map((item, index) => withDefaults(item, output[index]));
  if (!isRecord(input) || !isRecord(output)) return input;
  const names = Object.keys({ ...input, ...output });
  return Object.fromEntries(names.map((name) => [name, withDefaults(input[name], output[name])]));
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
  const field = path.map((part) => String(typeof part === 'object' ? part.key : part)).join('.');
  return field === '' ? message : `${field}: ${message}`;
}
