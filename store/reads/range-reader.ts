/**
 * Reads ranges of keys for every API: a page, its folders, and the count, at the current revision
 * or an earlier one. Rows stream past; only those of the page are kept
 * (`docs/internals/state-machine.md`).
 */

import { STRETCH_KEYS, findStretch } from '../../state-machine/kv/layout/stretches.js';
import { BYTE_ORDER, keyOfRow, prefixRows, rangeRows } from '../../state-machine/kv/key-order.js';
import type { ClusterTime } from '../../state-machine/kv/layout/deadlines.js';
import { isExpiredRecord } from '../../state-machine/expiry.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { KEY_ROWS, intersect, rowsUnder, type Row, type RowBounds } from '../../state-machine/kv/rows.js';
import { overlaps } from '../../state-machine/kv/layout/pending-deletes.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { Index } from '../../raft/entry.js';
import { ServiceError, shuttingDown, unlessError } from '../../api/service-error.js';
import { decodeEntries, retryOnMissingBlob, type MissingBlob } from './entries.js';
import { Erasures } from '../history/erasures.js';
import { splitAfter } from '../history/versions.js';
import { scanAt, walkAt } from '../history/past-reads.js';
import { futureRevisionError, type ListQuery, type ListResult, type Moment } from '../queries.js';
import { whenContinued, type StateReads, type ReadInternals } from './state-reads.js';
import { Page } from './page.js';
import { RangeCounter, type Listings } from '../counts/range-counter.js';

/** The rows of the query, as disjoint ranges in the order in which they are read. */
export function rowRangesOf(query: ListQuery): readonly RowBounds[] {
  const { prefix = '', after, reverse, within = [{}] } = query;
  const bounds = [prefixRows(prefix), rangeRows(query)];
  if (after !== undefined) bounds.push(rangeRows(reverse ? { end: after } : { start: `${after}\0` }));
  const ranges = within
    .map((part) => bounds.reduce(intersect, rangeRows(part)))
    .filter(({ gte, lt }) => gte < lt);
  return reverse ? ranges.reverse() : ranges;
}

export interface RangeQuery extends ListQuery {
  /**
   * For counts and folders: if set, every row is read, and keys that have expired by this time are
   * left out.
   */
  readonly liveAt?: ClusterTime;
}

/** One attempt at a query. */
interface Attempt {
  readonly query: RangeQuery;
  /** The moment to read at; undefined for the current keys. */
  readonly at: Moment | undefined;
  /**
   * True to count by reading every row along with the page, which is slow, but needs no history.
   */
  readonly isPlain: boolean;
}

/** Where the rows that were offered to a page have ended. */
interface Walk {
  readonly at: Moment;
  /** The unread rows of the last folder, if counting them is quicker than reading them. */
  readonly largeFolder: RowBounds | undefined;
}

export class RangeReader {
  readonly #state: StateReads;
  readonly #store: ReadInternals;
  readonly #counter: RangeCounter;

  constructor(state: StateReads, store: ReadInternals, listings: Listings) {
    this.#state = state;
    this.#store = store;
    this.#counter = new RangeCounter(state, store, listings);
  }

  async list(query: RangeQuery): Promise<ListResult> {
    const { at, within = [] } = query;
    const { appliedIndex } = this.#store;
    if (at !== undefined && at.revision > appliedIndex) throw futureRevisionError(at.revision, appliedIndex);
    if (query.offset !== undefined) {
      const after = await this.#findLastSkipped(query, at ?? { revision: appliedIndex });
      this.#checkWanted(query);
      const rest = after === undefined ? { within: [] } : { after };
      return this.list({ ...query, ...rest, offset: undefined, preferredRevision: appliedIndex });
    }
    if (at !== undefined) return this.#listAt(query, at);
    // Several ranges take several scans, which are consistent only at a fixed revision. The same is
    // true for the parts of a range around a pending delete.
    const preferred =
      query.preferredRevision ?? (within.length > 1 || this.#meetsDelete(query) ? appliedIndex : Infinity);
    const listCurrent = (isPlain: boolean): Promise<ListResult> =>
      retryOnMissingBlob(() => this.#read({ query, at: undefined, isPlain }));
    const found =
      (preferred <= appliedIndex
        ? await unlessError('revision-compacted', this.#listAt(query, { revision: preferred }))
        : undefined) ?? (await unlessError('revision-compacted', listCurrent(query.liveAt !== undefined)));
    return found ?? listCurrent(true);
  }

  /**
   * The last key that `offset` skips; undefined if there are fewer keys. A large offset jumps over
   * stretches (ranges whose key count is known), and scans only the one that holds this key. With
   * `liveAt`, every key is scanned, because the counts include expired keys.
   */
  async #findLastSkipped(query: RangeQuery, at: Moment): Promise<string | undefined> {
    const { reverse, liveAt, offset = 0 } = query;
    const isAbandoned = (): boolean => this.#isAbandoned(query);
    let left = offset;
    let last: Row = '';
    const visit = (row: StateRow): boolean => {
      if (liveAt === undefined || !isExpiredRecord(...row, BYTE_ORDER, liveAt)) left -= 1;
      [last] = row;
      return left > 0 && !isAbandoned();
    };
    for (const bounds of rowRangesOf(query)) {
      const stretches =
        liveAt === undefined && left > STRETCH_KEYS
          ? await this.#counter.readStretches({ bounds, at, isAbandoned })
          : [{ ...bounds, keys: Infinity }];
      for (const { gte, lt, keys } of reverse ? stretches.toReversed() : stretches) {
        if (keys < left) left -= keys;
        else
          await walkAt(
            this.#state,
            { gte, lt, reverse, limit: Infinity, bytesMax: Infinity, visit },
            at,
            left,
          );
        if (left === 0) return keyOfRow(last);
      }
    }
    return undefined;
  }

  #meetsDelete(query: ListQuery): boolean {
    const { pendingDeletes } = this.#store;
    return pendingDeletes.some((one) => rowRangesOf(query).some((range) => overlaps(one, range)));
  }

  async #listAt(query: RangeQuery, at: Moment): Promise<ListResult> {
    const found = await this.#read({ query, at, isPlain: query.liveAt !== undefined });
    if (!('missingBlob' in found)) return found;
    throw new ServiceError('revision-compacted', `a value at revision ${at.revision} is no longer kept`);
  }

  async #read(attempt: Attempt): Promise<ListResult | MissingBlob> {
    const { query, at, isPlain } = attempt;
    const { appliedIndex, newestChange } = this.#store;
    const ranges = rowRangesOf(query);
    const page = new Page(query);
    const hasValues = !query.keysOnly || query.hasPreviews === true;
    const erasures =
      at !== undefined && hasValues ? await Erasures.read(this.#state, at.revision) : undefined;
    const revision = await this.#fill(page, ranges, attempt);
    // If a large entry was applied during the scan, the scan may have seen only some of its
    // deletions.
    if (at === undefined && this.#store.continuedIndex > appliedIndex) {
      await whenContinued(this.#store);
      return this.list(query);
    }
    // Later pages reuse a count's revision, so it must be exact. If a write arrived during the
    // scan, list again at a fixed revision.
    if (query.count === true && at === undefined && revision > appliedIndex && newestChange.revision > 0)
      return this.list({ ...query, preferredRevision: this.#store.appliedIndex });
    let count = query.count === true ? page.keysSeen : undefined;
    if (count !== undefined && page.more && !isPlain)
      count = await this.#count(query, page, ranges, at ?? { revision });
    this.#checkWanted(query);

    const { rows, more, lastKey } = page;
    erasures?.check(rows);
    const blobs = query.keysOnly ? undefined : await this.#state.blobs(rows.map(([, record]) => record));
    const isPast = query.at !== undefined && query.isCurrent !== true;
    const entries = decodeEntries(rows, blobs, isPast ? undefined : this.#store.now());
    if ('missingBlob' in entries) return entries;
    const etcdRevision = entries.reduce(
      (newest, { version }) => Math.max(newest, version?.etcdRevision ?? 0),
      etcdRevisionOf(newestChange),
    );
    const folders = query.delimiter === undefined ? undefined : page.folders;
    return { entries, folders, more, lastKey, count, revision, etcdRevision };
  }

  /** Resolves with the oldest revision that was read. */
  async #fill(page: Page, ranges: readonly RowBounds[], attempt: Attempt): Promise<Index> {
    let revision: Index | undefined;
    for (const bounds of ranges) {
      // Reading one row more than the page needs shows whether there are more.
      let part = await this.#walk(page, bounds, attempt, attempt.query.limit + 1);
      revision ??= part.at.revision;
      while (part.largeFolder !== undefined) {
        const { at, largeFolder } = part;
        await this.#countFolder(page, largeFolder, attempt.query, at);
        const rest = attempt.query.reverse
          ? { ...bounds, lt: largeFolder.gte }
          : { ...bounds, gte: largeFolder.lt };
        if (rest.gte >= rest.lt) break;
        // The next folder may be large as well, and then takes one row.
        part = await this.#walk(page, rest, { ...attempt, at }, 1);
      }
      if (page.more && !readsAllRows(attempt)) break;
    }
    return revision ?? this.#store.appliedIndex;
  }

  /** Offers rows to the page until it is full, or until it has begun a large folder. */
  async #walk(page: Page, bounds: RowBounds, attempt: Attempt, firstRows: number): Promise<Walk> {
    const { query, at, isPlain } = attempt;
    const { reverse, liveAt } = query;
    const readsAll = readsAllRows(attempt);
    const skipsFolders = !isPlain && query.countMax === undefined;
    let folder: Row | undefined;
    let largeFolder: RowBounds | undefined;
    const visit = (row: StateRow): boolean => {
      if (this.#isAbandoned(query)) return false;
      if (liveAt !== undefined && isExpiredRecord(...row, BYTE_ORDER, liveAt)) return true;
      const before = folder;
      folder = page.add(row);
      if (folder !== undefined && folder !== before && skipsFolders) {
        const unread = intersect(rowsUnder(folder), splitAfter(bounds, row[0], reverse).rest);
        if (this.#counter.savesRows(unread)) largeFolder = unread;
      }
      return largeFolder === undefined && (readsAll || !page.more);
    };
    const limit = readsAll || query.delimiter !== undefined ? Infinity : firstRows;
    const range = { ...bounds, reverse, limit, bytesMax: Infinity, visit };
    if (at !== undefined) await walkAt(this.#state, range, at, firstRows);
    const moment = at ?? {
      revision: (await this.#state.scanKeys(range, this.#store.pendingDeletes)).applied.index,
    };
    this.#checkWanted(query);
    return { at: moment, largeFolder };
  }

  /** Counts a large folder. Its last key is read too, since the page's cursor must name a key. */
  async #countFolder(page: Page, bounds: RowBounds, query: ListQuery, at: Moment): Promise<void> {
    const [usage, { entries }] = await Promise.all([
      this.#counter.count({ bounds, at, isAbandoned: () => this.#isAbandoned(query) }),
      scanAt(this.#state, { ...bounds, reverse: !query.reverse, limit: 1, bytesMax: 1 }, at),
    ]);
    page.addRest(usage, entries[0]?.[0]);
  }

  /**
   * Counts the query's keys. Keys before the page's last stretch are in the page, so aren't reread.
   */
  async #count(query: ListQuery, page: Page, ranges: readonly RowBounds[], at: Moment): Promise<number> {
    const isAbandoned = (): boolean => this.#isAbandoned(query);
    const last = query.delimiter === undefined ? page.rows.at(-1)?.[0] : undefined;
    const stretch = last === undefined ? undefined : findStretch(this.#store.keyCounts.stretches, last);
    const { gte, lt } = stretch ?? KEY_ROWS;
    const rest = query.reverse ? { ...KEY_ROWS, lt } : { ...KEY_ROWS, gte };
    let count = page.rows.filter(([row]) => row < rest.gte || row >= rest.lt).length;
    for (const bounds of ranges.map((range) => intersect(range, rest))) {
      if (bounds.gte >= bounds.lt) continue;
      const pagedTo = query.limit === 0 ? undefined : query.reverse ? bounds.gte : bounds.lt;
      count += (await this.#counter.count({ bounds, at, pagedTo, isAbandoned })).keys;
    }
    return count;
  }

  #isAbandoned({ signal }: ListQuery): boolean {
    return this.#store.isStopped || signal?.aborted === true;
  }

  #checkWanted(query: ListQuery): void {
    if (this.#store.isStopped) throw shuttingDown();
    if (this.#isAbandoned(query))
      throw new ServiceError('timeout', 'the client stopped waiting for the listing');
  }
}

function readsAllRows({ query, isPlain }: Attempt): boolean {
  return isPlain && query.count === true;
}
