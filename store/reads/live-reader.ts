/**
 * Reads keys, leaving out expired ones. Nodes' log times differ slightly, so if one node just hid
 * an expired key, another might still return it afterwards. A read with `expire` therefore commits
 * the deletion of the keys that it leaves out. A stale read doesn't wait for the leader, and uses
 * its own node's time.
 */

import { unlessError } from '../../api/service-error.js';
import { BYTE_ORDER, keyRow } from '../../state-machine/kv/key-order.js';
import type { Check } from '../../state-machine/kv/operations/operation.js';
import { entryBytes } from '../../state-machine/kv/layout/stretches.js';
import { dueRows, keyOfExpiryRow, listKeyIndexes } from '../../state-machine/kv/layout/deadlines.js';
import { endsAtDeadline, isExpiredRecord } from '../../state-machine/expiry.js';
import { decodeCount, type Row, type RowBounds } from '../../state-machine/kv/rows.js';
import type { Scan } from '../../persistence/state-store.js';
import { readRecordsAt } from '../history/past-reads.js';
import { planExpiry } from '../maintenance/due-keys.js';
import { isExpired, type ListQuery, type ListResult, type ReadResult } from '../queries.js';
import type { Expire, Store } from '../store.js';
import { rowRangesOf } from './range-reader.js';
import type { Reader } from './reader.js';

/**
 * If more keys than this are due, a count scans its range instead of waiting for their deletion.
 */
export const DUE_KEYS_MAX = 2048;

type Facts = Pick<Store, 'now' | 'stampMs'>;

export class LiveReader {
  readonly #reader: Reader;
  readonly #store: Facts;

  constructor(reader: Reader, store: Facts) {
    this.#reader = reader;
    this.#store = store;
  }

  async get(keys: readonly string[], expire?: Expire): Promise<ReadResult> {
    const found = await this.#reader.get(keys);
    if (!found.entries.some(isExpired)) return found;
    if (expire === undefined)
      return { ...found, entries: found.entries.map((entry) => (isExpired(entry) ? undefined : entry)) };
    await expire(planExpiry(found.entries.filter((entry) => entry !== undefined).filter(isExpired)));
    // Any key that this read still finds was alive at some moment during the request.
    return this.#reader.get(keys);
  }

  /**
   * Lists live keys. A first page commits the expiry of its keys, and then shows its revision as it
   * is. A stale page, or one at a cursor's revision, omits its expired keys instead.
   */
  async list(query: ListQuery, expire?: Expire): Promise<ListResult> {
    if (query.at !== undefined && query.forTxn === true)
      return { ...(await this.#reader.list({ ...query, isCurrent: true })), revision: query.at.revision };
    if (query.at !== undefined && query.isCurrent !== true) return this.#reader.list(query);
    // Counts, folders and offsets cover keys that are never read, so look up the expired ones
    // first.
    const skipsKeys = query.count === true || (query.delimiter ?? query.offset) !== undefined;
    const due = skipsKeys ? await this.#findDue(query) : [];
    if (due === 'backlog') return this.#listEveryRow(query, expire);
    if (due.length > 0) await expire?.(planExpiry(due));
    const isFirst = expire !== undefined && (query.at ?? query.preferredRevision) === undefined;
    const page = await this.#reader.list(query);
    // The keys that were due when the call began have just been deleted.
    if (isFirst && skipsKeys) return page;
    const expired = page.entries.filter(isExpired);
    if (expired.length === 0 && due.length === 0) return page;
    if (expired.length > 0) await expire?.(planExpiry(expired));
    if (isFirst) return endBeforeExpired(await this.#reader.list(query), page, query);
    const gone = await this.#findGone([...due, ...expired], expire === undefined);
    const entries = page.entries.filter((entry) => !isExpired(entry) || !gone.delete(entry.key));
    const count = page.count && page.count - (page.entries.length - entries.length);
    const shorter = { ...page, entries, count };
    if (gone.size === 0) return shorter;
    const exact = await unlessError('revision-compacted', this.#subtract(shorter, query, [...gone]));
    return exact ?? this.#listEveryRow(query, expire);
  }

  /** The expired keys of the query, from the index by deadline. */
  async #findDue(query: ListQuery): Promise<readonly Check[] | 'backlog'> {
    const scans = await Promise.all(listKeyIndexes(this.#store.now()).map((index) => this.#scanDue(index)));
    if (scans.some(({ more }) => more)) return 'backlog';
    const ranges = rowRangesOf(query);
    return scans
      .flatMap(({ entries }) => entries)
      .map(([row, revision]) => ({ key: keyOfExpiryRow(row, BYTE_ORDER), revision: decodeCount(revision) }))
      .filter(({ key }) => {
        const row = keyRow(key);
        return endsAtDeadline(key) && ranges.some(({ gte, lt }) => row >= gte && row < lt);
      });
  }

  async #scanDue(index: RowBounds): Promise<Pick<Scan, 'entries' | 'more'>> {
    const { state } = this.#reader;
    const due = dueRows(index, this.#store.now());
    // Look up the first deadline before scanning the due range. An empty scan would step over the
    // tombstones after that range every time.
    const [first] = (await state.scan({ ...index, limit: 1, bytesMax: 1, isHead: true })).entries;
    if (first === undefined || first[0] >= due.lt) return { entries: [], more: false };
    return state.scan({ ...due, gte: first[0], limit: DUE_KEYS_MAX, bytesMax: Infinity });
  }

  /**
   * Checks which keys are really gone now, since a key's deadline may have been extended after the
   * page's revision.
   */
  async #findGone(suspects: readonly Check[], isStale: boolean): Promise<Set<string>> {
    const keys = suspects.map(({ key }) => key);
    const records = await this.#reader.state.get(keys.map(keyRow));
    const now = this.#store.now();
    const isGone = (key: string, record: Buffer | undefined): boolean =>
      record === undefined || (isStale && isExpiredRecord(keyRow(key), record, BYTE_ORDER, now));
    return new Set(keys.filter((key, at) => isGone(key, records[at])));
  }

  /**
   * Subtracts these keys from the page's count and folders, if they were expired at its revision.
   */
  async #subtract(page: ListResult, query: ListQuery, keys: readonly string[]): Promise<ListResult> {
    const rows = keys.map(keyRow);
    const moment = query.at ?? { revision: page.revision };
    const records = await readRecordsAt(this.#reader.state, rows, moment, 'metadata');
    const now = this.#store.now();
    const last = keyRow(page.lastKey ?? '');
    const folders = page.folders?.map((folder) => ({ ...folder }));
    const prefixes = folders?.map(({ prefix }) => keyRow(prefix));
    let { count } = page;
    for (const [at, row] of rows.entries()) {
      const record = records[at];
      if (record === undefined || !isExpiredRecord(row, record, BYTE_ORDER, now)) continue;
      count &&= count - 1;
      const folder = folders?.[prefixes?.findIndex((prefix) => row.startsWith(prefix)) ?? -1];
      if (folder === undefined || (query.reverse ? row < last : row > last)) continue;
      folder.count -= 1;
      folder.bytes -= entryBytes(row, record, BYTE_ORDER);
    }
    return { ...page, count, folders: folders?.filter((folder) => folder.count > 0) };
  }

  /**
   * Lists by checking every row's deadline. It first commits an empty `expire-keys`, whose
   * timestamp confirms all earlier deadlines at once, since log time never decreases.
   */
  async #listEveryRow(query: ListQuery, expire: Expire | undefined): Promise<ListResult> {
    await expire?.([{ op: 'expire-keys', keys: [] }]);
    const now = this.#store.now();
    const liveAt = expire === undefined ? now : { ...now, logTimeMs: this.#store.stampMs };
    // Read the current keys: at a cursor's revision, keys would have deadlines that were extended
    // since.
    return this.#reader.list({ ...query, preferredRevision: undefined, liveAt });
  }
}

/**
 * The deletions of the `earlier` page's expired keys have made room for further keys, which may be
 * long overdue. The page ends before the first such key. In the part that `earlier` has covered,
 * every key was alive at some moment during the call.
 */
function endBeforeExpired(page: ListResult, earlier: ListResult, { reverse }: ListQuery): ListResult {
  if (!earlier.more || earlier.lastKey === undefined) return page;
  const covered = keyRow(earlier.lastKey);
  const isFurther = (row: Row): boolean => (reverse ? row < covered : row > covered);
  const end = page.entries.findIndex((entry) => isExpired(entry) && isFurther(keyRow(entry.key)));
  if (end < 0) return page;
  const entries = page.entries.slice(0, end);
  return { ...page, entries, more: true, lastKey: entries.at(-1)?.key ?? earlier.lastKey };
}
