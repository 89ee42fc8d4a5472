/**
 * The remaining work of an entry that takes several batches. The entry's first batch decides its
 * result and stores this record. Each continuation shortens the record, and the last one deletes
 * it. So after a crash, the entry can be finished from the state alone.
 */

import { INTEGER, VALUE, decode, encode, oneOf, rest, struct, type Field } from '../codec/fields.js';
import type { Row, RowBounds } from '../rows.js';

/** Holds the `Remainder`; absent between entries. */
export const REMAINDER_ROW: Row = 'mresume';

/** The order of these kinds is part of the format. */
const TASK_KINDS = [
  'delete-keys',
  'stage-keys',
  'unstage-keys',
  'delete-attached',
  'expire-attached',
] as const;

/** Something to do for each row of a range. */
export interface Task extends RowBounds {
  readonly kind: (typeof TASK_KINDS)[number];
}

export interface Remainder {
  /** The index of the entry. */
  readonly revision: number;
  /** The number of changes that it has made so far. */
  readonly changeCount: number;
  /** In order; at least one. */
  readonly tasks: readonly Task[];
}

export const ROW: Field<Row> = {
  write: (row, out) => VALUE.write(Buffer.from(row, 'latin1'), out),
  read: (cursor) => VALUE.read(cursor).toString('latin1'),
};

const REMAINDER: Field<Remainder> = struct({
  revision: INTEGER,
  changeCount: INTEGER,
  tasks: rest(struct<Task>({ kind: oneOf(TASK_KINDS), gte: ROW, lt: ROW })),
});

export function encodeRemainder(remainder: Remainder): Buffer {
  return encode(REMAINDER, remainder);
}

export function decodeRemainder(record: Buffer): Remainder {
  return decode(REMAINDER, record);
}
