/**
 * Composable codecs for commands, results and other records. Each field defines both its encoding
 * and its decoding. Integers are big-endian.
 */

import { KEY_BYTES_MAX } from '../../../api/limits.js';
import { CommandFormatError, Cursor } from './cursor.js';
import { INTEGER_BYTES, writeInt64, writeInteger, type Int64, type LeaseId } from './integers.js';
import { writeBytes, type Writer } from './writer.js';

/** Encodes and decodes one value. Both methods throw `CommandFormatError` for invalid data. */
export interface Field<T> {
  /** Adds its bytes to `out`. */
  write(value: T, out: Writer): void;
  /** Buffers in the result share memory with the input. */
  read(cursor: Cursor): T;
}

export function encode<T>(field: Field<T>, value: T): Buffer {
  return writeBytes((out) => field.write(value, out));
}

export function decode<T>(field: Field<T>, bytes: Buffer): T {
  const cursor = new Cursor(bytes, 0);
  const value = field.read(cursor);
  cursor.end('a record');
  return value;
}

function numberField<T extends Int64 = number>(
  bytes: number,
  write: (out: Buffer, value: NoInfer<T>, at: number) => void,
  read: (cursor: Cursor) => T,
): Field<T> {
  return { write: (value, out) => write(out.buffer, value, out.reserve(bytes)), read };
}

export const UINT8 = numberField(
  1,
  (out, value, at) => out.writeUInt8(value, at),
  (cursor) => cursor.uint8(),
);
export const UINT16 = numberField(
  2,
  (out, value, at) => out.writeUInt16BE(value, at),
  (cursor) => cursor.uint16(),
);
export const UINT32 = numberField(
  4,
  (out, value, at) => out.writeUInt32BE(value, at),
  (cursor) => cursor.uint32(),
);
/** Eight bytes. */
export const INTEGER = numberField(INTEGER_BYTES, writeInteger, (cursor) => cursor.integer());
export const TTL_MS: Field<number> = { ...INTEGER, read: (cursor) => cursor.ttlMs() };
export const INT64 = numberField(INTEGER_BYTES, writeInt64, (cursor) => cursor.int64());
export const LEASE_ID: Field<LeaseId> = { ...INT64, read: (cursor) => cursor.leaseId() };

export const BOOLEAN: Field<boolean> = {
  write: (value, out) => out.uint8(Number(value)),
  read: (cursor) => cursor.flags(1) === 1,
};

/** A boolean that is stored only as its flag in a `struct`: false counts as absent. */
export const PRESENT: Field<boolean> = { write: () => undefined, read: () => true };

/** The size of the length prefix of a string. */
export const LENGTH_BYTES = 2;

function keyBytesOf(key: string): number {
  const bytes = Buffer.byteLength(key);
  if (bytes === 0 || bytes > KEY_BYTES_MAX)
    throw new CommandFormatError(`invalid key length of ${bytes} bytes`);
  return bytes;
}

function writeText(text: string, bytes: number, out: Writer): void {
  UINT16.write(bytes, out);
  out.text(text, bytes);
}

/** The start or end of a range, which may be empty, or longer than a key. */
export const BOUND: Field<string> = {
  write: (text, out) => writeText(text, Buffer.byteLength(text), out),
  read: (cursor) => cursor.text(cursor.uint16()),
};

/** Length (2), UTF-8. */
export const KEY: Field<string> = {
  write: (key, out) => writeText(key, keyBytesOf(key), out),
  read: (cursor) => cursor.key(),
};

/** A 4-byte length, followed by the bytes. */
export const VALUE = {
  write(value: Uint8Array, out: Writer) {
    UINT32.write(value.length, out);
    out.push(value);
  },
  read: (cursor: Cursor) => cursor.bytes(cursor.uint32()),
};

/** An enum: one byte with the index in `names`, whose order is part of the format. */
export function oneOf<T extends string>(names: readonly T[]): Field<T> {
  return {
    write: (name, out) => out.uint8(names.indexOf(name)),
    read(cursor) {
      const position = cursor.uint8();
      const name = names[position];
      if (name === undefined)
        throw new CommandFormatError(`${position} is not an index of ${names.join(', ')}`);
      return name;
    },
  };
}

export function readMany<T>(element: Field<T>, count: number, cursor: Cursor): T[] {
  const elements: T[] = [];
  while (elements.length < count) elements.push(element.read(cursor));
  return elements;
}

/** A count, followed by the elements. */
export function list<T>(element: Field<T>, max = Infinity, count = UINT16): Field<readonly T[]> {
  return {
    write(elements, out) {
      count.write(elements.length, out);
      for (const one of elements) element.write(one, out);
    },
    read(cursor) {
      const length = count.read(cursor);
      if (length > max) throw new CommandFormatError(`${length} elements exceed the limit of ${max}`);
      return readMany(element, length, cursor);
    },
  };
}

/** Elements up to the end of the input. */
export function rest<T>(element: Field<T>, max = Infinity): Field<readonly T[]> {
  return {
    write(elements, out) {
      for (const one of elements) element.write(one, out);
    },
    read(cursor) {
      const elements: T[] = [];
      while (cursor.remaining > 0) {
        if (elements.length === max) throw new CommandFormatError(`there are more than ${max} elements`);
        elements.push(element.read(cursor));
      }
      return elements;
    },
  };
}

type StructFields<T> = {
  readonly [Name in keyof T]-?: undefined extends T[Name]
    ? readonly [flag: number, field: Field<NonNullable<T[Name]>>]
    : Field<T[Name]>;
};

/**
 * Named fields, in the order of their encoding. If some are optional, a leading byte has the flags
 * of those that are present.
 */
export function struct<T extends object>(parts: StructFields<NoInfer<T>>): Field<T> {
  const all = Object.entries(parts as Record<string, Field<unknown> | [number, Field<unknown>]>).map(
    ([name, part]) => {
      const [flag, field] = Array.isArray(part) ? part : [0, part];
      return { name: name as keyof T, flag, field };
    },
  );
  const known = all.reduce((flags, { flag }) => flags | flag, 0);
  return {
    write(value, out) {
      let flags = 0;
      for (const { name, flag } of all)
        if (flag !== 0 && value[name] !== undefined && value[name] !== false) flags |= flag;
      if (known > 0) out.uint8(flags);
      for (const { name, flag, field } of all)
        if (flag === 0 || (flags & flag) !== 0) field.write(value[name], out);
    },
    read(cursor) {
      const flags = known > 0 ? cursor.flags(known) : 0;
      const value: Partial<T> = {};
      for (const { name, flag, field } of all)
        if (flag === 0 || (flags & flag) !== 0) value[name] = field.read(cursor) as T[keyof T];
      return value as T;
    },
  };
}

/** Concatenates two fields, and merges their properties into one object. */
export function concat<A extends object, B extends object>(first: Field<A>, second: Field<B>): Field<A & B> {
  return {
    write(value, out) {
      first.write(value, out);
      second.write(value, out);
    },
    read: (cursor) => Object.assign(first.read(cursor), second.read(cursor)),
  };
}

/** A variant of a union, without its tag. */
export type VariantOf<T, Tag extends keyof T, Kind> = T extends unknown
  ? Kind extends T[Tag]
    ? Omit<T, Tag>
    : never
  : never;

/**
 * A tagged union: one byte with the number of the variant, counted from `first`, then its fields.
 * The order of the variants is part of the format.
 */
export function variants<T extends object, Tag extends keyof T & string>(
  tag: Tag,
  fields: NoInfer<{ readonly [Kind in T[Tag] & string]: Field<VariantOf<T, Tag, Kind>> }>,
  first = 0,
): Field<T> {
  const all = Object.entries(fields as Record<string, Field<object>>);
  const kinds: readonly unknown[] = Object.keys(fields);
  return {
    write(value, out) {
      const number = kinds.indexOf(value[tag]);
      out.uint8(first + number);
      all[number]?.[1].write(value, out);
    },
    read(cursor) {
      const number = cursor.uint8();
      const [kind, field] = all[number - first] ?? [];
      if (field === undefined) throw new CommandFormatError(`unknown ${tag} ${number}`);
      const value = field.read(cursor) as Record<Tag, unknown>;
      value[tag] = kind;
      return value as T;
    },
  };
}

export const SAFE_INTEGER: Field<number> = {
  write: (value, out) => INT64.write(value, out),
  read(cursor) {
    const value = cursor.int64();
    if (typeof value === 'bigint') throw new CommandFormatError(`${value} is beyond 2^53`);
    return value;
  },
};
