/** Converts values to bytes and back. */

import { invalidArgument } from './errors.js';

/** Converts values of type `V` to the bytes that are stored, and back. */
export interface Codec<V> {
  /**
   * Encodes a value; a string is stored as UTF-8. If it throws, the call rejects, and nothing is
   * sent.
   */
  encode(value: V): string | Uint8Array;
  /**
   * Decodes stored bytes. If it throws, the read rejects with an `InternalError` (`bad-response`).
   */
  decode(bytes: Uint8Array): V;
}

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

// Without `ignoreBOM`, a leading U+FEFF would be lost.
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

const string: Codec<string> = {
  encode(value: unknown) {
    if (typeof value !== 'string') {
      throw invalidArgument(
        'value',
        `value must be a string, not ${nameOfType(value)}; give the client another codec for other values`,
      );
    }
    // UTF-8 can't encode it: it would come back as U+FFFD.
    if (!value.isWellFormed()) {
      throw invalidArgument(
        'value',
        'value must not contain a lone surrogate; use codecs.bytes for raw bytes',
      );
    }
    return value;
  },
  decode(bytes) {
    try {
      return utf8.decode(bytes);
    } catch (error) {
      throw new Error('the value is not UTF-8; read it with codecs.bytes', { cause: error });
    }
  },
};

const bytes: Codec<Uint8Array> = {
  encode(value: unknown) {
    if (!(value instanceof Uint8Array)) {
      throw invalidArgument('value', `value must be a Uint8Array, not ${nameOfType(value)}`);
    }
    return value;
  },
  decode: (value) => value,
};

// Declared, since TypeScript before 5.7 can't read the type that is inferred for `bytes`.
interface Codecs {
  /** Strings, stored as UTF-8. The default. Reading a value that is not UTF-8 rejects. */
  readonly string: Codec<string>;
  /** Raw bytes. Also accepts a `Buffer`, but always returns a plain `Uint8Array`. */
  readonly bytes: Codec<Uint8Array>;
  /** Any JSON value, stored as JSON text. Decoded values are not checked against the type `V`. */
  readonly json: <V = unknown>() => Codec<V>;
  /**
   * JSON that a Standard Schema (zod, valibot, …) validates, when it is written and when it is
   * read. Reads return the schema's output. The schema must be synchronous.
   */
  readonly schema: <V>(schema: StandardSchema<V>) => Codec<V>;
}

/** The built-in codecs. */
export const codecs: Codecs = Object.freeze({
  string: Object.freeze(string),
  bytes: Object.freeze(bytes),
  json: <V = unknown>(): Codec<V> => ({ encode: stringify, decode: (value) => parse(value) as V }),
  schema<V>(schema: StandardSchema<V>): Codec<V> {
    if ((schema as Partial<typeof schema> | undefined)?.['~standard']?.version !== 1)
      throw invalidArgument('schema', 'schema must be a Standard Schema, such as one of zod or valibot');
    return {
      encode(value) {
        const text = stringify(value);
        // Checks what readers will get: a `Date`, for example, has become a string.
        validate(schema, JSON.parse(text));
        return text;
      },
      decode: (value) => validate(schema, parse(value)),
    };
  },
});

function stringify(value: unknown): string {
  const text: unknown = JSON.stringify(value);
  if (typeof text === 'string') return text;
  throw invalidArgument('value', `value must be a JSON value, not ${nameOfType(value)}`);
}

function parse(value: Uint8Array): unknown {
  return JSON.parse(utf8.decode(value));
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

function nameOfType(value: unknown): string {
  return value === null ? 'null' : typeof value;
}
