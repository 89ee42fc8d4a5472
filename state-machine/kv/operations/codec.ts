/** The fields from which the operations' codecs are built. */

import { listOptions, type OptionKind, type WriteName } from '../../../api/write-options.js';
import { CommandFormatError } from '../codec/cursor.js';
import {
  SAFE_INTEGER,
  BOUND,
  INTEGER,
  KEY,
  LEASE_ID,
  PRESENT,
  TTL_MS,
  UINT16,
  struct,
  type Field,
} from '../codec/fields.js';
import type { LeaseId } from '../codec/integers.js';
import type { KeyOrRange, Options, OptionValues, SetOp } from './operation.js';

const KINDS = {
  flag: PRESENT,
  integer: SAFE_INTEGER,
  ttl: TTL_MS,
  date: INTEGER,
  revision: INTEGER,
  lease: LEASE_ID,
} satisfies { [Kind in OptionKind]: Field<OptionValues[Kind]> };

/** A flag that is false counts as absent. */
export function isGiven(options: object, name: string): boolean {
  const value: unknown = Reflect.get(options, name);
  return value !== undefined && value !== false;
}

/**
 * Encodes a write's options: two bytes with a bit per option that is present, then those options.
 */
export function optionsField<Name extends WriteName>(write: Name): Field<Options<Name>> {
  const all = listOptions(write).map(([name, { kind }], at) => {
    const field: Field<unknown> = KINDS[kind];
    return { name, field, bit: 1 << at };
  });
  return {
    write(options, out) {
      const given = all.filter(({ name }) => isGiven(options, name));
      const bits = given.reduce((sum, { bit }) => sum | bit, 0);
      UINT16.write(bits, out);
      for (const { name, field } of given) field.write(Reflect.get(options, name), out);
    },
    read(cursor) {
      const bits = cursor.uint16();
      if (bits >> all.length !== 0) throw new CommandFormatError(`unknown options ${bits} of ${write}`);
      const options: Record<string, unknown> = {};
      for (const { name, field, bit } of all) if ((bits & bit) !== 0) options[name] = field.read(cursor);
      return options as Options<Name>;
    },
  };
}

export const NAMED_KEY = struct<{ readonly key: string }>({ key: KEY });

/**
 * A kind byte, then a key (kind 0) or the bounds of a range (kind 1, plus 1 if it has a start, plus
 * 2 if it has an end).
 */
export const KEYS: Field<KeyOrRange> = {
  write(keys, out) {
    if ('key' in keys) {
      out.uint8(0);
      KEY.write(keys.key, out);
      return;
    }
    const { start, end } = keys;
    out.uint8(1 + (start === undefined ? 0 : 1) + (end === undefined ? 0 : 2));
    for (const bound of [start, end]) if (bound !== undefined) BOUND.write(bound, out);
  },
  read(cursor) {
    const kind = cursor.uint8();
    if (kind === 0) return { key: KEY.read(cursor) };
    if (kind > 4) throw new CommandFormatError(`unknown kind of key range: ${kind}`);
    const start = ((kind - 1) & 1) === 0 ? {} : { start: BOUND.read(cursor) };
    return { ...start, ...(((kind - 1) & 2) !== 0 && { end: BOUND.read(cursor) }) };
  },
};

export interface StoredSet extends Omit<SetOp, 'op' | 'lease'> {
  readonly lease?: LeaseId;
  readonly keepsLease?: boolean;
}

/** Stores the lease `kept` as a flag. */
export function withKeptLease(field: Field<StoredSet>): Field<Omit<SetOp, 'op'>> {
  return {
    write(op, out) {
      const stored = op.lease === 'kept' ? { ...op, lease: undefined, keepsLease: true } : op;
      field.write(stored as StoredSet, out);
    },
    read(cursor) {
      const stored = field.read(cursor);
      if (stored.keepsLease === undefined) return stored;
      const { keepsLease: _, ...op } = stored;
      if (op.lease !== undefined) throw new CommandFormatError('a set has two leases');
      return { ...op, lease: 'kept' };
    },
  };
}
