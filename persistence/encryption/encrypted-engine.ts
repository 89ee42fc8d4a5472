/**
 * A storage engine that encrypts keys and values. An engine sorts rows by key, which would reveal
 * the keys. So it gets numbered pages instead, which are written in sorted runs (`page-writer.ts`),
 * and never change. An index in memory maps each key to the page with its latest version. It is
 * built from all pages at the start.
 *
 * For example, three small runs leave these pages:
 *
 *     page 1   a = 1, b = 2
 *     page 2   a = 3, c = 4
 *     page 3   c is deleted           index: a -> 2, b -> 1
 *
 * To reclaim space, the current rows of the oldest page are written again, and then that page is
 * removed. Here page 4 gets `b = 2`, and page 1 goes. The order matters: if page 3 went before page
 * 2, the next start would find `c = 4` again. Since the oldest page always goes first, the newest
 * stored version of a row is always the current one.
 *
 * A page is bound to its number, and knows the tag of the previous page and the number of the first
 * one. So damaged, swapped, missing and outdated pages are detected at the start.
 */

import {
  ALL_ROWS,
  hasRoomToCopy,
  type Engine,
  type EngineDatabase,
  type Leftover,
  type Tables,
} from '../engine/engine.js';
import { damaged } from '../errors.js';
import { TAG_BYTES, tagOf, type Aead } from './aead.js';
import { PageReader, numberOf, pageKey } from './page-reader.js';
import { PageTable, type Page } from './page-table.js';
import { PageWriter, type LastPage } from './page-writer.js';
import { linkOf, openPage, rowsIn, valueIn, type PageLink } from './pages.js';
import { rowIterator } from './row-iterator.js';

/** Covers all pages, since their numbers are safe integers. */
const ALL_PAGES = { gte: pageKey(0), lt: Buffer.of(0xff), reverse: false, limit: -1 };
/** The size of each read at startup, which takes a millisecond or two to process. */
const OPEN_READ_BYTES = 256 * 1024;
/** The engine's block cache is minimal: decrypted pages are cached instead. */
const INNER_CACHE_BYTES = 64 * 1024;
/** A requested compaction cleans this many bytes of pages per step. */
const CLEAN_BYTES = 2 * 1024 * 1024;
/**
 * Unwritten rows are flushed after this long without a write. The log records a commit index only
 * with the next entry, so a follower that crashed long after its last write would otherwise restart
 * without that write in its state.
 */
const PAUSE_MS = 5000;

export function encryptedEngine(engine: Engine, aead: Aead): Engine {
  return {
    name: engine.name,
    async open(options) {
      const inner = await engine.open({ ...options, compression: false, cacheBytes: INNER_CACHE_BYTES });
      try {
        const { table, end } = await readPages(inner, aead);
        const reader = new PageReader(inner, aead, options.cacheBytes);
        const writer = new PageWriter({ inner, aead, reader, table }, end);
        return encryptedDatabase(inner, writer, reader, table, options.directory);
      } catch (error) {
        await inner.close();
        throw error;
      }
    },
  };
}

/** @throws StorageError `damaged` */
async function readPages(inner: EngineDatabase, aead: Aead): Promise<{ table: PageTable; end: LastPage }> {
  const table = new PageTable();
  let end: LastPage = { number: 0, tag: new Uint8Array(TAG_BYTES) };
  let link: PageLink | undefined;
  const iterator = inner.iterator({ ...ALL_PAGES, readAheadBytes: OPEN_READ_BYTES });
  try {
    for (let pages = await iterator.next(); pages.length > 0; pages = await iterator.next())
      for (const [key, sealed] of pages) {
        const number = numberOf(key);
        const page = openPage(aead, number, sealed);
        link = linkOf(page);
        if (table.first !== undefined && Buffer.compare(link.tag, end.tag) !== 0)
          throw damaged(`page ${number} of the state`, 'it does not follow the previous page');
        end = { number, tag: Uint8Array.from(tagOf(sealed)) };
        const rows = rowsIn(page).map(([name, value]) => [name, value !== undefined] as const);
        table.add(number, page.length, rows);
      }
  } finally {
    await iterator.end();
  }
  if (link !== undefined && link.first !== table.first)
    throw damaged('the state', `its first page, ${link.first}, is missing, or an older page is present`);
  return { table, end };
}

function encryptedDatabase(
  inner: EngineDatabase,
  writer: PageWriter,
  reader: PageReader,
  table: PageTable,
  directory: string,
): EngineDatabase {
  /**
   * The most recent write. Each write waits for the previous one, and none runs after a failure.
   */
  let writing: Promise<void> = Promise.resolve();
  const enqueueWrite = (write: () => Promise<void>): Promise<void> => (writing = writing.then(write));
  // A failed flush is reported by the next batch or sync. If none follows, the effect is that of a
  // crash, which is safe since nothing was synced.
  const flush = (): Promise<void> => enqueueWrite(() => writer.flushAndClean()).catch(() => undefined);
  const { tables } = inner;
  /** Cleans the pages in steps, so that writes can run in between. */
  const compact = async (files: Tables): Promise<readonly Leftover[]> => {
    await enqueueWrite(() => writer.flushAndClean());
    // Needs room for two copies of the live rows: one from cleaning, and one from compacting the
    // files.
    const hasRoom = await hasRoomToCopy(directory, 2 * table.liveBytes);
    const last = hasRoom ? writer.lastNumber : 0;
    while (table.oldestPages(1, last).length > 0) await enqueueWrite(() => writer.flushAndCleanUpTo(last));
    do await enqueueWrite(() => writer.flushAndReclaim(CLEAN_BYTES));
    while (table.pagesToClean(1).length > 0);
    const leftovers: readonly Leftover[] = [
      { cause: 'values', bytes: hasRoom ? 0 : Math.round(table.garbageBytes) },
      { cause: 'read', bytes: table.retiredBytes },
    ];
    await files.compact(ALL_ROWS);
    return leftovers;
  };
  const pause = setTimeout(() => void flush(), PAUSE_MS).unref();
  return {
    batch(operations) {
      pause.refresh();
      return enqueueWrite(() => writer.write(operations));
    },
    async sync() {
      await enqueueWrite(() => writer.flushAndReclaim());
      await inner.sync();
    },
    async getMany(keys) {
      const names = keys.map((key) => key.toString('latin1'));
      const locations = names.map((name) => table.locate(name));
      const pages = locations.filter((one): one is Page => one !== undefined && !Buffer.isBuffer(one));
      const plain = await reader.read(pages);
      return names.map((name, at) => {
        const location = locations[at];
        if (Buffer.isBuffer(location)) return Buffer.from(location);
        const page = location && plain.get(location);
        return page && valueIn(page, name);
      });
    },
    iterator: (range) => rowIterator(table.openView(), range, reader),
    ...(tables && {
      pages: {
        approximateBytes: () => tables.approximateBytes(ALL_ROWS),
        compact: () => compact(tables),
      },
    }),
    listTableFiles: inner.listTableFiles,
    properties: () => inner.properties(),
    async close() {
      clearTimeout(pause);
      await flush();
      await inner.close();
    },
  };
}
