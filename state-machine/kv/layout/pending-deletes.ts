/**
 * Large deletes that have taken effect, but whose rows are still stored
 * (`docs/internals/state-machine.md`). Each is a range tombstone: a record in its ranges that is
 * older than the delete counts as gone.
 */

import { INTEGER, LEASE_ID, decode, encode, list, oneOf, rest, struct, type Field } from '../codec/fields.js';
import type { LeaseId } from '../codec/integers.js';
import { decodeHeader, leaseOf } from './records.js';
import { intersect, isKeyRow, type Row, type RowBounds } from '../rows.js';
import { ROW } from './remainder.js';
import { ORIGIN, type Origin } from './kept-rows.js';

/** Holds all pending deletes, the oldest first; absent if there are none. */
export const PENDING_DELETES_ROW: Row = 'mpending';

/** Limited, since every key that is read or written is compared with each range. */
export const PENDING_RANGES_MAX = 256;

export interface PendingRange extends RowBounds {
  /** The rows before this one have been purged. */
  readonly next: Row;
  /** A range that covers the keys that have been set again since the delete. */
  readonly refilled?: RowBounds | undefined;
}

export interface PendingDelete {
  /** The index of the entry that has deleted the keys. */
  readonly revision: number;
  /** Set if it deletes only the keys of this lease. */
  readonly lease?: LeaseId | undefined;
  readonly kind: 'delete' | 'expired';
  /** The delete's time and author, for keep rules. Absent if there were no rules. */
  readonly origin?: Origin | undefined;
  /** How many changes of the delete's revision are in the history so far. */
  readonly changeCount: number;
  /** The number of deleted keys that are still stored. Each adds a change when it is purged. */
  readonly keysLeft: number;
  /** The deleted ranges, which never overlap. */
  readonly ranges: readonly PendingRange[];
}

const PENDING_DELETES: Field<readonly PendingDelete[]> = rest(
  struct<PendingDelete>({
    revision: INTEGER,
    lease: [1, LEASE_ID],
    origin: [2, ORIGIN],
    kind: oneOf(['delete', 'expired']),
    changeCount: INTEGER,
    keysLeft: INTEGER,
    ranges: list(
      struct<PendingRange>({ gte: ROW, lt: ROW, next: ROW, refilled: [1, struct({ gte: ROW, lt: ROW })] }),
    ),
  }),
);

const NONE: readonly PendingDelete[] = [];

/** Undefined if there are none, so that the row is deleted. */
export function encodePendingDeletes(pending: readonly PendingDelete[]): Buffer | undefined {
  return pending.length === 0 ? undefined : encode(PENDING_DELETES, pending);
}

export function decodePendingDeletes(record: Buffer | undefined): readonly PendingDelete[] {
  return record === undefined ? NONE : decode(PENDING_DELETES, record);
}

/**
 * The pending delete that covers this stored record, if any. Only the record's header is needed.
 */
export function findDelete(
  pending: readonly PendingDelete[],
  row: Row,
  record: Buffer | undefined,
): PendingDelete | undefined {
  if (pending.length === 0 || record === undefined || !isKeyRow(row)) return undefined;
  return pending.find(
    ({ revision, lease, ranges }) =>
      ranges.some(({ gte, lt }) => row >= gte && row < lt) &&
      decodeHeader(record).revision < revision &&
      (lease === undefined || leaseOf(record) === lease),
  );
}

/** The records of these rows, without those that are deleted. */
export function hideDeleted(
  pending: readonly PendingDelete[],
  rows: readonly Row[],
  records: readonly (Buffer | undefined)[],
): (Buffer | undefined)[] {
  return rows.map((row, at) => (findDelete(pending, row, records[at]) ? undefined : records[at]));
}

/** The pending deletes that have taken effect at that revision. */
export function deletesThrough(
  pending: readonly PendingDelete[],
  revision: number,
): readonly PendingDelete[] {
  return pending.filter((one) => one.revision <= revision);
}

export function overlaps({ ranges }: PendingDelete, { gte, lt }: RowBounds): boolean {
  return ranges.some((range) => range.gte < lt && gte < range.lt);
}

export function countKeysLeft(pending: readonly PendingDelete[]): number {
  return pending.reduce((sum, { keysLeft }) => sum + keysLeft, 0);
}

/**
 * The total number of changes at this revision, including keys not yet purged. Undefined if the
 * revision has no pending delete.
 */
export function countAllChanges(pending: readonly PendingDelete[], revision: number): number | undefined {
  const found = pending.find((one) => one.revision === revision);
  return found && found.changeCount + found.keysLeft;
}

/** Records that a key was set inside a deleted range. Returns the same array if nothing changes. */
export function markRefilled(pending: readonly PendingDelete[], row: Row): readonly PendingDelete[] {
  const isNew = (range: PendingRange): boolean => contains(range, row) && !contains(range.refilled, row);
  const isConcerned = ({ lease, ranges }: PendingDelete): boolean =>
    lease === undefined && ranges.some(isNew);
  if (!pending.some(isConcerned)) return pending;
  const widen = (range: PendingRange): PendingRange => {
    const { gte, lt } = range.refilled ?? { gte: row, lt: row };
    return { ...range, refilled: { gte: row < gte ? row : gte, lt: row < lt ? lt : `${row}\0` } };
  };
  return pending.map((one) =>
    isConcerned(one)
      ? { ...one, ranges: one.ranges.map((range) => (isNew(range) ? widen(range) : range)) }
      : one,
  );
}

function contains(bounds: RowBounds | undefined, row: Row): boolean {
  return bounds !== undefined && row >= bounds.gte && row < bounds.lt;
}

export interface RangePart extends RowBounds {
  /** The part may still store deleted keys, so its row count can exceed its key count. */
  readonly isMixed: boolean;
}

/**
 * The parts of a range in which there may be keys at that revision, in order. Say that `c` to `x`
 * was deleted, `e` and `m` were set since, and the rows before `h` are purged:
 *
 *     a       c     e      h       m        x       z
 *     | plain |  -  | plain | mixed |    -   | plain |
 */
export function splitRange(
  pending: readonly PendingDelete[],
  { gte, lt }: RowBounds,
  revision = Infinity,
): RangePart[] {
  let parts: RangePart[] = gte < lt ? [{ gte, lt, isMixed: false }] : [];
  for (const one of pending) {
    for (const range of one.ranges) {
      const stored = { gte: range.next, lt: range.lt };
      parts = parts.flatMap((part) => cut(part, stored, (inside) => ({ ...inside, isMixed: true })));
      if (one.lease !== undefined || one.revision > revision) continue;
      const { refilled } = range;
      parts = parts.flatMap((part) =>
        cut(part, range, (inside) => refilled && { ...inside, ...intersect(inside, refilled) }),
      );
    }
  }
  return parts;
}

/** The parts of `bounds` outside of all `others`, in order. */
export function subtractRanges(bounds: RowBounds, others: readonly RowBounds[]): RowBounds[] {
  return others.reduce(
    (parts, other) => parts.flatMap((part) => cut(part, other, () => undefined)),
    [bounds],
  );
}

/**
 * Replaces the overlap of `part` and `bounds` with the result of `replace`, and drops empty ranges.
 */
function cut<T extends RowBounds>(part: T, bounds: RowBounds, replace: (inside: T) => T | undefined): T[] {
  const { gte, lt } = intersect(part, bounds);
  if (gte >= lt) return [part];
  return [{ ...part, lt: gte }, replace({ ...part, gte, lt }), { ...part, gte: lt }].filter(
    (one): one is T => one !== undefined && one.gte < one.lt,
  );
}
