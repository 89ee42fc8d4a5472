/**
 * `c` + the first key of a stretch: the number (8) and the size (8) of its keys. No command reads
 * these rows, and the hash chain leaves them out, so they may differ from node to node.
 */

import { INTEGER_BYTES, readInteger, writeInteger } from '../codec/integers.js';
import { KEY_ROWS, rowsUnder, type Row, type RowBounds } from '../rows.js';
import type { Stretch, Usage } from './stretches.js';

const STRETCH_PREFIX = 'c';
export const STRETCH_ROWS: RowBounds = rowsUnder(STRETCH_PREFIX);

export function isStretchRow(row: Row): boolean {
  return row.startsWith(STRETCH_PREFIX);
}

/** @param gte the key row at which the stretch begins */
export function stretchRow(gte: Row): Row {
  return STRETCH_PREFIX + gte.slice(1);
}

export function encodeUsage({ keys, bytes }: Usage): Buffer {
  const record = Buffer.allocUnsafe(2 * INTEGER_BYTES);
  writeInteger(record, bytes, writeInteger(record, keys, 0));
  return record;
}

/** @param rows the whole table, in order */
export function decodeStretches(rows: readonly (readonly [Row, Buffer])[]): Stretch[] {
  const starts = rows.map(([row]) => KEY_ROWS.gte + row.slice(1));
  return rows.map(([, record], at) => ({
    gte: starts[at] ?? KEY_ROWS.gte,
    lt: starts[at + 1] ?? KEY_ROWS.lt,
    keys: readInteger(record, 0),
    bytes: readInteger(record, INTEGER_BYTES),
  }));
}
