/** Reads changes from the history in the state, page by page, with their blobs. */

import {
  HISTORY_ROWS,
  decodeChanges,
  historyBytesOf,
  historyRow,
  revisionOfHistoryRow,
} from '../../../kv/keys/history.js';
import type { HistoryChange } from '../../../kv/keys/history.js';
import { blobRowOf, decodeHeader } from '../../../kv/keys/records.js';
import { HISTORY_TRIMMED_ROW, decodeCount, type Row } from '../../../kv/rows.js';
import type { Scan } from '../../../persistence/state-store.js';
import type { Index } from '../../../raft/entry.js';
import { decodeEntry, type Blobs } from './entries.js';
import type { WatchChange } from '../service.js';
import type { StateReads } from './state-reads.js';

/** The limit of one page, unless it is a single revision. */
const PAGE = { limit: 256, bytesMax: 256 * 1024 };

/** The changes of one entry, in order. */
export interface Revision {
  readonly revision: Index;
  readonly changes: readonly WatchChange[];
}

export type HistoryPage =
  /** All changes after the given index, up to `through`. */
  | { readonly status: 'complete'; readonly revisions: readonly Revision[]; readonly through: Index }
  /** Some of these changes are gone from the history; `oldest` is the first complete revision. */
  | { readonly status: 'compacted'; readonly oldest: Index };

/** The next changes after `after`. Rejects with `shutting-down` when the store is closed. */
export async function readHistory(
  state: StateReads,
  after: Index,
  withPrevious = false,
): Promise<HistoryPage> {
  const range = { gt: historyRow(after), lt: HISTORY_ROWS.lt, ...PAGE };
  const { entries, more, applied } = await state.scan(range);
  const page = entries.slice(0, pageLength(entries));
  const stored = page.map(([row, record]) => {
    const revision = revisionOfHistoryRow(row);
    return { revision, changes: decodeChanges(revision, record) };
  });
  const blobRows = stored.flatMap(({ changes }) =>
    changes.flatMap((change) => blobRowsOf(change, withPrevious)),
  );
  const values = await state.get(blobRows);
  // Read after everything else, to detect changes that were removed in the meantime.
  const [record] = await state.get([HISTORY_TRIMMED_ROW]);
  const lost = decodeCount(record);
  if (lost > after) return { status: 'compacted', oldest: lost + 1 };
  if (values.includes(undefined)) throw new Error('the history refers to a value that is gone');
  const found = new Map(blobRows.map((row, at) => [row, values[at]]));
  const revisions = stored.map(({ revision, changes }) => ({
    revision,
    changes: changes.map((change) => resolveChange(change, found, withPrevious)),
  }));
  const last = stored.at(-1)?.revision ?? after;
  const isCut = more || page.length < entries.length;
  const through = isCut ? last : Math.max(after, last, applied.index);
  return { status: 'complete', revisions, through };
}

/** The number of rows that fit into a page with their blobs; at least one. */
function pageLength(rows: Scan['entries']): number {
  let bytes = 0;
  const beyond = rows.findIndex(([, record]) => (bytes += historyBytesOf(record)) > PAGE.bytesMax);
  return beyond < 0 ? rows.length : Math.max(1, beyond);
}

/** The blob rows of the new value and of the previous one. */
function blobRowsOf({ blobRow, previous }: HistoryChange, withPrevious: boolean): readonly Row[] {
  const isWanted = withPrevious && previous !== undefined && previous.length > 0;
  const previousRow = isWanted ? blobRowOf(decodeHeader(previous)) : undefined;
  return [blobRow, previousRow].filter((row) => row !== undefined);
}

function resolveChange(
  { blobRow, previous, ...change }: HistoryChange,
  blobs: Blobs,
  withPrevious: boolean,
): WatchChange {
  const value = blobRow === undefined ? undefined : blobs.get(blobRow);
  const seen = value === undefined ? change : { ...change, value };
  if (!withPrevious || previous === undefined || previous.length === 0) return seen;
  const replaced = decodeEntry(change.key, previous, blobs);
  return 'missingBlob' in replaced ? seen : { ...seen, replaced };
}
