/** Collects one page of a listing from the rows of its range, which arrive in order. */

import { STRETCH_KEYS, entryBytes, type Usage } from '../../state-machine/kv/layout/stretches.js';
import { BYTE_ORDER, encodeKey, keyOfRow, keyRow } from '../../state-machine/kv/key-order.js';
import { decodeHeader } from '../../state-machine/kv/layout/records.js';
import type { Row } from '../../state-machine/kv/rows.js';
import type { StateRow } from '../../persistence/state-store.js';
import type { Folder, ListQuery } from '../queries.js';

/**
 * Counting a folder reads a few hundred keys. To keep responses quick, a page starts no new folder
 * after reading this many keys in total.
 */
const FOLDER_KEYS_MAX = 100_000;

export class Page {
  /** The keys that are in no folder. */
  readonly rows: StateRow[] = [];
  /** Whether a row was refused. */
  more = false;
  /** The number of keys that were offered to the page, whether it took them or not. */
  keysSeen = 0;
  readonly #query: ListQuery;
  readonly #delimiter: string;
  readonly #prefixLength: number;
  readonly #folders: { readonly prefix: Row; count: number; bytes: number; partial?: true }[] = [];
  #last: Row | undefined;
  #bytes = 0;
  #folderKeys = 0;

  constructor(query: ListQuery) {
    this.#query = query;
    this.#delimiter = encodeKey(query.delimiter ?? '');
    this.#prefixLength = keyRow(query.prefix ?? '').length;
  }

  get folders(): readonly Folder[] {
    return this.#folders.map((folder) => ({ ...folder, prefix: keyOfRow(folder.prefix) }));
  }

  /** The last key that was taken, as an entry or in a folder. */
  get lastKey(): string | undefined {
    return this.#last === undefined ? undefined : keyOfRow(this.#last);
  }

  /** Takes the next row, unless the page is full. Returns the prefix of the folder that took it. */
  add(stateRow: StateRow): Row | undefined {
    this.keysSeen += 1;
    if (this.more) return undefined;
    const [row, record] = stateRow;
    const prefix = this.#folderOf(row);
    let folder = this.#folders.at(-1);
    if (prefix === undefined || prefix !== folder?.prefix) {
      this.more = this.#isFull();
      if (this.more) return undefined;
      folder = prefix === undefined ? undefined : { prefix, count: 0, bytes: 0 };
      if (folder === undefined) this.rows.push(stateRow);
      else this.#folders.push(folder);
      this.#bytes += prefix?.length ?? row.length + this.#heldBytes(record);
    } else if (this.#hasCountedEnough()) {
      folder.partial = true;
      this.more = true;
      return undefined;
    }
    this.#last = row;
    if (folder === undefined) return undefined;
    folder.count += 1;
    folder.bytes += entryBytes(row, record, BYTE_ORDER);
    this.#folderKeys += 1;
    return folder.prefix;
  }

  /**
   * The remaining keys of a large folder are counted instead of read. This adds their number and
   * size to the page's last folder. `last` is the last of those keys.
   */
  addRest({ keys, bytes }: Usage, last: Row | undefined): void {
    const folder = this.#folders.at(-1);
    if (folder === undefined) return;
    folder.count += keys;
    folder.bytes += bytes;
    this.#last = last ?? this.#last;
    this.keysSeen += keys;
    this.#folderKeys += STRETCH_KEYS;
  }

  #folderOf(row: Row): Row | undefined {
    const at = this.#delimiter === '' ? -1 : row.indexOf(this.#delimiter, this.#prefixLength);
    return at < 0 ? undefined : row.slice(0, at + this.#delimiter.length);
  }

  /** The memory that an entry will take: its record, or its blob if values are read. */
  #heldBytes(record: Buffer): number {
    return this.#query.keysOnly ? record.length : Math.max(record.length, decodeHeader(record).valueBytes);
  }

  #hasCountedEnough(): boolean {
    return this.#folderKeys >= (this.#query.countMax ?? Infinity);
  }

  #isFull(): boolean {
    if (this.#hasCountedEnough()) return true;
    const { limit, bytesMax } = this.#query;
    const length = this.rows.length + this.#folders.length;
    return length >= limit || (length > 0 && this.#bytes >= bytesMax) || this.#folderKeys >= FOLDER_KEYS_MAX;
  }
}
