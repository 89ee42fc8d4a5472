/**
 * Lets scans skip the deleted rows at the start of a range, such as a queue or a deleted prefix. An
 * engine keeps a tombstone for each of them, and every scan would step over all of them again until
 * a compaction (`../tombstone-compaction.ts`). A buffered store also reads each row whose deletion
 * it has not written yet. With this layer, each deleted row is stepped over about once.
 *
 * Say that a scan of `a` to `z` has found `m` first. The next one then begins at `m`. If `f` is
 * written, during that scan or later, the next one begins at `f`.
 */

import { countBelow } from '../../../state-machine/kv/key-order.js';
import type { Range, RowKey, StateBatch, StateRow, StateStore } from '../../state-store.js';

/** The most heads to remember. Beyond this number, the oldest is forgotten. */
export const EMPTY_HEADS_MAX = 1024;

/** The store has no row from `start` to before `end`. */
export interface Head {
  readonly start: RowKey;
  end: RowKey;
}

/**
 * A sorted set of non-overlapping heads, so that checking a written row takes one binary search.
 */
export class Heads<T extends Head = Head> {
  readonly #sortedStarts: RowKey[] = [];
  /** In the order in which they were found. */
  readonly #byStart = new Map<RowKey, T>();

  /** The head whose range contains the row, if any. */
  find(row: RowKey): T | undefined {
    const at = countBelow(this.#sortedStarts, row);
    const start = this.#sortedStarts[at] === row ? row : this.#sortedStarts[at - 1];
    const head = start === undefined ? undefined : this.#byStart.get(start);
    return head !== undefined && row < head.end ? head : undefined;
  }

  shorten(row: RowKey): void {
    const head = this.find(row);
    if (head !== undefined) head.end = row;
  }

  /** Adds a head, replacing any heads that it overlaps. */
  add(head: T): void {
    if (head.start >= head.end) return;
    const starts = this.#sortedStarts;
    this.shorten(head.start);
    const at = countBelow(starts, head.start);
    for (const start of starts.splice(at, countBelow(starts, head.end) - at, head.start))
      this.#byStart.delete(start);
    this.#byStart.set(head.start, head);
    const [oldest] = this.#byStart.keys();
    if (oldest === undefined || starts.length <= EMPTY_HEADS_MAX) return;
    this.#byStart.delete(oldest);
    starts.splice(countBelow(starts, oldest), 1);
  }
}

export function withEmptyHeads(store: StateStore): StateStore {
  let heads = new Heads();
  /** The heads that scans in flight may add. A write during a scan shortens that scan's head. */
  const candidates = new Set<Head>();
  let putsInFlight: StateBatch['puts'] = [];
  let isReplacing = false;

  const scan: StateStore['scan'] = (range, done) => {
    const { gte: start = '', lt = '', visit } = range;
    const known = heads.find(start);
    const gte = known?.end ?? start;
    if (!findsHead(range) || gte >= lt || isReplacing) {
      store.scan(gte === start ? range : { ...range, gte }, done);
      return;
    }
    const head = { start: known?.start ?? start, end: lt };
    for (const [key] of putsInFlight) endAt(head, key);
    candidates.add(head);
    let first: RowKey | undefined;
    const noteFirst = (row: StateRow): boolean => {
      first ??= row[0];
      return visit?.(row) ?? true;
    };
    store.scan({ ...range, gte, ...(visit && { visit: noteFirst }) }, (found) => {
      endAt(head, first ?? found.entries[0]?.[0] ?? lt);
      if (candidates.delete(head)) heads.add(head);
      done(found);
    });
  };

  return {
    ...store,
    scan,
    write(batch, done) {
      batch.puts.forEach((put) => heads.shorten(put[0]));
      for (const head of candidates) for (const [key] of batch.puts) endAt(head, key);
      putsInFlight = batch.puts;
      store.write(batch, () => {
        putsInFlight = [];
        done();
      });
    },
    beginRestore: (done) =>
      store.beginRestore((restore) =>
        done({
          ...restore,
          finish(applied, isDone) {
            isReplacing = true;
            heads = new Heads();
            candidates.clear();
            restore.finish(applied, () => {
              isReplacing = false;
              isDone();
            });
          },
        }),
      ),
  };
}

function endAt(head: Head, row: RowKey): void {
  if (row >= head.start && row < head.end) head.end = row;
}

function findsHead({ isHead, reverse, limit, gte = '', gt, lte }: Range): boolean {
  return (
    isHead === true && reverse !== true && limit > 0 && gte !== '' && gt === undefined && lte === undefined
  );
}
