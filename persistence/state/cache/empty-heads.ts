/**
 * Lets scans skip the deleted rows at the start of a range, such as a queue or a deleted prefix. An
 * engine keeps a tombstone for each of them, and every scan would step over all of them again until
 * a compaction (`../tombstone-compaction.ts`). Here each one is passed about once.
 *
 * Say that a scan of `a` to `z` has found `m` first. The next one then begins at `m`. If `f` is
 * written, during that scan or later, the next one begins at `f`.
 */

import { countBelow } from '../../../kv/rows.js';
import type { Range, RowKey, StateBatch, StateRow, StateStore } from '../../state-store.js';

/** Beyond it, the range whose head was found longest ago is forgotten. */
export const EMPTY_HEADS_MAX = 1024;

interface Head {
  readonly start: RowKey;
  /** In the table of `start`, or at its end. */
  end: RowKey;
}

export function withEmptyHeads(store: StateStore): StateStore {
  /** The store has no row in these. By their start. */
  const heads = new Map<RowKey, Head>();
  /** Of the scans in flight. Each ends at the first row that the view of its scan may lack. */
  const candidates = new Set<Head>();
  let putsInFlight: StateBatch['puts'] = [];
  let isReplacing = false;

  function remember(head: Head): void {
    heads.delete(head.start);
    const [oldest] = heads.keys();
    if (oldest !== undefined && heads.size >= EMPTY_HEADS_MAX) heads.delete(oldest);
    heads.set(head.start, head);
  }

  const scan: StateStore['scan'] = (range, done) => {
    const { gte: start = '', lt = '', visit } = range;
    const gte = heads.get(start)?.end ?? start;
    if (!findsHead(range) || gte >= lt || isReplacing) {
      store.scan(gte === start ? range : { ...range, gte }, done);
      return;
    }
    const head = { start, end: String.fromCharCode(start.charCodeAt(0) + 1) };
    for (const [key] of putsInFlight) endAt(head, key);
    candidates.add(head);
    let first: RowKey | undefined;
    const noteFirst = (row: StateRow): boolean => {
      first ??= row[0];
      return visit?.(row) ?? true;
    };
    store.scan({ ...range, gte, ...(visit && { visit: noteFirst }) }, (found) => {
      endAt(head, first ?? found.entries[0]?.[0] ?? lt);
      if (candidates.delete(head)) remember(head);
      done(found);
    });
  };

  return {
    ...store,
    scan,
    write(batch, done) {
      shorten([...heads.values(), ...candidates], batch);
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
            heads.clear();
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

function shorten(heads: readonly Head[], { puts }: StateBatch): void {
  if (heads.length === 0) return;
  const tables = new Set(heads.map(({ start }) => start.charAt(0)));
  const keys: RowKey[] = [];
  for (const [key] of puts) if (tables.has(key.charAt(0))) keys.push(key);
  keys.sort();
  for (const head of heads) {
    const first = keys[countBelow(keys, head.start)];
    if (first !== undefined) endAt(head, first);
  }
}

function endAt(head: Head, row: RowKey): void {
  if (row >= head.start && row < head.end) head.end = row;
}

function findsHead({ isHead, reverse, limit, gte = '', gt, lte }: Range): boolean {
  return (
    isHead === true && reverse !== true && limit > 0 && gte !== '' && gt === undefined && lte === undefined
  );
}
