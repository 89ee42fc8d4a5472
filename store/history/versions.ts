/**
 * Searches the history by key (`state-machine/kv/layout/version-rows.ts`). Revisions are those of
 * etcd.
 */

import {
  decodeChangeRow,
  HISTORY_ROWS,
  historyRow,
  isFormat5,
} from '../../state-machine/kv/layout/change-rows.js';
import { indexOfRevision } from '../../state-machine/kv/layout/etcd-revision.js';
import { identifyRecord } from '../../state-machine/kv/layout/records.js';
import {
  decodeDeletionRow,
  decodeVersion,
  deletionRowsIn,
  versionRow,
  versionRowsOf,
  versionsFrom,
} from '../../state-machine/kv/layout/version-rows.js';
import type { Row, RowBounds } from '../../state-machine/kv/rows.js';
import type { StateReads } from '../reads/state-reads.js';

/** A seek costs about as much as scanning this many rows. */
const ROWS_PER_SEEK = 16;
const SEEKS_AT_ONCE = 32;
const SCAN = { rowsMax: 1000, bytesMax: 1024 * 1024 };
/** How many bytes of changes a search may read instead of one row of its work. */
const CHANGE_BYTES_PER_ROW = 256;
const CHANGE_BYTES_MAX = 16 * 1024 * 1024;

/** Splits a range behind `row`, in the direction of the scan. */
export function splitAfter(
  { gte, lt }: RowBounds,
  row: Row,
  reverse: boolean,
): { readonly passed: RowBounds; readonly rest: RowBounds } {
  if (reverse) return { passed: { gte: row, lt }, rest: { gte, lt: row } };
  return { passed: { gte, lt: `${row}\0` }, rest: { gte: `${row}\0`, lt } };
}

export interface DeletedKeys {
  /** Every key that was deleted after `at`, and perhaps a few others. */
  readonly keyRows: readonly Row[];
  /** The search has ended early, after this key. */
  readonly through?: Row | undefined;
  /** The rows of the range's versions of `at`, by key, if the search has come across them. */
  readonly versionRows?: ReadonlyMap<Row, Row>;
}

interface DeletionQuery {
  readonly at: number;
  /** The revision of the newest change, if that is known. */
  readonly newest: number | undefined;
  readonly reverse: boolean;
  readonly limit: number;
}

/**
 * Searches a range of keys, until it has found about `limit` of them. A range whose keys keep
 * expiring has the marks of the whole history, and needs a seek for each version. So once that work
 * exceeds the number of entries after `at`, the search tries to read their changes instead.
 */
export async function findDeletedKeys(
  state: StateReads,
  keys: RowBounds,
  query: DeletionQuery,
): Promise<DeletedKeys> {
  const { at, newest = Infinity, reverse, limit } = query;
  const found = new Set<Row>();
  let marksRead = 0;
  let workMax = Math.max(SCAN.rowsMax, indexOfRevision(newest) - indexOfRevision(at));
  let rest = keys;
  for (let rows = Math.max(limit, ROWS_PER_SEEK); ; rows *= 2) {
    const page = { reverse, limit: Math.min(rows, SCAN.rowsMax), bytesMax: SCAN.bytesMax };
    const { entries, more } = await state.scan({ ...deletionRowsIn(rest), ...page });
    const marks = entries.map(([row]) => decodeDeletionRow(row));
    for (const { keyRow, etcdRevision } of marks) if (etcdRevision > at) found.add(keyRow);
    marksRead += marks.length;
    const work = marksRead + ROWS_PER_SEEK * found.size;
    if (work >= workMax) {
      const changed = await findChangedKeys(state, keys, query, work * CHANGE_BYTES_PER_ROW);
      if (changed !== undefined) return changed;
      workMax = 4 * work;
    }
    const last = marks.at(-1)?.keyRow;
    if (!more || last === undefined) return { keyRows: [...found] };
    // The next page skips the last key's remaining marks. In reverse those are its newer marks, so
    // the key must be assumed to have been deleted after `at`.
    if (reverse) found.add(last);
    if (found.size >= limit) return { keyRows: [...found], through: last };
    ({ rest } = splitAfter(rest, last, reverse));
  }
}

/** Finds the keys whose version of `at` has ended. Undefined if the changes exceed `bytes`. */
async function findChangedKeys(
  state: StateReads,
  { gte, lt }: RowBounds,
  { at, reverse, limit }: DeletionQuery,
  bytes: number,
): Promise<DeletedKeys | undefined> {
  const since = { ...HISTORY_ROWS, gte: historyRow(indexOfRevision(at + 1)) };
  const bytesMax = Math.min(bytes, CHANGE_BYTES_MAX);
  const { entries, more } = await state.scan({ ...since, limit: Infinity, bytesMax });
  if (more) return undefined;
  const versionRows = new Map<Row, Row>();
  // Only the last entry before format 5 can have an older row, with no change after `at`.
  for (const [, record] of entries.filter(([, row]) => isFormat5(row)))
    for (const { keyRow, replaced } of decodeChangeRow(record))
      if (replaced !== undefined && replaced.etcdRevision <= at && keyRow >= gte && keyRow < lt)
        versionRows.set(keyRow, versionRow(keyRow, replaced));
  const changed = [...versionRows.keys()].sort();
  const keyRows = (reverse ? changed.reverse() : changed).slice(0, limit);
  return { keyRows, through: changed.length > limit ? keyRows.at(-1) : undefined, versionRows };
}

/**
 * The replaced records that these keys had at that revision, by the row of the key. One read serves
 * all keys in `versionRows`, and one scan many keys while their versions lie close together. The
 * others take a seek each.
 */
export async function findVersions(
  state: StateReads,
  keyRows: readonly Row[],
  at: number,
  versionRows?: ReadonlyMap<Row, Row>,
): Promise<Map<Row, Buffer>> {
  const found = new Map<Row, Buffer>();
  const known = keyRows.filter((row) => versionRows?.has(row));
  const stored =
    known.length === 0 ? [] : await state.getStored(known.map((row) => versionRows?.get(row) ?? ''));
  for (const [index, row] of known.entries()) {
    const version = stored[index] && decodeVersion(stored[index]);
    if (version !== undefined && version.endedAt > at) found.set(row, version.record);
  }
  let rest = keyRows.filter((row) => !found.has(row)).sort();
  while (rest.length > 1) {
    const limit = Math.min(4 * rest.length, SCAN.rowsMax);
    const settled = await scanVersions(state, rest, { at, limit }, found);
    rest = rest.slice(settled);
    if (settled * ROWS_PER_SEEK < limit) break;
  }
  for (let from = 0; from < rest.length; from += SEEKS_AT_ONCE) {
    const some = rest.slice(from, from + SEEKS_AT_ONCE);
    await Promise.all(some.map((row) => scanVersions(state, [row], { at, limit: 1 }, found)));
  }
  return found;
}

/**
 * The revision of the key's first change after `at`, or Infinity. That change either ends the
 * version of `at`, or writes the oldest record after it. Pending deletes are not considered.
 */
export async function findNextChange(state: StateReads, keyRow: Row, at: number): Promise<number> {
  // A write moves the current record to the versions, so the record is read first.
  const [current] = await state.getStored([keyRow]);
  const { gte, lt } = versionRowsOf(keyRow);
  const middle = versionsFrom(keyRow, at);
  const scans = await Promise.all([
    state.scan({ gte: middle, lt, limit: 1, bytesMax: 1 }),
    state.scan({ gte, lt: middle, reverse: true, limit: 1, bytesMax: 1 }),
  ]);
  const versions = scans.flatMap(({ entries }) => entries.map(([, stored]) => decodeVersion(stored)));
  const revisions = versions.flatMap(({ record, endedAt }) => [identifyRecord(record).etcdRevision, endedAt]);
  if (current !== undefined) revisions.push(identifyRecord(current).etcdRevision);
  return Math.min(...revisions.filter((revision) => revision > at));
}

/**
 * Adds to `found`. Resolves with how many of the sorted keys the scan has reached, at least one.
 */
async function scanVersions(
  state: StateReads,
  keyRows: readonly Row[],
  { at, limit }: { readonly at: number; readonly limit: number },
  found: Map<Row, Buffer>,
): Promise<number> {
  const bounds = { gte: versionsFrom(keyRows[0] ?? '', at), lt: versionRowsOf(keyRows.at(-1) ?? '').lt };
  const { entries, more } = await state.scan({ ...bounds, limit, bytesMax: SCAN.bytesMax });
  let next = 0;
  for (const [settled, keyRow] of keyRows.entries()) {
    const from = versionsFrom(keyRow, at);
    while ((entries[next]?.[0] ?? from) < from) next += 1;
    const entry = entries[next];
    if (entry === undefined) return more ? settled : keyRows.length;
    const { record, endedAt } = decodeVersion(entry[1]);
    if (entry[0] < versionRowsOf(keyRow).lt && endedAt > at) found.set(keyRow, record);
  }
  return keyRows.length;
}
