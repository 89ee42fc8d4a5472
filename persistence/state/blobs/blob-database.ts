/**
 * A database that keeps large values in blob files, like RocksDB's BlobDB, and only a reference in
 * the row. A blob is written once, whereas an engine writes a value to its write-ahead log, to a
 * table file, and again with each compaction.
 *
 * Measured: a value of 512 KiB takes 0.8 ms of CPU, and 10 with LevelDB alone.
 *
 * A file is synced before a row refers to it, so a power cut, which loses the newest rows, never
 * leaves a row without its blob. A file is removed once no synced row refers to it and all earlier
 * reads are done.
 */

import path from 'node:path';
import type { Cursor, Database } from '../../engine/database.js';
import type { Operation, RowRange } from '../../engine/engine.js';
import { unseal } from '../../records.js';
import { LONG_BYTES, isValueKey, type RowOperation } from '../state-rows.js';
import { ValueFiles, decodeReference, encodeReference, type Place } from './blob-files.js';

/** With fewer files, garbage collection is not worthwhile. */
const FILES_MIN = 16;
/** With this many obsolete files, the database is synced so that they can be removed. */
const LEFT_MAX = 16;
const FOLDER = 'values';

type Put = RowOperation & { readonly type: 'put' };

export interface FiledValuesOptions {
  /** Whether new values are written as blobs at present; earlier releases can't read them. */
  readonly isOn: () => boolean;
  /** Whether the row of this key may be stored as a blob. Default: `isValueKey`. */
  readonly isValue?: (key: Buffer) => boolean;
  /** Default: `LONG_BYTES`. */
  readonly longBytes?: number;
  /** Default: `FILES_MIN`. */
  readonly filesMin?: number;
}

/**
 * @param directory the database's directory
 * @param fail called when background work fails
 */
export async function filedValues(
  database: Database,
  directory: string,
  options: FiledValuesOptions,
  fail: (error: unknown) => void,
): Promise<Database> {
  const { files, numbers } = await ValueFiles.open(path.join(directory, FOLDER));
  return new FiledValues(database, files, numbers, options, fail);
}

/** A file that is mostly garbage, and its live rows. */
interface Outdated {
  readonly file: number;
  readonly rows: readonly Put[];
}

class FiledValues implements Database {
  readonly #database: Database;
  readonly #files: ValueFiles;
  readonly #options: Required<FiledValuesOptions>;
  readonly #fail: (error: unknown) => void;
  /** Files that rows refer to, oldest first. */
  readonly #numbers: number[];
  /** Round-robin index into `#numbers` for garbage collection. */
  #next = 0;
  /** Files to check for garbage: one per write, and one per file's worth of deleted rows. */
  #looksDue = 0;
  /** Rows in the file that was written last. */
  #rowsAFile = 1;
  /** The last write; each waits for the one before. */
  #writing: Promise<void> = Promise.resolve();
  #writes = 0;
  /** Reads in progress; the files that they may need are kept until they are done. */
  readonly #reads = new Set<Promise<unknown>>();
  /** Files that no row refers to any more; they are removed after the next sync. */
  #left: { readonly file: number; readonly reads: readonly Promise<unknown>[] }[] = [];
  /** Background work, one task at a time. */
  #background: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(
    database: Database,
    files: ValueFiles,
    numbers: number[],
    options: FiledValuesOptions,
    fail: (error: unknown) => void,
  ) {
    this.#database = database;
    this.#files = files;
    this.#numbers = numbers;
    this.#options = { isValue: isValueKey, longBytes: LONG_BYTES, filesMin: FILES_MIN, ...options };
    this.#fail = fail;
  }

  async close(then?: 'removed'): Promise<void> {
    this.#isClosed = true;
    await this.#background;
    await this.#database.close(then);
    await this.#files.close();
  }

  #runInBackground(work: () => Promise<void>): void {
    this.#background = this.#background
      .then(() => (this.#isClosed ? undefined : work()))
      .catch((error: unknown) => this.#fail(error));
  }

  write(operations: readonly RowOperation[]): Promise<void> {
    this.#writes += 1;
    this.#writing = this.#writing.then(() => this.#write(operations));
    return this.#writing;
  }

  async #write(operations: readonly RowOperation[]): Promise<void> {
    const { isValue, isOn, longBytes } = this.#options;
    const values = operations.filter(({ key }) => isValue(key));
    if (values.length > 0) {
      const deleted = values.filter(({ type }) => type === 'del').length;
      this.#looksDue = Math.min(this.#numbers.length, this.#looksDue + 1 + deleted / this.#rowsAFile);
    }
    const outdated = this.#isLookDue() ? await this.#lookAtNext(operations) : undefined;
    const all = [...(outdated?.rows ?? []), ...operations];
    const long = all.filter(
      (one): one is Put => one.type === 'put' && isValue(one.key) && one.value.length >= longBytes && isOn(),
    );
    const places = long.length === 0 ? [] : await this.#files.write(long);
    const references = new Map<Operation, Place | undefined>(long.map((one, at) => [one, places[at]]));
    const written = all.map((one): Operation => {
      const place = references.get(one);
      return place === undefined
        ? joined(one)
        : { type: 'put', key: one.key, value: encodeReference(one.key, place) };
    });
    if (written.length > 0) await this.#database.write(written);
    const [place] = places;
    if (place !== undefined) {
      this.#numbers.push(place.file);
      if (operations.length > 0) this.#rowsAFile = places.length;
    }
    if (outdated !== undefined) this.#leave(outdated.file);
    this.#writes -= 1;
    // Continues in the background, so that deletions free space even if nothing else is written.
    if (this.#isLookDue())
      setImmediate(() => {
        if (this.#writes === 0) this.#runInBackground(() => this.write([]));
      });
  }

  #isLookDue(): boolean {
    return this.#looksDue >= 1 && this.#numbers.length >= this.#options.filesMin;
  }

  /** Checks the next file for garbage; undefined if more than half of it is live. */
  async #lookAtNext(operations: readonly Operation[]): Promise<Outdated | undefined> {
    this.#looksDue -= 1;
    this.#next = (this.#next + 1) % this.#numbers.length;
    const file = this.#numbers[this.#next];
    if (file === undefined) return undefined;
    const written = new Set(operations.map(({ key }) => key.toString('latin1')));
    const all = await this.#files.index(file);
    const others = all.filter(({ key }) => !written.has(key.toString('latin1')));
    const records = await this.#database.getMany(others.map(({ key }) => key));
    const needed = others.filter(({ key, place }, at) => {
      const found = this.#referenceIn(key, records[at]);
      return found?.file === file && found.at === place.at;
    });
    if (2 * bytesOf(needed) > bytesOf(all)) return undefined;
    const rows: Put[] = [];
    for (const { key, place } of needed) {
      const value = await this.#files.read(place);
      unseal(() => `the value ${key.toString('hex', 1)}`, key, value);
      rows.push({ type: 'put', key, value });
    }
    return { file, rows };
  }

  #leave(file: number): void {
    this.#numbers.splice(this.#numbers.indexOf(file), 1);
    this.#left.push({ file, reads: [...this.#reads] });
    if (this.#left.length >= LEFT_MAX) this.#runInBackground(() => this.sync());
  }

  async sync(): Promise<void> {
    const left = this.#left;
    this.#left = [];
    await this.#database.sync();
    // Files that are left at shutdown are collected again after the next start.
    for (const { file, reads } of left)
      void Promise.allSettled(reads).then(() => this.#runInBackground(() => this.#files.remove(file)));
  }

  getMany(keys: readonly Buffer[]): Promise<ReadonlyArray<Buffer | undefined>> {
    const reading = this.#getMany(keys);
    this.#reads.add(reading);
    return reading.finally(() => this.#reads.delete(reading));
  }

  async #getMany(keys: readonly Buffer[]): Promise<ReadonlyArray<Buffer | undefined>> {
    const records = await this.#database.getMany(keys);
    return Promise.all(keys.map((key, at) => this.#valueOf(key, records[at])));
  }

  rows(range: RowRange): Cursor {
    let over = (): void => undefined;
    const reading = new Promise<void>((resolve) => (over = resolve));
    this.#reads.add(reading);
    const cursor = this.#database.rows(range);
    return {
      next: async () => {
        const row = await cursor.next();
        if (row === undefined) return undefined;
        const [key, record] = row;
        return [key, (await this.#valueOf(key, record)) ?? record];
      },
      end: async () => {
        await cursor.end();
        this.#reads.delete(reading);
        over();
      },
    };
  }

  async #valueOf(key: Buffer, record: Buffer | undefined): Promise<Buffer | undefined> {
    const place = this.#referenceIn(key, record);
    return place === undefined ? record : this.#files.read(place);
  }

  /** Undefined if the record is not a reference. */
  #referenceIn(key: Buffer, record: Buffer | undefined): Place | undefined {
    if (record === undefined || !this.#options.isValue(key)) return undefined;
    return decodeReference(key, record);
  }
}

function joined(operation: RowOperation): Operation {
  if (operation.type === 'del' || operation.sum === undefined) return operation;
  const { key, value, sum } = operation;
  return { type: 'put', key, value: Buffer.concat([sum, value]) };
}

function bytesOf(entries: readonly { readonly place: Place }[]): number {
  return entries.reduce((sum, { place }) => sum + place.bytes, 0);
}
