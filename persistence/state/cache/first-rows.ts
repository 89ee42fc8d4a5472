/**
 * Keeps the first rows of ranges that are consumed from their start, such as the ready jobs of a
 * queue. Otherwise each claim would open an iterator of the engine for one row.
 *
 * Say that a scan of `a` to `z` wants one row. It reads 64, the last of which is `m`. Later writes
 * up to `m` also update the cached rows, which answer further scans until too few are left.
 */

import type { Position } from '../../../raft/entry.js';
import { unshare } from '../../../raft/unshare.js';
import type { Range, Scan, StateBatch, StateRow, StateStore } from '../../state-store.js';
import { positionOf, ScanPage } from '../range.js';
import { type Head, Heads } from './empty-heads.js';

export const READ_AHEAD_ROWS = 64;

/**
 * From `start` to before `end`, the store has exactly these rows. Rows at or after `end` are stale.
 */
interface Window extends Head {
  readonly rows: StateRow[];
}

export function withFirstRows(store: StateStore): StateStore {
  let windows = new Heads<Window>();
  let applied: Position = positionOf(store.recovered);
  /** Odd while a write or the end of a restore is in flight. */
  let version = 0;

  const scan: StateStore['scan'] = (range, done) => {
    const { gte: start = '', lt = '' } = range;
    if (range.readsAhead !== true || range.limit > READ_AHEAD_ROWS / 2 || version % 2 === 1) {
      store.scan(range, done);
      return;
    }
    const known = windows.find(start);
    const page = known?.start === start ? readWindow(known, range) : undefined;
    if (page !== undefined) {
      done({ applied, ...page });
      return;
    }
    const before = version;
    store.scan({ ...range, limit: READ_AHEAD_ROWS, bytesMax: Infinity }, (found) => {
      const end = found.more ? `${found.entries.at(-1)?.[0] ?? ''}\0` : lt;
      const rows = found.entries.map(([key, value]): StateRow => [key, unshare(value)]);
      const window = { start, end, rows };
      if (version === before) windows.add(window);
      done({ ...found, ...readWindow(window, range) });
    });
  };

  return {
    ...store,
    scan,
    write(batch, done) {
      version += 1;
      follow(windows, batch);
      store.write(batch, () => {
        version += 1;
        applied = positionOf(batch.applied);
        done();
      });
    },
    beginRestore: (done) =>
      store.beginRestore((restore) =>
        done({
          ...restore,
          finish(restored, isDone) {
            version += 1;
            windows = new Heads();
            restore.finish(restored, () => {
              version += 1;
              applied = positionOf(restored);
              isDone();
            });
          },
        }),
      ),
  };
}

/** Answers a scan from the window. Undefined if the window ends before the scan's page is full. */
function readWindow({ rows, end }: Window, range: Range): Omit<Scan, 'applied'> | undefined {
  const { lt = '' } = range;
  const page = new ScanPage(range);
  for (const row of rows) if (row[0] >= end || row[0] >= lt || !page.take(row)) break;
  return page.more || end >= lt ? { entries: page.entries, more: page.more } : undefined;
}

function follow(windows: Heads<Window>, { puts, deletes }: StateBatch): void {
  deletes.forEach((key) => replaceRow(windows.find(key), key));
  puts.forEach(({ 0: key, 1: value }) => replaceRow(windows.find(key), key, value));
}

function replaceRow(window: Window | undefined, key: string, value?: Buffer): void {
  if (window === undefined) return;
  const { rows } = window;
  const found = rows.findIndex(([other]) => other >= key);
  const at = found < 0 ? rows.length : found;
  if (rows[at]?.[0] === key) rows.splice(at, 1);
  if (value !== undefined) rows.splice(at, 0, [key, unshare(value)]);
  const dropped = rows.length > READ_AHEAD_ROWS ? rows.pop() : undefined;
  if (dropped !== undefined && dropped[0] < window.end) [window.end] = dropped;
}
