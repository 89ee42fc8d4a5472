/**
 * Remembers which keys the listed ranges have, so that the row cache can answer later listings.
 * Fetching rows through the engine's binding costs more than all the rest of a listing. Measured: a
 * repeated listing takes 0.4 times the CPU time. `limits.cacheBytes: 0` switches it off.
 *
 * Say that a client lists the keys from `a` to `m` three times:
 *
 * 1. The engine answers, and the names of the keys are kept as a span. From then on, each write
 *    between `a` and `m` adds its key to the span, or removes it.
 * 2. If the row cache lacks a value, the engine answers again, and the values are cached. So a
 *    range that is listed only once, as by an export, does not evict the rows of other clients.
 * 3. The names come from the span, and the values from the row cache.
 */

import { countBelow } from '../../../state-machine/kv/key-order.js';
import { KEY_ROWS, isKeyRow } from '../../../state-machine/kv/rows.js';
import type { Range, RowKey, Scan, StateRow, StateStore } from '../../state-store.js';
import { boundsOf, ScanPage } from '../range.js';
import { type Head, Heads } from './empty-heads.js';
import type { RowCache } from './row-cache.js';

/** Enough for the largest page, and the rows after it. A longer scan is left to the engine. */
const SCAN_KEYS_MAX = 1024;
/** The longest that a span may grow through writes, since each insertion shifts its array. */
const SPAN_KEYS_MAX = 2 * SCAN_KEYS_MAX;

/**
 * Limits the cached names, which are strings on the heap that every full garbage collection visits.
 */
const NAME_BYTES_MAX = 16 * 1024 * 1024;
/** The memory that a name, an array element and a span take, besides their characters. */
const OVERHEAD_BYTES = { name: 40, element: 8, span: 256 };
/**
 * A name is charged at least this share of its row's size. The rows of all spans then fit into half
 * of the row cache, so a listing too large for the cache doesn't refill it in vain each time.
 */
const ROW_SHARE = 1 / 8;

/** The part of the cache that is set aside for names: a sixteenth, in whole KiB. */
export function calculateNameBytes(cacheBytes: number): number {
  return Math.min(1024 * Math.floor(cacheBytes / 16 / 1024), NAME_BYTES_MAX);
}

/** From `start` to before `end`, the store has exactly these keys. Later elements are outdated. */
interface Span extends Head {
  readonly keys: RowKey[];
}

export interface ListedKeysOptions {
  readonly cache: Pick<RowCache, 'get' | 'keepMissed'>;
  /** The memory limit for spans. When it is exceeded, all spans are forgotten. */
  readonly bytesMax: number;
  /** Scans the rows as they are at the call, including those that the engine still lacks. */
  readonly scanStore: StateStore['scan'];
  /**
   * Runs a task in a later event loop iteration, so that a long listing does not block the loop.
   */
  readonly defer: (task: () => void) => void;
}

type Done = (found: Pick<Scan, 'entries' | 'more'>) => void;

export class ListedKeys {
  readonly #options: ListedKeysOptions;
  #spans = new Heads<Span>();
  /** The spans of the scans in flight. Each ends at the lowest key written since it began. */
  readonly #candidates = new Set<Span>();
  /**
   * The size of everything added since the last `clear`, including spans that were dropped since.
   */
  #bytes = 0;

  constructor(options: ListedKeysOptions) {
    this.#options = options;
  }

  /** Whether `scan` may be called with this range. */
  accepts(range: Range): boolean {
    if (range.isListing !== true || range.reverse === true || this.#options.bytesMax === 0) return false;
    const { from, end } = boundsOf(range);
    return isKeyRow(from) && end !== undefined && from < end && end <= KEY_ROWS.lt;
  }

  /** Returns the rows as they are at the call. */
  scan(range: Range, done: Done): void {
    const keys = this.#findKeys(range);
    const rows = keys && this.#readCached(keys, range.bytesMax);
    if (rows === undefined) {
      this.#scanStore(range, keys === undefined ? 'names' : 'values', done);
      return;
    }
    this.#options.defer(() => {
      const page = new ScanPage(range);
      for (const row of rows) if (!page.take(row)) break;
      done({ entries: page.entries, more: page.more });
    });
  }

  /**
   * Must be called for each row, synchronously with its write becoming visible. Null means deleted.
   */
  noteWrite(key: RowKey, value: Buffer | null): void {
    if (!isKeyRow(key)) return;
    for (const candidate of this.#candidates)
      if (key >= candidate.start && key < candidate.end) candidate.end = key;
    const span = this.#spans.find(key);
    if (span === undefined) return;
    const at = countBelow(span.keys, key);
    if ((span.keys[at] === key) === (value !== null)) return;
    if (value === null) span.keys.splice(at, 1);
    else if (span.keys.length >= SPAN_KEYS_MAX) span.end = key;
    else {
      span.keys.splice(at, 0, key);
      this.#charge(measureName(key, value));
    }
  }

  clear(): void {
    this.#spans = new Heads();
    this.#candidates.clear();
    this.#bytes = 0;
  }

  /**
   * The range's keys up to the limit, plus one to tell whether there are more. Undefined if the
   * spans don't cover them.
   */
  #findKeys(range: Range): RowKey[] | undefined {
    const { from, end = '' } = boundsOf(range);
    const keys: RowKey[] = [];
    for (let next = from; next < end && keys.length <= range.limit;) {
      const span = this.#spans.find(next);
      if (span === undefined) return undefined;
      const first = countBelow(span.keys, next);
      next = span.end < end ? span.end : end;
      const count = Math.min(countBelow(span.keys, next) - first, range.limit + 1 - keys.length);
      if (keys.length + count > SCAN_KEYS_MAX) return undefined;
      keys.push(...span.keys.slice(first, first + count));
    }
    return keys;
  }

  /** The rows up to `bytesMax`, and one more; undefined if the row cache lacks one of them. */
  #readCached(keys: readonly RowKey[], bytesMax: number): StateRow[] | undefined {
    const rows: StateRow[] = [];
    let bytes = 0;
    for (const key of keys) {
      const value = this.#options.cache.get(key);
      if (value === undefined || value === null) return undefined;
      rows.push([key, value]);
      if (rows.length > 1 && bytes >= bytesMax) break;
      bytes += key.length + value.length;
    }
    return rows;
  }

  #scanStore(range: Range, keep: 'names' | 'values', done: Done): void {
    const { from: start, end = '' } = boundsOf(range);
    const span: Span = { start, end, keys: [] };
    const page = new ScanPage(range);
    let bytes = 0;
    const visit = (row: StateRow): boolean => {
      const key = row[0];
      if (keep === 'values') {
        if (key < span.end && this.#candidates.has(span)) this.#options.cache.keepMissed(key, row[1]);
      } else if (span.keys.length < SCAN_KEYS_MAX) {
        span.keys.push(key);
        bytes += measureName(key, row[1]);
      }
      return page.take(row);
    };
    this.#candidates.add(span);
    // Read one row past the page, so that the span also has the key that shows there are more.
    this.#options.scanStore({ ...range, limit: range.limit + 1, bytesMax: Infinity, visit }, () => {
      const last = page.more || span.keys.length === SCAN_KEYS_MAX ? span.keys.at(-1) : undefined;
      if (last !== undefined && last < span.end) span.end = `${last}\0`;
      if (this.#candidates.delete(span) && keep === 'names') this.#add(span, bytes);
      done({ entries: page.entries, more: page.more });
    });
  }

  /**
   * Adds a span. If it ends inside an existing span, as pages do, the rest of that span is kept.
   */
  #add(span: Span, nameBytes: number): void {
    const next = this.#spans.find(span.end);
    const rest = next && {
      start: span.end,
      end: next.end,
      keys: next.keys.slice(countBelow(next.keys, span.end), countBelow(next.keys, next.end)),
    };
    this.#spans.add(span);
    if (rest !== undefined) this.#spans.add(rest);
    this.#charge(nameBytes + measureSpan(span) + (rest === undefined ? 0 : measureSpan(rest)));
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > this.#options.bytesMax) this.clear();
  }
}

function measureName(key: RowKey, value: Buffer): number {
  return Math.max(OVERHEAD_BYTES.name + key.length, ROW_SHARE * (key.length + value.length));
}

function measureSpan({ start, end, keys }: Span): number {
  return OVERHEAD_BYTES.span + start.length + end.length + OVERHEAD_BYTES.element * keys.length;
}
