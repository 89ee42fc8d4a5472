/**
 * The changes that rules keep (`docs/internals/kept-changes.md`). Unlike the history, these rows
 * are the same on every node. Each name has the id of its rule after the letter.
 *
 * - `e` + number: a change, without any value
 * - `f` + number: the value that this change has replaced
 * - `g` + key: the numbers and sizes of the changes of that key, the oldest first
 */

import {
  BOUND,
  INTEGER,
  KEY,
  PRESENT,
  UINT32,
  VALUE,
  decode,
  encode,
  oneOf,
  rest,
  struct,
} from '../codec/fields.js';
import { INTEGER_BYTES, integerFromLatin1, integerToLatin1 } from '../codec/integers.js';
import { encodeKey } from '../key-order.js';
import { decodeCount, type Row, type RowBounds } from '../rows.js';
import { ROW } from './remainder.js';
import { CHANGE_KINDS, type KeyChange } from './version-rows.js';

/** Holds all rules; absent if there are none. */
export const KEEP_RULES_ROW: Row = 'mkeep';

/** Holds the author of an entry that has a remainder, for its continuations. */
export const REMAINDER_AUTHOR_ROW: Row = 'mresumeby';

export interface Author {
  /** Absent while the cluster requires no credentials. */
  readonly user?: string | undefined;
  readonly address?: string | undefined;
}

export interface Origin {
  /** The time of day at which the change was made. */
  readonly timeMs: number;
  /** Absent for a change by the cluster, such as an expiry. */
  readonly author?: Author | undefined;
}

export interface KeepRule {
  /** The revision at which the rule was created. */
  readonly id: number;
  /** The prefix of the rows of the keys that the rule covers. */
  readonly prefixRow: Row;
  /** A removed rule covers no key, and is stored only until its changes are dropped. */
  readonly isRemoved?: boolean | undefined;
  /** The most changes kept per key. */
  readonly changesMax: number;
  /** The most bytes kept for all of the rule's keys together. */
  readonly bytesMax: number;
  readonly changes: number;
  readonly bytes: number;
  /** The rule's changes are numbered from `first` (inclusive) to `next` (exclusive). */
  readonly first: number;
  readonly next: number;
}

export interface KeptChange extends Pick<KeyChange, 'kind' | 'key'> {
  readonly revision: number;
  readonly origin: Origin;
  /** The header of the record that a `put` has written. */
  readonly written?: Buffer | undefined;
  /** The header of the record before the change; absent if the key was missing. */
  readonly replaced?: Buffer | undefined;
  /** Whether the replaced value is stored. False if it was erased, or was too large to keep. */
  readonly hasValue?: boolean | undefined;
  /** Who has erased the replaced value. */
  readonly erased?: Origin | undefined;
}

export interface KeptRef {
  readonly number: number;
  /** The size of the change with its value. */
  readonly bytes: number;
}

export const AUTHOR = struct<Author>({ user: [1, BOUND], address: [2, BOUND] });
export const ORIGIN = struct<Origin>({ timeMs: INTEGER, author: [1, AUTHOR] });
export const KEPT_REFS = rest(struct<KeptRef>({ number: INTEGER, bytes: UINT32 }));
export const KEPT_CHANGE = struct<KeptChange>({
  kind: oneOf(CHANGE_KINDS),
  key: KEY,
  revision: INTEGER,
  origin: ORIGIN,
  written: [1, VALUE],
  replaced: [2, VALUE],
  hasValue: [4, PRESENT],
  erased: [8, ORIGIN],
});
const KEEP_RULES = rest(
  struct<KeepRule>({
    id: INTEGER,
    prefixRow: ROW,
    isRemoved: [1, PRESENT],
    changesMax: INTEGER,
    bytesMax: INTEGER,
    changes: INTEGER,
    bytes: INTEGER,
    first: INTEGER,
    next: INTEGER,
  }),
);

export function keptChangeRow({ id }: KeepRule, number: number): Row {
  return `e${integerToLatin1(id)}${integerToLatin1(number)}`;
}

/** The rows of the rule's changes with numbers below `end`. */
export function keptChangeRows(rule: KeepRule, end = rule.next): RowBounds {
  return { gte: keptChangeRow(rule, rule.first), lt: keptChangeRow(rule, end) };
}

export function numberOfKeptRow(row: Row): number {
  return integerFromLatin1(row, 1 + INTEGER_BYTES);
}

export function keptValueRow({ id }: KeepRule, number: number): Row {
  return `f${integerToLatin1(id)}${integerToLatin1(number)}`;
}

export function keptRefsRow({ id }: KeepRule, key: string): Row {
  return `g${integerToLatin1(id)}${encodeKey(key)}`;
}

export function decodeKeptRefs(record: Buffer | undefined): readonly KeptRef[] {
  return record === undefined ? [] : decode(KEPT_REFS, record);
}

const NO_RULES: readonly KeepRule[] = [];

/**
 * Caches the decoded rules. The same record is handed from batch to batch, so it is decoded again
 * only when a rule changes.
 */
const decodedRules = new WeakMap<Buffer, readonly KeepRule[]>();

export function decodeKeepRules(record: Buffer | undefined): readonly KeepRule[] {
  if (record === undefined) return NO_RULES;
  let rules = decodedRules.get(record);
  if (rules === undefined) decodedRules.set(record, (rules = decode(KEEP_RULES, record)));
  return rules;
}

/** Undefined if there are none, so that the row is deleted. */
export function encodeKeepRules(rules: readonly KeepRule[]): Buffer | undefined {
  return rules.length === 0 ? undefined : encode(KEEP_RULES, rules);
}

/** The rule that covers the key of this row. */
export function findKeepRule(rules: readonly KeepRule[], row: Row): KeepRule | undefined {
  for (const rule of rules) if (rule.isRemoved !== true && row.startsWith(rule.prefixRow)) return rule;
  return undefined;
}

/** The rules that cover any key with this prefix. */
export function findOverlappingRules(rules: readonly KeepRule[], prefixRow: Row): KeepRule[] {
  return rules.filter(
    (rule) =>
      rule.isRemoved !== true &&
      (rule.prefixRow.startsWith(prefixRow) || prefixRow.startsWith(rule.prefixRow)),
  );
}

/** How many bytes of old changes the rule must still drop to be within its limit. */
export function measureExcess({ isRemoved, bytes, bytesMax }: KeepRule): number {
  return isRemoved === true ? bytes : Math.max(0, bytes - bytesMax);
}

/** The size that `limits.dataBytes` applies to: all keys and values, plus the kept changes. */
export function decodeStoredBytes(dataBytes: Buffer | undefined, rules: Buffer | undefined): number {
  return decodeKeepRules(rules).reduce((sum, { bytes }) => sum + bytes, decodeCount(dataBytes));
}
