/**
 * Selects the rows that a snapshot holds. Up to state format 4, that is all rows. From format 5 on,
 * the history can be far larger than the keys, so the view skips the history and the blob table.
 * The history's tail and the blobs of included records are read separately. That is safe because
 * those rows never change, and none is deleted while a view is open
 * (`persistence/state/shared-state.ts`).
 */

import {
  HISTORY_BYTES_ROW,
  HISTORY_COUNT_ROW,
  PRUNED_BYTES_ROW,
  PRUNED_COUNT_ROW,
} from '../../state-machine/kv/layout/floor.js';
import { HISTORY_TABLES } from '../../state-machine/kv/history.js';
import { VERSION_ROWS, decodeVersion } from '../../state-machine/kv/layout/version-rows.js';
import { blobRowOf, decodeHeader } from '../../state-machine/kv/layout/records.js';
import {
  HISTORY_TRIMMED_ROW,
  blobRowAt,
  isKeyRow,
  rowsUnder,
  type Row,
  type RowBounds,
} from '../../state-machine/kv/rows.js';
import { supports } from '../../state-machine/kv/state-format.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { Index } from '../../raft/entry.js';
import { readHistoryTail, type SideReads } from './history-tail.js';

/** Counter rows that are left out of the view, since the history's tail supplies its own values. */
const REPLACED_ROWS: ReadonlySet<Row> = new Set([
  HISTORY_TRIMMED_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  PRUNED_COUNT_ROW,
  PRUNED_BYTES_ROW,
]);

export interface ContentSource extends SideReads {
  readonly applied: Index;
  /** The size at which the next block ends. */
  readonly blockBytes: () => number;
  /** The next rows of the view; none at its end. */
  readonly next: () => Promise<readonly StateRow[]>;
}

/** The tables that the view skips. The rows that a snapshot needs from them are read separately. */
export function skippedTables(format: number): readonly RowBounds[] {
  return !supports(format, 'versionRows') ? [] : [...HISTORY_TABLES, rowsUnder(blobRowAt(0, 0).charAt(0))];
}

/** The rows of each block: in order, except that blobs follow the block that refers to them. */
export async function* readBlocks(
  source: ContentSource,
  format: number,
): AsyncGenerator<readonly StateRow[]> {
  if (!supports(format, 'versionRows')) {
    for (let rows = await source.next(); rows.length > 0; rows = await source.next()) yield rows;
    return;
  }
  for await (const rows of mergeWithTail(source)) {
    for (const block of inBlocks(source, rows, ([row, record]) => row.length + record.length)) yield block;
    for (const blobs of inBlocks(source, rows.flatMap(findBlob), ({ bytes }) => bytes))
      yield await source.getAll(blobs.map(({ row }) => row));
  }
}

async function* mergeWithTail(source: ContentSource): AsyncGenerator<readonly StateRow[]> {
  const tail = await readHistoryTail(source, source.applied);
  for (let rows = await source.next(); rows.length > 0; rows = await source.next()) {
    const last = rows.at(-1)?.[0] ?? '';
    const beyond = tail.findIndex(([row]) => row > last);
    const due = tail.splice(0, beyond < 0 ? tail.length : beyond);
    const kept = rows.filter(([row]) => !REPLACED_ROWS.has(row));
    yield due.length === 0 ? kept : [...due, ...kept].sort(([one], [other]) => (one < other ? -1 : 1));
  }
  yield tail;
}

function findBlob([row, stored]: StateRow): { readonly row: Row; readonly bytes: number }[] {
  const isVersion = row.startsWith(VERSION_ROWS.gte);
  if (!isVersion && !isKeyRow(row)) return [];
  const header = decodeHeader(isVersion ? decodeVersion(stored).record : stored);
  const blobRow = blobRowOf(header);
  return blobRow === undefined ? [] : [{ row: blobRow, bytes: header.valueBytes }];
}

/** Splits the items into blocks. A block ends with the item that takes it to the block size. */
function* inBlocks<T>(
  source: ContentSource,
  items: readonly T[],
  bytesOf: (item: T) => number,
): Generator<readonly T[]> {
  let block: T[] = [];
  let bytes = 0;
  for (const item of items) {
    block.push(item);
    bytes += bytesOf(item);
    if (bytes < source.blockBytes()) continue;
    yield block;
    block = [];
    bytes = 0;
  }
  if (block.length > 0) yield block;
}
