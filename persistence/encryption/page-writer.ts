/**
 * Collects rows in memory, and writes them as a **run** of pages in the order of their keys. A scan
 * then finds many consecutive rows in each page that it decrypts. If rows were stored in write
 * order, a scan would have to decrypt one page per row.
 *
 * A run is one batch of the engine, so a crash loses the newest writes as a whole, as it may
 * without encryption.
 */

import { setImmediate } from 'node:timers/promises';
import { ALL_ROWS, type EngineDatabase, type Operation } from '../engine/engine.js';
import { reusedMemory } from '../reused-memory.js';
import { tagOf, type Aead } from './aead.js';
import { pageKey, type PageReader } from './page-reader.js';
import type { Page, PageTable } from './page-table.js';
import { draftPages, rowsIn, sealPage, type PageDraft, type PageRow, type RowName } from './pages.js';

/**
 * A run is written after this many bytes of writes. After a crash, unwritten rows are replayed from
 * the log.
 */
const RUN_BYTES = 4 * 1024 * 1024;
/** Added to each row's size, which limits the number of small rows that a run must sort. */
const ROW_OVERHEAD_BYTES = 128;
/** How many pages are encrypted, or added to the index, per turn of the event loop. */
const PAGES_PER_TURN = 16;
/** Pages are cleaned in steps of twice this size. */
const CLEAN_STEP_BYTES = 512 * 1024;
/**
 * A sync cleans a state up to this size thoroughly, which may rewrite all of it. A larger state is
 * cleaned only in proportion to what was written.
 */
const CLEAN_LIVE_BYTES_MAX = 16 * 1024 * 1024;
const CLEAN_STEPS_MAX = 64;
/**
 * A dummy deletion that forces a page to be written, so the number of the first page is recorded.
 */
const NO_ROW: PageRow = [ALL_ROWS.gte.toString('latin1'), undefined];

/** The newest page. */
export interface LastPage {
  readonly number: number;
  readonly tag: Uint8Array;
}

interface WriterParts {
  readonly inner: Pick<EngineDatabase, 'batch'>;
  readonly aead: Aead;
  readonly reader: PageReader;
  readonly table: PageTable;
}

/** Its methods must be called one at a time. */
export class PageWriter {
  readonly #parts: WriterParts;
  /** A reused buffer for the pages of a run. Reuse is safe, since the inner engine copies them. */
  readonly #memory = reusedMemory();
  readonly #unwritten = new Map<RowName, Buffer | undefined>();
  /** The size of all writes since the last run, including rows that were overwritten since. */
  #unwrittenBytes = 0;
  #end: LastPage;

  constructor(parts: WriterParts, end: LastPage) {
    this.#parts = parts;
    this.#end = end;
  }

  /** Readers see the rows at once. */
  async write(operations: readonly Operation[]): Promise<void> {
    // A quiet node takes hours to fill a run, so the values must not pin Node.js's buffer pool. One
    // shared buffer is cheaper than `unshare` for each value, and the values are freed together.
    const values = Buffer.allocUnsafeSlow(
      operations.reduce((sum, one) => sum + (one.type === 'put' ? one.value.length : 0), 0),
    );
    let end = 0;
    const copy = (value: Uint8Array): Buffer => {
      values.set(value, end);
      end += value.length;
      return values.subarray(end - value.length, end);
    };
    for (const operation of operations) {
      const name = operation.key.toString('latin1');
      const value = operation.type === 'put' ? copy(operation.value) : undefined;
      this.#parts.table.set(name, value);
      this.#unwritten.set(name, value);
      this.#unwrittenBytes += ROW_OVERHEAD_BYTES + name.length + (value?.length ?? 0);
    }
    if (this.#unwrittenBytes >= RUN_BYTES) await this.flushAndClean();
  }

  async flushAndClean(): Promise<void> {
    await this.#clean(await this.#flush());
  }

  /** Hands all rows to the engine. Resolves with the size of their pages. */
  async #flush(): Promise<number> {
    const rows = [...this.#unwritten];
    this.#unwritten.clear();
    this.#unwrittenBytes = 0;
    return rows.length === 0 ? 0 : this.#writeRun(rows);
  }

  /**
   * Flushes, and also frees the space of deleted rows. Deletions are so small that they would
   * trigger too little cleaning by themselves.
   *
   * @param extraBytes cleans as if this much more had been written
   */
  async flushAndReclaim(extraBytes = 0): Promise<void> {
    const { table } = this.#parts;
    const bytes = await this.#flush();
    const isSmall = table.liveBytes <= CLEAN_LIVE_BYTES_MAX;
    await this.#clean(isSmall ? CLEAN_STEPS_MAX * CLEAN_STEP_BYTES : bytes + extraBytes);
    if (table.hasRetired) await this.#writeRun([NO_ROW]);
  }

  /**
   * Rewrites the current rows of the oldest pages. All rows must have been flushed, or cleaning
   * could drop a row's previous version, which is needed after a crash.
   *
   * @param writtenBytes as for `pagesToClean`
   */
  async #clean(writtenBytes: number): Promise<void> {
    const { table } = this.#parts;
    for (let left = writtenBytes; left > 0; left -= CLEAN_STEP_BYTES) {
      const pages = table.pagesToClean(Math.min(left, CLEAN_STEP_BYTES));
      if (pages.length === 0) return;
      await this.#rewrite(pages);
    }
  }

  get lastNumber(): number {
    return this.#end.number;
  }

  /**
   * Flushes, and does one step of cleaning the pages up to number `last`, even if few of their rows
   * are outdated.
   */
  async flushAndCleanUpTo(last: number): Promise<void> {
    await this.#flush();
    const pages = this.#parts.table.oldestPages(2 * CLEAN_STEP_BYTES, last);
    if (pages.length > 0) await this.#rewrite(pages);
  }

  async #rewrite(oldest: readonly Page[]): Promise<void> {
    await this.#writeRun([NO_ROW, ...(await this.#readLiveRows(oldest))]);
    this.#parts.table.retire(oldest);
    // Evict the retired pages. On a quiet node they are small, and would fill the cache with twice
    // the memory that it accounts for.
    for (const page of oldest) this.#parts.reader.forget(page);
  }

  async #readLiveRows(pages: readonly Page[]): Promise<PageRow[]> {
    const { reader, table } = this.#parts;
    const plain = await reader.read(
      pages.filter(({ live }) => live > 0),
      true,
    );
    // A page from an earlier release may hold several versions of a row. The last version counts.
    const rows = new Map<RowName, Buffer | undefined>();
    for (const [page, text] of plain)
      for (const [name, value] of rowsIn(text)) if (table.locate(name) === page) rows.set(name, value);
    return [...rows];
  }

  /** Sorts the rows, which must all have different names. Resolves with the size of their pages. */
  async #writeRun(rows: PageRow[]): Promise<number> {
    const { inner, aead, table } = this.#parts;
    rows.sort(([one], [other]) => (one < other ? -1 : 1));
    const operations = table.takeUnused().map((number): Operation => ({ type: 'del', key: pageKey(number) }));
    const first = table.first ?? this.#end.number + 1;
    const pages: (readonly [number: number, draft: PageDraft])[] = [];
    for (const draft of draftPages(rows, this.#memory)) {
      const number = this.#end.number + 1;
      sealPage(aead, number, { first, tag: this.#end.tag }, draft);
      this.#end = { number, tag: Uint8Array.from(tagOf(draft.sealed)) };
      operations.push({ type: 'put', key: pageKey(number), value: draft.sealed });
      if (pages.push([number, draft]) % PAGES_PER_TURN === 0) await setImmediate();
    }
    await inner.batch(operations);
    for (const [number, draft] of pages) {
      table.add(number, draft.bytes, draft.rows);
      if (number % PAGES_PER_TURN === 0) await setImmediate();
    }
    return pages.reduce((sum, [, { bytes }]) => sum + bytes, 0);
  }
}
