/**
 * `codecs.schema`. Reads pass the stored JSON through the schema, so a write must store JSON from
 * which the schema makes the validated value again. Usually that is this value itself. After a
 * transform such as `euros * 100` it is not, and the input is stored instead.
 */

import type { Codec } from '../codec-types.js';
import { invalidArgument } from '../errors.js';
import { createWarnOnce } from '../warn-once.js';
import { Defaults } from './defaults/defaults.js';
import { keepExactNumbers } from './exact-numbers.js';
import { fingerprint } from './fingerprint.js';
import { keepKnownFields } from './known-fields.js';
import { Origins } from './origins.js';
import { describeAt } from './paths.js';
import { refuseCoercedNulls } from './refuse-coerced-nulls.js';
import type { Findings, FoundObjects } from '../json.js';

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
  "the schema rejects or changes its own output, so a value that was read can't be written back; " +
  "write the schema's input form, or use a codec whose encode undoes the transform";
const NOT_MERGEABLE =
  'an update dropped stored fields that are not in the schema, because the schema would reject ' +
  'or change the new value if they were kept; add them to the schema to keep them';

const warnOnce = createWarnOnce();

interface Json {
  /** Encodes a value that the caller has given, and warns of what JSON can't hold. */
  readonly stringify: (value: unknown, findings: Findings) => string;
  readonly stringifyQuietly: (value: unknown) => string;
  readonly parse: (bytes: Uint8Array) => unknown;
}

export function createSchemaCodec<V>(
  schema: StandardSchema<V>,
  { stringify: stringifyGiven, stringifyQuietly: stringify, parse }: Json,
): Codec<V, unknown> {
  if ((schema as Partial<typeof schema> | undefined)?.['~standard']?.version !== 1)
    throw invalidArgument('schema', 'schema must be a Standard Schema, such as a zod or valibot schema');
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
  const run = (value: unknown): V => validate(schema, value);
  const defaults = new Defaults(run);
  const accept = (value: unknown, objects?: FoundObjects) => {
    const findings: Findings = { objects, nulls: [] };
    const text = stringifyGiven(value, findings);
    const output = read(text);
    refuseCoercedNulls(findings.nulls, text, output, run);
    return { text, input: JSON.parse(text) as unknown, output };
  };
  const encode = (value: unknown): string => {
    const { text, input, output } = accept(value);
    // In the caller's order of fields, on which a compare of values depends.
    if (fingerprint(output) === fingerprint(input)) return text;
    return defaults.encode(input, output, encodeOutput(output));
  };
  const forUpdate = (): Codec<V, unknown> => {
    const origins = new Origins((stored) => keepKnownFields(stored, run));
    let canWriteBack = true;
    const encodeOver = (value: unknown, before: Uint8Array | undefined): string => {
      if (!canWriteBack) throw new Error(NOT_REVERSIBLE);
      const found: FoundObjects = new Map();
      const { input, output } = accept(value, found);
      const text = encodeOutput(output);
      if (defaults.encode(input, output, text) !== text) throw new Error(NOT_REVERSIBLE);
      const given = { value, json: input, found };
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
