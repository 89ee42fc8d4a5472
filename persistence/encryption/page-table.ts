/** Maps each row to the location of its latest version. This index exists only in memory. */

import { BTree } from '../btree.js';
import type { PageRows, RowName } from './pages.js';

export interface Page {
  readonly number: number;
  readonly bytes: number;
  /** The number of rows in the page, including outdated ones. */
  readonly rows: number;
  /** Rows whose latest version is here. */
  live: number;
}

/** The page that holds a row's value, or the value itself if it isn't in a page yet. */
export type Location = Page | Buffer;

/** A consistent view of the rows, in the order of their names. */
export interface TableView {
  readonly rows: Pick<BTree<RowName, Location>, 'entries' | 'entriesReversed'>;
  /** The pages that the view refers to are kept until it is closed. */
  close(): void;
}

/** Cleaning starts only above this much garbage. */
const GARBAGE_BYTES_MIN = 1024 * 1024;

export class PageTable {
  readonly #index = new BTree<RowName, Location>(undefined, (a, b) => (a < b ? -1 : a > b ? 1 : 0));
  /** Oldest first, without the retired ones. */
  readonly #pages = new Set<Page>();
  #bytes = 0;
  /** An estimate, as if all rows of a page had the same length. */
  #liveBytes = 0;
  /**
   * Pages that have no current rows but aren't deleted yet, oldest first. `since` is the value of
   * `#retirements` at their retirement, which tells whether an open view still needs them.
   */
  readonly #retired: { readonly number: number; readonly bytes: number; readonly since: number }[] = [];
  #retirements = 0;
  readonly #views = new Set<{ readonly since: number }>();

  /** The number of the oldest stored page. */
  get first(): number | undefined {
    const [oldest] = this.#pages;
    return this.#retired[0]?.number ?? oldest?.number;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  get garbageBytes(): number {
    return this.#bytes - this.#liveBytes;
  }

  get retiredBytes(): number {
    return this.#retired.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get hasRetired(): boolean {
    return this.#retired.length > 0;
  }

  locate(name: RowName): Location | undefined {
    return this.#index.get(name);
  }

  add(number: number, bytes: number, rows: PageRows): void {
    const page: Page = { number, bytes, rows: rows.length, live: 0 };
    this.#pages.add(page);
    this.#bytes += bytes;
    for (const [name, isPresent] of rows) this.set(name, isPresent ? page : undefined);
  }

  /** @param location undefined: the row is deleted */
  set(name: RowName, location: Location | undefined): void {
    this.#count(this.#index.get(name), -1);
    this.#count(location, 1);
    if (location === undefined) this.#index.delete(name);
    else this.#index.set(name, location);
  }

  #count(page: Location | undefined, change: 1 | -1): void {
    if (page === undefined || Buffer.isBuffer(page)) return;
    page.live += change;
    this.#liveBytes += (change * page.bytes) / page.rows;
  }

  /** In constant time: the index is copied on write. */
  openView(): TableView {
    const view = { since: this.#retirements };
    this.#views.add(view);
    return { rows: this.#index.clone(), close: () => void this.#views.delete(view) };
  }

  /**
   * The oldest pages to clean, if garbage is at least as large as the live rows. They add up to
   * twice `writtenBytes`, so that outdated rows never take more space than current ones.
   */
  pagesToClean(writtenBytes: number): readonly Page[] {
    const isDue = this.garbageBytes >= Math.max(this.#liveBytes, GARBAGE_BYTES_MIN);
    return isDue ? this.oldestPages(2 * writtenBytes) : [];
  }

  /** The oldest pages that add up to `wantedBytes`, but none with a number above `last`. */
  oldestPages(wantedBytes: number, last = Infinity): readonly Page[] {
    const pages: Page[] = [];
    let bytes = 0;
    for (const page of this.#pages) {
      if (bytes >= wantedBytes || page.number > last) break;
      pages.push(page);
      bytes += page.bytes;
    }
    return pages;
  }

  /** Retires the oldest pages. Call it once they have no current rows left. */
  retire(pages: readonly Page[]): void {
    this.#retirements += 1;
    for (const page of pages) {
      this.#retired.push({ number: page.number, bytes: page.bytes, since: this.#retirements });
      this.#bytes -= page.bytes;
      this.#pages.delete(page);
    }
  }

  /** Returns the numbers of retired pages that no view needs, and forgets them. */
  takeUnused(): readonly number[] {
    const oldestView = Math.min(...[...this.#views].map(({ since }) => since));
    const kept = this.#retired.findIndex(({ since }) => since > oldestView);
    const unused = this.#retired.splice(0, kept === -1 ? this.#retired.length : kept);
    return unused.map(({ number }) => number);
  }
}
