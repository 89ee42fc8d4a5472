/**
 * Counts the keys of a range at a revision (`docs/internals/state-machine.md`). It takes the node's
 * current stretches, reads the two edges, and undoes the changes that the history has since that
 * revision.
 */

import { LRUCache } from 'lru-cache';
import {
  STRETCH_KEYS,
  StretchCutter,
  addUsage,
  edgesAround,
  findStretch,
  keyNameBytes,
  stretchesWithin,
  sumUsage,
  type Stretch,
  type Usage,
} from '../../state-machine/kv/layout/stretches.js';
import {
  decodeChangeRow,
  historyRow,
  isFormat5,
  revisionOfHistoryRow,
  type StoredChange,
} from '../../state-machine/kv/layout/change-rows.js';
import { isCurrent } from '../../state-machine/kv/layout/floor.js';
import { BYTE_ORDER } from '../../state-machine/kv/key-order.js';
import { etcdRevisionOf, indexOfRevision } from '../../state-machine/kv/layout/etcd-revision.js';
import type { RowBounds } from '../../state-machine/kv/rows.js';
import { splitRange } from '../../state-machine/kv/layout/pending-deletes.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { Index } from '../../raft/entry.js';
import { readExtent, toEtcdRevision, walkAt } from '../history/past-reads.js';
import type { Moment } from '../queries.js';
import { whenContinued, type StateReads, type ReadInternals } from '../reads/state-reads.js';

/** How many paged listings have their counts cached. The least recently used is dropped. */
const LISTINGS_MAX = 32;
const ALL_ROWS = { limit: Infinity, bytesMax: Infinity };

export interface CountQuery {
  readonly bounds: RowBounds;
  readonly at: Moment;
  /** The end of the range, if further pages of the range will be counted at the same moment. */
  readonly pagedTo?: string | undefined;
  /** When this returns true, reading stops, and the result must be discarded. */
  readonly isAbandoned: () => boolean;
}

/** A stretch as it was after the entry `revision`. */
interface DatedStretch extends Stretch {
  readonly revision: Index;
}

/**
 * Caches the stretches of paged listings as of their first page's revision, so that later pages
 * needn't undo all changes since then again.
 */
export type Listings = LRUCache<string, readonly Stretch[]>;

export const createListings = (): Listings => new LRUCache({ max: LISTINGS_MAX });

export class RangeCounter {
  readonly #state: StateReads;
  readonly #store: ReadInternals;
  readonly #listings: Listings;

  constructor(state: StateReads, store: ReadInternals, listings: Listings) {
    this.#listings = listings;
    this.#state = state;
    this.#store = store;
  }

  /** Whether counting by stretches would read fewer rows than scanning the range. */
  savesRows(bounds: RowBounds): boolean {
    return sumUsage(stretchesWithin(this.#store.keyCounts.stretches, bounds)).keys > 0;
  }

  /** Rejects with `revision-compacted` if the history lacks that moment. */
  async count(query: CountQuery): Promise<Usage> {
    const { at, pagedTo } = query;
    const id = pagedTo === undefined ? undefined : `${toEtcdRevision(at)} ${pagedTo}`;
    const kept = id === undefined ? undefined : this.#listings.get(id);
    // Another listing at the same revision may start before the cached stretches do.
    const known = kept !== undefined && covers(kept, query.bounds) ? kept : undefined;
    const stretches = await (known === undefined
      ? this.readStretches(query)
      : this.#readEdgesAt(known, query));
    if (id !== undefined && !query.isAbandoned()) this.#keep(id, known ?? stretches);
    return sumUsage(stretches);
  }

  #keep(id: string, stretches: readonly Stretch[]): void {
    if (stretches.length > 2) this.#listings.set(id, stretches);
    else this.#listings.delete(id);
  }

  /**
   * The range's stretches at the query's moment. Parts that still hold rows of a pending delete are
   * scanned, since the node's stretches and the history disagree there.
   */
  async readStretches(query: CountQuery): Promise<Stretch[]> {
    const { appliedIndex } = this.#store;
    const parts = splitRange(await this.#state.pendingDeletes(), query.bounds, query.at.revision);
    const stretches: Stretch[][] = [];
    for (const { gte, lt, isMixed } of parts) {
      const part = { ...query, bounds: { gte, lt } };
      const rewound = isMixed ? undefined : await this.#rewindCurrent(part);
      stretches.push(rewound ?? (await this.#readEdgesAt([], part)));
    }
    if (this.#store.continuedIndex <= appliedIndex) return stretches.flat();
    await whenContinued(this.#store);
    return this.readStretches(query);
  }

  /**
   * Completes stretches that are already at the query's moment, by scanning the range's two edges.
   */
  async #readEdgesAt(known: readonly Stretch[], { bounds, at, isAbandoned }: CountQuery): Promise<Stretch[]> {
    const inner = stretchesWithin(known, bounds);
    return withEdges(inner, bounds, async (edge) => {
      const cutter = new StretchCutter(edge, BYTE_ORDER);
      const visit = (row: StateRow): boolean => !isAbandoned() && cutter.add(row);
      await walkAt(this.#state, { ...edge, ...ALL_ROWS, visit }, at, STRETCH_KEYS);
      return cutter.finish();
    });
  }

  /**
   * Rewinds the current stretches to the query's moment. Undefined if the history lacks the
   * changes, or if there are so many that scanning the range is cheaper.
   */
  async #rewindCurrent({ bounds, at, isAbandoned }: CountQuery): Promise<Stretch[] | undefined> {
    const { keyCounts } = this.#store;
    const inner = await new Promise<DatedStretch[]>((resolve) =>
      keyCounts.whenSettled(at.revision, () => {
        const { stretches, revision } = keyCounts;
        resolve(stretchesWithin(stretches, bounds).map((stretch) => ({ ...stretch, revision })));
      }),
    );
    const since = this.#store.newestChange.revision - at.revision;
    if (since > sumUsage(inner).keys + STRETCH_KEYS) return undefined;
    const stretches = await withEdges(inner, bounds, async (edge) => {
      const cutter = new StretchCutter(edge, BYTE_ORDER);
      const visit = (row: StateRow): boolean => !isAbandoned() && cutter.add(row);
      const { applied } = await this.#state.scanStored({ ...edge, ...ALL_ROWS, visit });
      return cutter.finish().map((stretch) => ({ ...stretch, revision: applied.index }));
    });
    return (await this.#undoChanges(stretches, toEtcdRevision(at))) ? stretches : undefined;
  }

  /**
   * Rewinds the stretches' counts to an etcd revision; false if the history does not reach back to
   * it.
   */
  async #undoChanges(stretches: readonly DatedStretch[], at: number): Promise<boolean> {
    if (isCurrent(await readExtent(this.#state), at)) return true;
    const isKept = async (): Promise<boolean> => {
      const { oldestReadable, versionsSince } = await readExtent(this.#state);
      return at >= oldestReadable && at >= versionsSince;
    };
    if (!(await isKept())) return false;
    const newest = stretches.reduce((most, { revision }) => Math.max(most, revision), 0);
    const rows = { gte: historyRow(indexOfRevision(at + 1)), lt: historyRow(newest + 1) };
    await this.#state.forEach(rows, ([row, record]) => {
      // Skip an old-format row: it can only be the last entry before the upgrade, with no change
      // after `at`.
      if (!isFormat5(record)) return;
      const revision = revisionOfHistoryRow(row);
      for (const change of decodeChangeRow(record)) {
        const stretch = findStretch(stretches, change.keyRow);
        if (stretch === undefined || revision > stretch.revision) continue;
        if (etcdRevisionOf({ revision, commandIndex: change.commandIndex }) > at)
          addUsage(stretch, usageAddedBy(change), -1);
      }
    });
    // Rows may have been pruned meanwhile.
    return isKept();
  }
}

function covers(stretches: readonly Stretch[], { gte, lt }: RowBounds): boolean {
  return (stretches[0]?.gte ?? lt) <= gte && (stretches.at(-1)?.lt ?? gte) >= lt;
}

/** The stretches of the whole range, given the inner ones. */
async function withEdges<T extends Stretch>(
  inner: readonly T[],
  bounds: RowBounds,
  read: (edge: RowBounds) => Promise<T[]>,
): Promise<T[]> {
  const [before = [], after = []] = await Promise.all(
    edgesAround(inner, bounds).map(async (edge) => (edge.gte < edge.lt ? read(edge) : [])),
  );
  return before.concat(inner, after);
}

function usageAddedBy({ keyRow, written, replaced }: StoredChange): Usage {
  const keys = Number(written !== undefined) - Number(replaced !== undefined);
  const valueBytes = (written?.valueBytes ?? 0) - (replaced?.valueBytes ?? 0);
  return { keys, bytes: keys * keyNameBytes(keyRow, BYTE_ORDER) + valueBytes };
}
