/**
 * Deleting a key normally leaves its blob in place, but a keep rule makes a copy of the blob. To
 * bound memory, each step of a large delete is therefore also limited by the size of those copies.
 */

import { readHeaders } from '../keys/reads.js';
import { findKeepRule } from '../layout/kept-rows.js';
import { decodeHeader, isBlob } from '../layout/records.js';
import type { RowReads } from '../row-reads.js';
import type { Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/** A step ends once its copied blobs reach this size. The limit is part of the state format. */
const STEP_BYTES_MAX = 1024 * 1024;

/** The size of the blob that the deletion of this key copies; usually 0. */
export function measureCopy(workingSet: WorkingSet, row: Row, record: Buffer): number {
  if (findKeepRule(workingSet.keepRules, row) === undefined) return 0;
  const { valueBytes } = decodeHeader(record);
  return isBlob(valueBytes) ? valueBytes : 0;
}

/** How many of these keys, counted from the first, one step may delete. */
export function* countKeysOfStep(workingSet: WorkingSet, rows: readonly Row[]): RowReads<number> {
  const covered = rows.filter((row) => findKeepRule(workingSet.keepRules, row) !== undefined);
  if (covered.length === 0) return rows.length;
  let bytes = 0;
  for (const [row, record] of yield* readHeaders(covered)) {
    bytes += measureCopy(workingSet, row, record);
    if (bytes >= STEP_BYTES_MAX) return rows.indexOf(row) + 1;
  }
  return rows.length;
}
