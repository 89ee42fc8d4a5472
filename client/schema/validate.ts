/** Runs a Standard Schema. */

import { messageOf } from '../errors.js';
import { isDate } from '../json.js';
import { describeAt, readPath } from './compare.js';

/** The part of Standard Schema 1 that the client uses. zod and valibot implement it. */
export interface StandardSchema<V> {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => SchemaResult<V> | Promise<SchemaResult<V>>;
  };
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

const DATE_REMEDY =
  'JSON stores a Date as a string; use z.coerce.date(), or the codec structured(schema) from quorumkv/structured or quorumkv-client/structured';

/** @param given the value before it was stored */
export function validate<V>(schema: StandardSchema<V>, value: unknown, given?: unknown): V {
  const result = schema['~standard'].validate(value);
  if ('then' in result) {
    result.catch(() => undefined);
    rethrowZodError(schema, value);
    throw new Error('the schema is asynchronous; a codec needs a synchronous one');
  }
  if (result.issues === undefined) return result.value;
  const messages = result.issues.slice(0, ISSUES_SHOWN_MAX).map((issue) => {
    const { message } = issue;
    const names = listNames(issue);
    const wasDate = isDate(readPath(given, names)) && !isDate(readPath(value, names));
    return describeAt(names, wasDate ? `${message} (${DATE_REMEDY})` : message);
  });
  throw new Error(messages.join('; '), { cause: result.issues });
}

/**
 * If a transform throws, zod tries again asynchronously, and so returns a promise. Its `safeParse`
 * throws the transform's error, or for an asynchronous schema one about a "synchronous parse".
 */
function rethrowZodError(schema: StandardSchema<unknown>, value: unknown): void {
  if (Reflect.get(schema['~standard'], 'vendor') !== 'zod') return;
  try {
    (schema as { safeParse?(value: unknown): unknown }).safeParse?.(value);
  } catch (error) {
    if (!/synchronous parse/i.test(messageOf(error))) throw error;
  }
}

/** The paths of the issues, if `validate` has thrown this error for an invalid value. */
export function listRejectedPaths(error: unknown): string[][] {
  const issues = error instanceof Error && Array.isArray(error.cause) ? error.cause : [];
  return Array.from(issues as SchemaIssue[], listNames);
}

function listNames({ path = [] }: SchemaIssue): string[] {
  return Array.from(path, (part) => String(typeof part === 'object' ? part.key : part));
}
