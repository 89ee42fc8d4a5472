/**
 * Reads keys as they were at an earlier revision, from their current records and their versions
 * (`docs/internals/state-machine.md`). A record only ever moves from its key row to the history,
 * where it never changes. So no consistent view is needed, as long as the key rows are read first,
 * then the history, and last the history's extent.
 */

import {
  EXTENT_ROWS,
  VERSIONS_SINCE_ROW,
  decodeExtent,
  isCurrent,
  type HistoryExtent,
} from '../../state-machine/kv/layout/floor.js';
import { keyRow } from '../../state-machine/kv/key-order.js';
import {
  etcdRevisionOf,
  indexOfRevision,
  lastEtcdRevisionOf,
} from '../../state-machine/kv/layout/etcd-revision.js';
import { decodeMetadata, identifyRecord } from '../../state-machine/kv/layout/records.js';
import { decodeCount, type Row, type RowBounds } from '../../state-machine/kv/rows.js';
import {
  deletesThrough,
  findDelete,
  splitRange,
  type PendingDelete,
} from '../../state-machine/kv/layout/pending-deletes.js';
import { boundsOf } from '../../persistence/state/range.js';
import type { Range, Scan, StateRow } from '../../persistence/state-store.js';
import { ServiceError } from '../../api/service-error.js';
import { decodeEntry } from '../reads/entries.js';
import type { Store } from '../store.js';
import { Erasures } from './erasures.js';
import { undoChanges } from './format-4-reads.js';
import { findDeletedKeys, findVersions, splitAfter, type DeletedKeys } from './versions.js';
import { futureRevisionError, type Moment, type ReadResult, type StoredEntry } from '../queries.js';
import type { StateReads, ReadInternals } from '../reads/state-reads.js';

interface PastReader extends Pick<Store, 'list'> {
  readonly store: ReadInternals;
  readonly state: StateReads;
}

type Records = readonly (Buffer | undefined)[];
/**
 * Which part of the records a caller needs. An erased value can't be read, but the record's size
 * and deadline can.
 */
type Need = 'values' | 'metadata';
type Rows = Pick<Scan, 'entries' | 'more'>;

/**
 * How many keys to scan per step, once the first step found only keys created after the revision.
 */
const STEP_ROWS = 1000;

/** The most that is read from the history at a time: the largest page, and the row after it. */
const WALK_STEP = { limit: 1001, bytesMax: 1024 * 1024 };
/**
 * After the first step, a page usually needs just one more row, to tell whether there are more. So
 * the second step reads only this many rows, and each later step grows by this factor.
 */
const WALK_STEP_GROWTH = 8;

export async function readExtent(state: StateReads): Promise<HistoryExtent> {
  return decodeExtent(await state.get(EXTENT_ROWS));
}

/**
 * The first rows of a range of keys as they were at `moment`, which must be applied here. Returns
 * at most `limit` rows, and at least one unless the range was empty. Rejects with
 * `revision-compacted` if the history no longer reaches back that far.
 */
export async function scanAt(state: StateReads, range: Range, moment: Moment): Promise<Rows> {
  const [since] = await state.get([VERSIONS_SINCE_ROW]);
  const at = toEtcdRevision(moment);
  const upgrade = decodeCount(since);
  if (at >= upgrade) return scanVersionsAt(state, range, at);
  await checkKept(state, at);
  const through = indexOfRevision(upgrade);
  // These reads run one at a time, so they skip admission. If the running read waited for a slot,
  // it could deadlock with the queued reads that hold the slots.
  const { unmetered } = state;
  const rows = await undoChanges(unmetered, range, moment, {
    scan: async (part) => ({ through, ...(await scanVersionsAt(unmetered, part, upgrade)) }),
  });
  await checkKept(state, at);
  return rows;
}

/** Like a scan with `visit`, but at an earlier moment. The first step reads `firstRows` rows. */
export async function walkAt(state: StateReads, range: Range, at: Moment, firstRows: number): Promise<void> {
  const { visit, ...bounds } = range;
  let rest: Range = { ...bounds, ...WALK_STEP, limit: Math.min(firstRows, WALK_STEP.limit) };
  for (let limit = WALK_STEP_GROWTH; ; limit = Math.min(WALK_STEP_GROWTH * limit, WALK_STEP.limit)) {
    const { entries, more } = await scanAt(state, rest, at);
    if (entries.some((row) => visit?.(row) === false)) return;
    const last: Row | undefined = entries.at(-1)?.[0];
    if (!more || last === undefined) return;
    rest = { ...rest, limit, ...(range.reverse === true ? { lt: last } : { gt: last }) };
  }
}

async function scanVersionsAt(state: StateReads, range: Range, at: number): Promise<Rows> {
  const { from, end = '' } = boundsOf(range);
  // Read the pending deletes before the keys. In the other order, a delete could finish in between,
  // and its keys would look alive.
  const pending = deletesThrough(await state.pendingDeletes(), indexOfRevision(at));
  const parts = splitRange(pending, { gte: from, lt: end });
  if (range.reverse === true) parts.reverse();
  for (const [index, { gte, lt }] of parts.entries()) {
    const { entries, more } = await scanPartAt(state, { gte, lt }, range, { at, pending });
    if (entries.length > 0) return { entries, more: more || index < parts.length - 1 };
  }
  await checkKept(state, at);
  return { entries: [], more: false };
}

async function scanPartAt(
  state: StateReads,
  bounds: RowBounds,
  range: Pick<Range, 'reverse' | 'limit' | 'bytesMax'>,
  { at, pending }: { readonly at: number; readonly pending: readonly PendingDelete[] },
): Promise<Rows> {
  const { reverse = false, bytesMax } = range;
  let rest: RowBounds | undefined = bounds;
  for (let { limit } = range; rest !== undefined; limit = STEP_ROWS) {
    const current = await state.scanStored({ ...rest, reverse, limit, bytesMax });
    const extent = await checkKept(state, at);
    const last = current.more ? current.entries.at(-1)?.[0] : undefined;
    let entries = current.entries.filter((row) => findDelete(pending, ...row) === undefined);
    let through = last;
    if (!isCurrent(extent, at)) {
      const scanned = last === undefined ? rest : splitAfter(rest, last, reverse).passed;
      const deleted = await findDeletedKeys(state, scanned, { at, newest: extent.newest, reverse, limit });
      const covered =
        deleted.through === undefined ? scanned : splitAfter(scanned, deleted.through, reverse).passed;
      const within = entries.filter(([row]) => row >= covered.gte && row < covered.lt);
      const found = await rewind(state, within, deleted, at);
      entries = reverse ? found.reverse() : found;
      through = deleted.through ?? last;
    }
    rest = through === undefined ? undefined : splitAfter(rest, through, reverse).rest;
    if (entries.length > 0)
      return {
        entries: entries.slice(0, range.limit),
        more: rest !== undefined || entries.length > range.limit,
      };
  }
  return { entries: [], more: false };
}

/** The rows at `at`, in ascending order, given the current ones and the keys deleted since. */
async function rewind(
  state: StateReads,
  current: readonly StateRow[],
  deleted: DeletedKeys,
  at: number,
): Promise<StateRow[]> {
  const unchanged: StateRow[] = [];
  const changed = new Set(deleted.keyRows);
  for (const entry of current) {
    const [row, record] = entry;
    if (identifyRecord(record).etcdRevision <= at) {
      unchanged.push(entry);
      // The key may also be in `deleted`, if it was deleted after this record was read.
      changed.delete(row);
    } else if (etcdRevisionOf(decodeMetadata(record).created) <= at) changed.add(row);
  }
  const versions = await findVersions(state, [...changed], at, deleted.versionRows);
  await checkKept(state, at);
  return [...unchanged, ...versions].sort(([one], [other]) => (one < other ? -1 : 1));
}

/** Rejects with `revision-compacted` if the history lacks that moment. */
export async function readPast(
  reader: PastReader,
  keys: readonly string[],
  moment: Moment,
): Promise<ReadResult> {
  const { store } = reader;
  const { revision } = moment;
  if (revision > store.appliedIndex) throw futureRevisionError(revision, store.appliedIndex);
  const at = toEtcdRevision(moment);
  const hasVersions = at >= (await readExtent(reader.state)).versionsSince;
  const entries = await (hasVersions ? getAt(reader.state, keys, moment) : listEach(reader, keys, moment));
  return { entries, revision, etcdRevision: etcdRevisionOf(store.newestChange) };
}

/**
 * Rejects with `revision-compacted` if the history has no versions of that moment, or if the caller
 * needs the values and one of them is erased.
 */
export async function readRecordsAt(
  state: StateReads,
  rows: readonly Row[],
  moment: Moment,
  need: Need,
): Promise<Records> {
  const at = toEtcdRevision(moment);
  const [since] = await state.get([VERSIONS_SINCE_ROW]);
  if (at < decodeCount(since))
    throw new ServiceError('revision-compacted', `revision ${moment.revision} predates state format 5`);
  const records = await findRecords(state, rows, at, need);
  await checkKept(state, at);
  return records;
}

async function findRecords(
  state: StateReads,
  rows: readonly Row[],
  at: number,
  need: Need,
): Promise<Records> {
  const revision = indexOfRevision(at);
  const current = (await state.get(rows, revision)).map((record) =>
    record !== undefined && identifyRecord(record).etcdRevision <= at ? record : undefined,
  );
  const others = rows.filter((_, index) => current[index] === undefined);
  if (others.length === 0) return current;
  const erasures = need === 'values' ? await Erasures.read(state, revision) : undefined;
  const versions = await findVersions(state, others, at);
  erasures?.check([...versions]);
  return rows.map((row, index) => current[index] ?? versions.get(row));
}

async function getAt(
  state: StateReads,
  keys: readonly string[],
  moment: Moment,
): Promise<ReadResult['entries']> {
  const at = toEtcdRevision(moment);
  const records = await findRecords(state, keys.map(keyRow), at, 'values');
  const blobs = await state.blobs(records);
  await checkKept(state, at);
  return keys.map((key, index) => {
    const record = records[index];
    const entry = record && decodeEntry(key, record, blobs);
    if (entry !== undefined && 'missingBlob' in entry)
      throw new Error('the history refers to a missing value');
    return entry;
  });
}

async function listEach(
  reader: PastReader,
  keys: readonly string[],
  at: Moment,
): Promise<ReadResult['entries']> {
  const one = { limit: 1, bytesMax: Infinity, reverse: false, keysOnly: false, at };
  const entries: (StoredEntry | undefined)[] = [];
  for (const key of keys)
    entries.push((await reader.list({ ...one, start: key, end: `${key}\0` })).entries[0]);
  return entries;
}

export function toEtcdRevision({ revision, commandIndex }: Moment): number {
  return commandIndex === undefined
    ? lastEtcdRevisionOf(revision)
    : etcdRevisionOf({ revision, commandIndex });
}

/**
 * Rejects if the history no longer reaches `at`. Otherwise all earlier reads at `at` were complete.
 */
async function checkKept(state: StateReads, at: number): Promise<HistoryExtent> {
  const extent = await readExtent(state);
  if (at >= extent.oldestReadable || isCurrent(extent, at)) return extent;
  const oldestRevision = indexOfRevision(extent.oldestReadable);
  const message = `values are only kept from revision ${oldestRevision} onward`;
  throw new ServiceError('revision-compacted', message, { oldestRevision });
}
