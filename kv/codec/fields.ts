/**
 * The parts of which commands, results and other records consist as bytes. Each is defined once for
 * both directions. Integers are big-endian.
 */

import { KEY_BYTES_MAX } from '../command.js';
import { CommandFormatError, Cursor } from './cursor.js';
import { encodePosition, readPosition, type CommandPosition } from '../keys/etcd-revision.js';
import { INTEGER_BYTES, writeInteger } from './integers.js';

/** Both methods throw `CommandFormatError` for what no node may apply. */
export interface Field<T> {
  /** Adds its bytes to `out`. */
  write(value: T, out: Uint8Array[]): void;
  /** What is read of bytes shares memory with them. */
  read(cursor: Cursor): T;
}

export function encode<T>(field: Field<T>, value: T): Buffer {
  const out: Uint8Array[] = [];
  field.write(value, out);
  return Buffer.concat(out);
}

export function decode<T>(field: Field<T>, bytes: Buffer): T {
  const cursor = new Cursor(bytes, 0);
  const value = field.read(cursor);
  cursor.end('a record');
  return value;
}

function number(
  bytes: number,
  write: (out: Buffer, value: number, at: number) => void,
  read: (cursor: Cursor) => number,
): Field<number> {
  return {
    write(value, out) {
      const buffer = Buffer.allocUnsafe(bytes);
      write(buffer, value, 0);
      out.push(buffer);
    },
    read,
  };
}

export const UINT8 = number(
  1,
  (out, value, at) => out.writeUInt8(value, at),
  (cursor) => cursor.uint8(),
);
export const UINT16 = number(
  2,
  (out, value, at) => out.writeUInt16BE(value, at),
  (cursor) => cursor.uint16(),
);
export const UINT32 = number(
  4,
  (out, value, at) => out.writeUInt32BE(value, at),
  (cursor) => cursor.uint32(),
);
/** Of eight bytes. */
export const INTEGER = number(INTEGER_BYTES, writeInteger, (cursor) => cursor.integer());
export const TTL_MS: Field<number> = { ...INTEGER, read: (cursor) => cursor.ttlMs() };
export const LEASE_ID: Field<number> = { ...INTEGER, read: (cursor) => cursor.leaseId() };

export const BOOLEAN: Field<boolean> = {
  write: (value, out) => void out.push(Buffer.of(Number(value))),
  read: (cursor) => cursor.flags(1) === 1,
};

/** Of a part with a flag, which says it all: false counts as absent. */
export const PRESENT: Field<boolean> = { write: () => undefined, read: () => true };

/** Of the length before a text. */
export const LENGTH_BYTES = 2;

export function keyBytesOf(key: string): number {
  const bytes = Buffer.byteLength(key);
  if (bytes === 0 || bytes > KEY_BYTES_MAX) throw new CommandFormatError(`a key has ${bytes} bytes`);
  return bytes;
}

/** The start or end of a range, which may be empty, or longer than a key. */
export const BOUND: Field<string> = {
  write(text, out) {
    const bytes = Buffer.from(text, 'utf8');
    UINT16.write(bytes.length, out);
    out.push(bytes);
  },
  read: (cursor) => cursor.text(cursor.uint16()),
};

/** Length (2), UTF-8. */
export const KEY: Field<string> = {
  write(key, out) {
    keyBytesOf(key);
    BOUND.write(key, out);
  },
  read: (cursor) => cursor.key(),
};

/** Length (4), bytes. */
export const VALUE = {
  write(value: Uint8Array, out: Uint8Array[]) {
    UINT32.write(value.length, out);
    out.push(value);
  },
  read: (cursor: Cursor) => cursor.bytes(cursor.uint32()),
};

export const POSITION: Field<CommandPosition> = {
  write: ({ revision, commandIndex }, out) => void out.push(encodePosition(revision, commandIndex)),
  read: (cursor) => readPosition(cursor.bytes(INTEGER_BYTES), 0),
};

/** A byte with the position among `names`, whose order is part of the format. */
export function oneOf<T extends string>(names: readonly T[]): Field<T> {
  return {
    write: (name, out) => void out.push(Buffer.of(names.indexOf(name))),
    read(cursor) {
      const position = cursor.uint8();
      const name = names[position];
      if (name === undefined) throw new CommandFormatError(`${position} is none of ${names.join(', ')}`);
      return name;
    },
  };
}

/** The number of elements, and these. */
export function list<T>(element: Field<T>, max = Infinity, count = UINT16): Field<readonly T[]> {
  return {
    write(elements, out) {
      count.write(elements.length, out);
      for (const one of elements) element.write(one, out);
    },
    read(cursor) {
      const length = count.read(cursor);
      if (length > max) throw new CommandFormatError(`${length} elements are more than ${max}`);
      return Array.from({ length }, () => element.read(cursor));
    },
  };
}

/** Elements up to the end. */
export function rest<T>(element: Field<T>, max = Infinity): Field<readonly T[]> {
  return {
    write(elements, out) {
      for (const one of elements) element.write(one, out);
    },
    read(cursor) {
      const elements: T[] = [];
      while (cursor.left > 0) {
        if (elements.length === max) throw new CommandFormatError(`there are more than ${max} elements`);
        elements.push(element.read(cursor));
      }
      return elements;
    },
  };
}

type Parts<T> = {
  readonly [Name in keyof T]-?: undefined extends T[Name]
    ? readonly [flag: number, field: Field<NonNullable<T[Name]>>]
    : Field<T[Name]>;
};

/**
 * Named parts, in the order of their bytes. If any has a flag, a byte comes first with the flags of
 * those that are there.
 */
export function struct<T extends object>(parts: Parts<NoInfer<T>>): Field<T> {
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
      for (const { name, flag } of all) if (value[name] !== undefined && value[name] !== false) flags |= flag;
      if (known > 0) out.push(Buffer.of(flags));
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

/** One after the other, as one object. */
export function joined<A extends object, B extends object>(first: Field<A>, second: Field<B>): Field<A & B> {
  return {
    write(value, out) {
      first.write(value, out);
      second.write(value, out);
    },
    read: (cursor) => ({ ...first.read(cursor), ...second.read(cursor) }),
  };
}

/** What the variant of a union holds beside its tag. */
export type VariantOf<T, Tag extends keyof T, Kind> = T extends unknown
  ? Kind extends T[Tag]
    ? Omit<T, Tag>
    : never
  : never;

/**
 * A byte with the number of the variant that the tag names, from `first` on, and that. The order of
 * the variants is part of the format.
 */
export function variants<T extends object, Tag extends keyof T & string>(
  tag: Tag,
  fields: NoInfer<{ readonly [Kind in T[Tag] & string]: Field<VariantOf<T, Tag, Kind>> }>,
  first = 0,
): Field<T> {
  const all = Object.entries(fields as Record<string, Field<object>>);
  return {
    write(value, out) {
      const number = all.findIndex(([kind]) => kind === value[tag]);
      out.push(Buffer.of(first + number));
      all[number]?.[1].write(value, out);
    },
    read(cursor) {
      const number = cursor.uint8();
      const [kind, field] = all[number - first] ?? [];
      if (field === undefined) throw new CommandFormatError(`${tag} ${number} is not known`);
      return Object.assign(field.read(cursor), { [tag]: kind }) as T;
    },
  };
}
