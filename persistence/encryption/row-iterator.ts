/**
 * Iterates over the rows of a view. Adjacent rows may be in different pages, so a long iteration
 * doubles its read-ahead, and reads each page once for all the rows it needs from it.
 */

import { setImmediate } from 'node:timers/promises';
import type { EngineRow, RowIterator, RowRange } from '../engine/engine.js';
import type { PageReader } from './page-reader.js';
import type { Location, Page, TableView } from './page-table.js';
import { valueIn, type RowName } from './pages.js';

/** Bound of the read-ahead. */
const READ_AHEAD_BYTES_MAX = 4 * 1024 * 1024;
/** How many pages are decrypted per event loop iteration, which takes less than a millisecond. */
const PAGES_PER_TURN = 16;
const ROWS_PER_TURN = 1000;

type IndexEntry = readonly [name: RowName, location: Location];

export function rowIterator(view: TableView, range: RowRange, reader: PageReader): RowIterator {
  const entries = entriesIn(view, range);
  let bytesAhead = range.readAheadBytes;
  let rows: readonly EngineRow[] = [];
  let at = 0;
  let reading: Promise<unknown> = Promise.resolve();

  const next = async (): Promise<readonly EngineRow[]> => {
    if (at === rows.length) {
      rows = await readRows(reader, take(entries, bytesAhead));
      at = 0;
      bytesAhead = Math.max(bytesAhead, Math.min(2 * bytesAhead, READ_AHEAD_BYTES_MAX));
    } else await setImmediate();
    const batch: EngineRow[] = [];
    for (let bytes = 0; bytes < range.readAheadBytes && batch.length < ROWS_PER_TURN; at += 1) {
      const row = rows[at];
      if (row === undefined) break;
      batch.push(row);
      bytes += row[0].length + row[1].length;
    }
    return batch;
  };
  return {
    next() {
      const found = next();
      reading = found;
      return found;
    },
    async end() {
      // The read in flight still needs its pages.
      await Promise.allSettled([reading]);
      view.close();
    },
  };
}

async function readRows(reader: PageReader, entries: readonly IndexEntry[]): Promise<readonly EngineRow[]> {
  const rows = new Array<EngineRow>(entries.length);
  const rowsByPage = new Map<Page, [at: number, name: RowName][]>();
  for (const [at, [name, page]] of entries.entries()) {
    if (Buffer.isBuffer(page)) {
      rows[at] = [Buffer.from(name, 'latin1'), Buffer.from(page)];
      continue;
    }
    const others = rowsByPage.get(page);
    if (others === undefined) rowsByPage.set(page, [[at, name]]);
    else others.push([at, name]);
  }
  const pages = [...rowsByPage.keys()];
  for (let from = 0; from < pages.length; from += PAGES_PER_TURN) {
    if (from > 0) await setImmediate();
    for (const [page, text] of await reader.read(pages.slice(from, from + PAGES_PER_TURN)))
      for (const [at, name] of rowsByPage.get(page) ?? [])
        rows[at] = [Buffer.from(name, 'latin1'), valueIn(text, name) ?? Buffer.alloc(0)];
  }
  return rows;
}

/** Takes at least one, unless there are none left. */
function take(entries: Iterator<IndexEntry, void>, bytesMax: number): IndexEntry[] {
  const taken: IndexEntry[] = [];
  for (let bytes = 0; bytes < bytesMax || taken.length === 0;) {
    const next = entries.next();
    if (next.done === true) break;
    taken.push(next.value);
    const [name, page] = next.value;
    bytes += Buffer.isBuffer(page) ? name.length + page.length : page.bytes / page.rows;
  }
  return taken;
}

function* entriesIn({ rows }: TableView, { gte, lt, reverse, limit }: RowRange): Generator<IndexEntry, void> {
  const [first, end] = [gte.toString('latin1'), lt.toString('latin1')];
  let count = 0;
  for (const [name, page] of reverse ? rows.entriesReversed(end, undefined, true) : rows.entries(first)) {
    if (count === limit || (reverse ? name < first : name >= end)) return;
    count += 1;
    yield [name, page];
  }
}
