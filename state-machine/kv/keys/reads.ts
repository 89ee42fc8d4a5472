/** Fetches rows and keys into the working set, and scans ranges (`row-reads.ts`). */

import { findDelete, overlaps, splitRange } from '../layout/pending-deletes.js';
import { blobRowOf, decodeHeader, headerOf, isComplete, leaseOf } from '../layout/records.js';
import type { RowReads, GetRequest, RowWithRecord, Visitor, ScanRequest, RowPage } from '../row-reads.js';
import { RECORD_HEADER_BYTES_MAX, isKeyRow, type Row, type RowBounds } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import { purgeKey } from './keys.js';
import { leaseKeysRow } from './leases.js';

/**
 * Limits the rows per read, and so the memory: an engine loads whole rows before truncating them.
 */
const READ_ROWS_MAX = 256;
/** A page of a scan; small, since it is decoded in one turn of the event loop. */
const PAGE = { limit: 1000, bytesMax: 1024 * 1024 };

/** Whether writes copy the replaced record into the history, and so need more than its header. */
export function needsWholeRecords(format: number, previousSince: number): boolean {
  return supports(format, 'versionRows') || previousSince > 0;
}

/** Reads the rows into the working set, replacing any copies that it already has. */
export function* readRows(workingSet: WorkingSet, rows: readonly Row[], headBytes?: number): RowReads {
  for (let from = 0; from < rows.length; from += READ_ROWS_MAX) {
    const chunk = rows.slice(from, from + READ_ROWS_MAX);
    const take: GetRequest['take'] = (records) =>
      chunk.forEach((row, at) => workingSet.addFetched(row, records[at]));
    yield { rows: chunk, headBytes, take };
  }
}

/** Fetches those of the rows that the working set lacks. */
export function fetchRows(workingSet: WorkingSet, rows: Iterable<Row>, headBytes?: number): RowReads {
  const missing: Row[] = [];
  for (const row of rows) if (!workingSet.has(row)) missing.push(row);
  return readRows(workingSet, missing.length > 1 ? [...new Set(missing)] : missing, headBytes);
}

/**
 * Reads the headers of those keys that exist in the store, without adding them to the working set.
 */
export function* readHeaders(rows: readonly Row[]): RowReads<RowWithRecord[]> {
  const found: RowWithRecord[] = [];
  const take: GetRequest['take'] = (records) =>
    rows.forEach((row, at) => records[at] && found.push([row, records[at]]));
  yield { rows, headBytes: RECORD_HEADER_BYTES_MAX, take };
  return found;
}

/**
 * Fetches everything needed to overwrite or delete these keys. Keys that a pending delete covers
 * are purged, so the working set has them as missing.
 */
export function* fetchKeys(workingSet: WorkingSet, rows: readonly Row[]): RowReads {
  const isWhole = needsWholeRecords(workingSet.format, workingSet.previousSince);
  yield* fetchRows(workingSet, rows, isWhole ? undefined : RECORD_HEADER_BYTES_MAX);
  yield* fetchRows(workingSet, leaseCountRows(workingSet, rows));
  for (const row of rows) purgeKey(workingSet, row);
}

/** The lease counter rows needed to detach the fetched keys in `rows` from their leases. */
export function leaseCountRows(workingSet: WorkingSet, rows: readonly Row[]): Row[] {
  const counts: Row[] = [];
  for (const row of rows) {
    const record = isKeyRow(row) ? workingSet.get(row) : undefined;
    if (record !== undefined && leaseOf(record) !== 0) counts.push(leaseKeysRow(leaseOf(record)));
  }
  return counts;
}

/** Fetches the values of keys whose records, or their headers, are in the working set. */
export function* fetchValues(workingSet: WorkingSet, rows: Iterable<Row>): RowReads {
  const missing = new Set<Row>();
  for (const row of rows) {
    const record = workingSet.get(row);
    if (record === undefined) continue;
    const blobRow = blobRowOf(decodeHeader(record));
    if (blobRow !== undefined && !workingSet.has(blobRow)) missing.add(blobRow);
    if (!isComplete(record)) missing.add(row);
  }
  yield* readRows(workingSet, [...missing]);
}

/**
 * Visits the rows of a range in order while `visit` returns true, without adding them to the
 * working set. It reads only the store, so only a command with its own batch may scan.
 */
export function* scanRows({ gte, lt }: RowBounds, visit: Visitor, limit = PAGE.limit): RowReads {
  let from: { readonly gte: Row } | { readonly gt: Row } | undefined = gte < lt ? { gte } : undefined;
  const take: ScanRequest['take'] = ({ entries, more }) => {
    const wantsMore = entries.every(([row, record]) => visit(row, record));
    const last = entries.at(-1);
    from = wantsMore && more && last !== undefined ? { gt: last[0] } : undefined;
  };
  while (from !== undefined) yield { range: { ...from, lt, ...PAGE, limit }, take };
}

/** Like `scanRows`, but skips the keys that a pending delete covers. */
export function* scanKeys({ pendingDeletes }: WorkingSet, bounds: RowBounds, visit: Visitor): RowReads {
  const scan = { wantsMore: true };
  const visitLive: Visitor = (row, record) =>
    findDelete(pendingDeletes, row, record) !== undefined || (scan.wantsMore = visit(row, record));
  for (const part of splitRange(pendingDeletes, bounds)) if (scan.wantsMore) yield* scanRows(part, visitLive);
}

/** The first rows of a range, or its last ones, as the store has them. */
export function* scanPage({ gte, lt }: RowBounds, limit = PAGE.limit, reverse = false): RowReads<RowPage> {
  let page: RowPage = { entries: [], more: false };
  if (gte < lt)
    yield { range: { gte, lt, ...PAGE, limit, reverse }, take: (found: RowPage) => void (page = found) };
  return page;
}

/**
 * Reads the first keys of a range that is consumed from the front, like a queue. `isHead` lets the
 * store skip the tombstones there.
 */
export function* scanHead(workingSet: WorkingSet, bounds: RowBounds, limit: number): RowReads<RowPage> {
  const page = { entries: [] as RowWithRecord[], more: false };
  if (workingSet.pendingDeletes.some((one) => overlaps(one, bounds))) {
    yield* scanKeys(workingSet, bounds, (row, record) => {
      page.more = page.entries.length === limit;
      return !page.more && page.entries.push([row, record]) > 0;
    });
  } else {
    const range = { gte: bounds.gte, lt: bounds.lt, ...PAGE, limit, isHead: true };
    yield { range, take: ({ entries, more }: RowPage) => void Object.assign(page, { entries, more }) };
  }
  return page;
}

/**
 * Reads the first rows of a range, merged with the working set's changes. Unlike `scanRows`, this
 * is safe in any command.
 *
 * @param isHead the range is consumed from the front; see `scanHead`
 * @param readsAhead the following rows will soon be read too
 */
export function* scanCurrent(
  workingSet: WorkingSet,
  bounds: RowBounds,
  limit: number,
  isHead = false,
  readsAhead = false,
): RowReads<RowWithRecord[]> {
  const changes = workingSet.changesIn(bounds);
  const rows: RowWithRecord[] = [];
  const scan = { ...bounds };
  const take = ({ entries, more }: RowPage): void => {
    rows.push(...entries.filter(([row]) => !changes.has(row)));
    const last = entries.at(-1);
    scan.gte = more && last !== undefined && rows.length < limit ? `${last[0]}\0` : scan.lt;
  };
  while (scan.gte < scan.lt)
    yield {
      range: { ...scan, ...PAGE, limit: Math.min(PAGE.limit, limit + changes.size), isHead, readsAhead },
      take,
    };
  for (const [row, record] of changes) if (record !== undefined) rows.push([row, record]);
  return rows.sort(([one], [other]) => (one < other ? -1 : 1)).slice(0, limit);
}

/** Adds a key that a scan has found to the working set, without its value if that is not needed. */
export function keepKey(workingSet: WorkingSet, row: Row, record: Buffer): void {
  if (workingSet.has(row)) return;
  workingSet.addFetched(
    row,
    needsWholeRecords(workingSet.format, workingSet.previousSince) ? record : headerOf(record),
  );
}
