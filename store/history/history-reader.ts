/** Reads changes from the history in the state, page by page, with their values. */

import {
  HISTORY_ROWS,
  countChanges,
  countChangesBefore,
  historyRow,
  isFormat5,
  revisionOfHistoryRow,
} from '../../state-machine/kv/layout/change-rows.js';
import { isCurrent, type HistoryExtent } from '../../state-machine/kv/layout/floor.js';
import { indexOfRevision, lastEtcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import type { Row } from '../../state-machine/kv/rows.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { Index } from '../../raft/entry.js';
import type { WatchChange } from '../changes.js';
import { fetchValues, listChanges, type ListedChange } from './change-values.js';
import { Erasures } from './erasures.js';
import { readExtent } from './past-reads.js';
import { findNextChange } from './versions.js';
import type { StateReads } from '../reads/state-reads.js';

/** The rows of one page. */
const SCAN = { limit: 256, bytesMax: 64 * 1024 };
/** A page ends between revisions at `PAGE_BYTES`, and within a revision at `REVISION_BYTES_MAX`. */
const PAGE_BYTES = 256 * 1024;
const REVISION_BYTES_MAX = 4 * 1024 * 1024;

export interface HistoryQuery {
  /** The page starts after this revision, and after the first `n` changes of the next one. */
  readonly after: Index;
  readonly n?: number | undefined;
  /** Leaves out the changes before this etcd revision, which must not have been compacted. */
  readonly from?: number | undefined;
  readonly withPrevious?: boolean;
  /** The changes of other keys are left out, and their values are not read. */
  readonly isWanted?: (key: string) => boolean;
  /**
   * The row of the only wanted key. A page without any of its changes then extends to just before
   * the next one, so a watch of a quiet key doesn't scan the changes of all other keys.
   */
  readonly keyRow?: Row | undefined;
}

/** Change number `n` (from 1) out of the `of` changes in one entry. */
export interface HistoryEvent {
  readonly change: WatchChange;
  readonly revision: Index;
  readonly n: number;
  readonly of: number;
}

/** All revisions up to `through` are covered, and the first `n` changes of the next one. */
interface PageEnd {
  readonly through: Index;
  readonly n: number;
}

export type HistoryPage =
  | ({
      readonly status: 'complete';
      readonly events: readonly HistoryEvent[];
      /** The keys of the writes that `events` lacks because they were erased. */
      readonly erasedKeys: readonly string[];
    } & PageEnd)
  /** Some of these changes are gone from the history; `oldest` is the first complete revision. */
  | { readonly status: 'compacted'; readonly oldest: Index; readonly oldestEtcdRevision: number };

/** Rejects with `shutting-down` when the store is closed. */
export async function readHistory(state: StateReads, query: HistoryQuery): Promise<HistoryPage> {
  const { after, n = 0, withPrevious = false, keyRow } = query;
  const erasures = await Erasures.read(state, after + 1);
  const first = n === 0 ? undefined : await findRow(state, after + 1, n);
  const gte = first?.[0] ?? historyRow(after + 1);
  const { entries, more, applied } = await state.scan({ gte, lt: HISTORY_ROWS.lt, ...SCAN });
  const totals = await countTotals(state, entries, more);
  const { changes, cut } = select(entries, query);
  const values = await fetchValues(state, changes, withPrevious, erasures);
  const last = entries.at(-1);
  const end = cut ?? (last === undefined ? { through: after, n } : endOfRow(last, totals));
  const endAt = lastEtcdRevisionOf(end.through);
  // Changes of older formats have left no versions.
  const hasVersions = last !== undefined && isFormat5(last[1]);
  const maySkip = keyRow !== undefined && more && changes.length === 0 && hasVersions;
  const nextChange = maySkip ? await findNextChange(state, keyRow, endAt) : undefined;
  // Read after everything else, to detect changes that were removed in the meantime.
  const extent = await readExtent(state);
  if (isCompacted(extent, query)) {
    const oldestEtcdRevision = Math.max(extent.compacted, extent.lost && lastEtcdRevisionOf(extent.lost) + 1);
    return { status: 'compacted', oldest: extent.lost + 1, oldestEtcdRevision };
  }
  const erasedKeys: string[] = [];
  const events = changes.flatMap(({ revision, n: number }, at) => {
    const change = values[at];
    if (change === undefined) throw new Error('the history refers to a missing value');
    if (erasures.find(change.key, change.record) === undefined)
      return { change, revision, n: number, of: totals.get(revision) ?? number };
    // A later change of the key supersedes an erased write.
    erasedKeys.push(change.key);
    return [];
  });
  let through = cut === undefined && !more ? applied.index : end.through;
  if (nextChange !== undefined && endAt >= extent.oldestReadable)
    through = Math.min(indexOfRevision(nextChange) - 1, applied.index);
  return { status: 'complete', events, erasedKeys, ...(through > end.through ? { through, n: 0 } : end) };
}

function isCompacted(extent: HistoryExtent, { after, from }: HistoryQuery): boolean {
  const first = Math.max(from ?? 0, lastEtcdRevisionOf(after) + 1);
  if (isCurrent(extent, first - 1)) return false;
  return extent.lost > after || (from !== undefined && first < extent.compacted);
}

/** Finds the history row of a revision that continues after its first `n` changes. */
async function findRow(state: StateReads, revision: Index, n: number): Promise<StateRow | undefined> {
  const range = { gte: historyRow(revision), lte: historyRow(revision, n), reverse: true };
  return (await state.scan({ ...range, limit: 1, bytesMax: 1 })).entries[0];
}

function countChangesThrough([row, record]: StateRow): number {
  return countChangesBefore(row) + countChanges(record);
}

/** The total number of changes in each revision. The last revision may continue beyond `rows`. */
async function countTotals(
  state: StateReads,
  rows: readonly StateRow[],
  more: boolean,
): Promise<Map<Index, number>> {
  const last = more ? rows.at(-1) : undefined;
  const final = last && (await findRow(state, revisionOfHistoryRow(last[0]), Number.MAX_SAFE_INTEGER));
  const all = final === undefined ? rows : [...rows, final];
  return new Map(all.map((row) => [revisionOfHistoryRow(row[0]), countChangesThrough(row)]));
}

function endOfRow(row: StateRow, totals: ReadonlyMap<Index, number>): PageEnd {
  const revision = revisionOfHistoryRow(row[0]);
  const n = countChangesThrough(row);
  return n === totals.get(revision) ? { through: revision, n: 0 } : { through: revision - 1, n };
}

/**
 * Selects the wanted changes that fit in a page. `cut` is set if the page ends before the rows do.
 */
function select(
  rows: readonly StateRow[],
  { after, n = 0, from = 0, withPrevious = false, isWanted }: HistoryQuery,
): { readonly changes: readonly ListedChange[]; readonly cut?: PageEnd } {
  const changes: ListedChange[] = [];
  const bytesOf = (change: ListedChange): number =>
    change.valueBytes + (withPrevious ? change.previousBytes : 0);
  let bytes = 0;
  for (const row of rows) {
    const revision = revisionOfHistoryRow(row[0]);
    const wanted = listChanges(row).filter(
      (change) =>
        (revision > after + 1 || change.n > n) &&
        change.etcdRevision >= from &&
        isWanted?.(change.key) !== false,
    );
    const isNew = changes.length > 0 && countChangesBefore(row[0]) === 0;
    if (isNew && wanted.reduce((sum, change) => sum + bytesOf(change), bytes) > PAGE_BYTES)
      return { changes, cut: { through: revision - 1, n: 0 } };
    for (const change of wanted) {
      if (bytes >= REVISION_BYTES_MAX) return { changes, cut: { through: revision - 1, n: change.n - 1 } };
      changes.push(change);
      bytes += bytesOf(change);
    }
  }
  return { changes };
}
