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
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { FileChecks } from '../../checks/file-checks.js';
import type { Database } from '../../engine/database.js';
import type { EngineRow, Leftover, Operation, RowIterator, RowRange } from '../../engine/engine.js';
import { hasRoomToCopy } from '../../engine/engine.js';
import { verifyChecksum } from '../../records.js';
import { BLOB_FILE_BYTES_MIN, isValueKey, type RowOperation } from '../state-rows.js';
import { BlobFiles, decodeReference, encodeReference, type BlobLocation } from './blob-files.js';
import { BlobGarbage } from './blob-garbage.js';

/** How many mostly-garbage files may wait for their remaining blobs to be deleted. */
const SPARSE_FILES_MAX = 2;
/** With this many obsolete files, or bytes, the database is synced so that they can be removed. */
const OBSOLETE_FILES_MAX = 16;
const OBSOLETE_BYTES_MAX = 32 * 1024 * 1024;
/** Only `compact` collects a file with less garbage than this. */
const GARBAGE_SHARE_MIN = 1 / 2;
const FOLDER = 'values';

type Put = RowOperation & { readonly type: 'put' };

export interface BlobOptions {
  /** Whether new values are written as blobs at present; earlier releases can't read them. */
  readonly isEnabled: () => boolean;
  /** Whether the row of this key may be stored as a blob. Default: `isValueKey`. */
  readonly isValue?: (key: Buffer) => boolean;
  /** Default: `BLOB_FILE_BYTES_MIN`. */
  readonly bytesMin?: number;
  /** Default: `SPARSE_FILES_MAX`. */
  readonly sparseFilesMax?: number;
}

/**
 * @param directory the database's directory
 * @param fail called when background work fails
 */
export async function openBlobDatabase(
  database: Database,
  directory: string,
  options: BlobOptions,
  fail: (error: unknown) => void,
  checks?: FileChecks,
): Promise<Database> {
  const { files, numbers } = await BlobFiles.open(path.join(directory, FOLDER), checks);
  return new BlobDatabase(database, directory, files, numbers, options, fail);
}

/** A file that is being collected, and its live rows. */
interface GarbageFile {
  readonly file: number;
  readonly bytes: number;
  readonly rows: readonly Put[];
}

class BlobDatabase implements Database {
  readonly #database: Database;
  readonly #directory: string;
  readonly #files: BlobFiles;
  readonly #options: Required<BlobOptions>;
  readonly #fail: (error: unknown) => void;
  readonly #garbage: BlobGarbage;
  /** The last write; each waits for the one before. */
  #writing: Promise<void> = Promise.resolve();
  #writes = 0;
  /** Reads in progress; the files that they may need are kept until they are done. */
  readonly #reads = new Set<Promise<unknown>>();
  /** Files that no row refers to any more; they are removed after the next sync. */
  #obsolete: {
    readonly file: number;
    readonly bytes: number;
    readonly reads: readonly Promise<unknown>[];
  }[] = [];
  #obsoleteBytes = 0;
  /** The size of the obsolete files that are kept only because reads are still using them. */
  #pinnedBytes = 0;
  /** Background work, one task at a time. */
  #background: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(
    database: Database,
    directory: string,
    files: BlobFiles,
    numbers: number[],
    options: BlobOptions,
    fail: (error: unknown) => void,
  ) {
    this.#database = database;
    this.#directory = directory;
    this.#files = files;
    const defaults = { isValue: isValueKey, bytesMin: BLOB_FILE_BYTES_MIN, sparseFilesMax: SPARSE_FILES_MAX };
    this.#options = { ...defaults, ...options };
    this.#garbage = new BlobGarbage(numbers, this.#options.sparseFilesMax);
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
    return this.#enqueueWrite(async () => {
      const file = this.#garbage.take();
      const garbage =
        file === undefined ? undefined : await this.#checkFile(file, operations, GARBAGE_SHARE_MIN);
      await this.#write(operations, garbage);
    });
  }

  #enqueueWrite(write: () => Promise<void>): Promise<void> {
    this.#writes += 1;
    this.#writing = this.#writing.then(async () => {
      await write();
      this.#writes -= 1;
      this.#collectWhenIdle();
    });
    return this.#writing;
  }

  async #write(operations: readonly RowOperation[], garbage: GarbageFile | undefined): Promise<void> {
    const replaced = await this.#blobsReplacedBy(operations);
    const all = [...(garbage?.rows ?? []), ...operations];
    const blobs = all.filter((operation) => this.#isBlob(operation));
    const locations = blobs.length === 0 ? [] : await this.#files.write(blobs);
    const references = new Map<Operation, BlobLocation | undefined>(
      blobs.map((row, i) => [row, locations[i]]),
    );
    const written = all.map((operation): Operation => {
      const location = references.get(operation);
      return location === undefined
        ? joinChecksum(operation)
        : { type: 'put', key: operation.key, value: encodeReference(operation.key, location) };
    });
    if (written.length > 0) await this.#database.write(written);
    const [location] = locations;
    if (location !== undefined) this.#garbage.add(location.file, bytesOf(locations));
    for (const blob of replaced) this.#garbage.release(blob);
    if (garbage !== undefined) this.#markObsolete(garbage);
  }

  /** Continues in the background, so that deletions free space even if nothing else is written. */
  #collectWhenIdle(): void {
    if (!this.#garbage.isDue) return;
    setImmediate(() => {
      if (this.#writes === 0) this.#runInBackground(() => this.write([]));
    });
  }

  async #blobsReplacedBy(operations: readonly Operation[]): Promise<readonly BlobLocation[]> {
    if (!this.#garbage.hasFiles) return [];
    const keys = operations.map(({ key }) => key).filter((key) => this.#options.isValue(key));
    const records = keys.length === 0 ? [] : await this.#database.getMany(keys);
    return keys.flatMap((key, at) => this.#referenceIn(key, records[at]) ?? []);
  }

  #isBlob(operation: RowOperation): operation is Put {
    const { isValue, isEnabled, bytesMin } = this.#options;
    if (operation.type === 'del') return false;
    return isValue(operation.key) && operation.value.length >= bytesMin && isEnabled();
  }

  /** Reads the live rows of a file; undefined if less than `shareMin` of it is garbage. */
  async #checkFile(
    file: number,
    operations: readonly Operation[],
    shareMin: number,
  ): Promise<GarbageFile | undefined> {
    const written = new Set(operations.map(({ key }) => key.toString('latin1')));
    const all = await this.#files.index(file);
    const records = await this.#database.getMany(all.map(({ key }) => key));
    const referenced = all.filter(({ key, location }, at) => {
      const found = this.#referenceIn(key, records[at]);
      return found?.file === file && found.at === location.at;
    });
    const bytes = bytesOf(all.map(({ location }) => location));
    const liveBytes = bytesOf(referenced.map(({ location }) => location));
    if (bytes - liveBytes < shareMin * bytes) {
      this.#garbage.add(file, bytes, bytes - liveBytes);
      return undefined;
    }
    const live = referenced.filter(({ key }) => !written.has(key.toString('latin1')));
    const rows: Put[] = [];
    for (const { key, location } of live) {
      const value = await this.#files.read(location);
      verifyChecksum(() => `the value ${key.toString('hex', 1)}`, key, value);
      rows.push({ type: 'put', key, value });
    }
    return { file, bytes, rows };
  }

  #markObsolete({ file, bytes }: GarbageFile): void {
    this.#obsolete.push({ file, bytes, reads: [...this.#reads] });
    this.#obsoleteBytes += bytes;
    if (this.#isRemovalDue())
      this.#runInBackground(() => (this.#isRemovalDue() ? this.#removeObsolete() : Promise.resolve()));
  }

  #isRemovalDue(): boolean {
    return this.#obsolete.length >= OBSOLETE_FILES_MAX || this.#obsoleteBytes >= OBSOLETE_BYTES_MAX;
  }

  /** Also starts collecting the mostly-garbage files, which the next sync then removes. */
  sync(): Promise<void> {
    this.#garbage.expedite();
    this.#collectWhenIdle();
    return this.#removeObsolete();
  }

  async compact(): Promise<readonly Leftover[]> {
    this.#garbage.expedite();
    // Each write collects one due file. Afterwards, the garbage in every remaining file is known.
    do await this.write([]);
    while (this.#garbage.isDue);
    const garbageBytes = await this.#collectAll();
    await this.#removeObsoleteAndWait();
    const leftovers = await this.#database.compact();
    await this.#background;
    return [
      ...leftovers,
      { cause: 'values', bytes: garbageBytes },
      { cause: 'read', bytes: this.#pinnedBytes },
    ];
  }

  /**
   * Collects every file with any garbage. Resolves with the bytes of garbage left for lack of
   * space.
   */
  async #collectAll(): Promise<number> {
    let leftBytes = 0;
    for (const { file, bytes, garbageBytes } of this.#garbage.list()) {
      if (!(await this.#makeRoom(bytes - garbageBytes))) leftBytes += garbageBytes;
      else
        await this.#enqueueWrite(async () => {
          if (this.#garbage.forget(file)) await this.#write([], await this.#checkFile(file, [], 0));
        });
    }
    return leftBytes;
  }

  /** Resolves with whether the disk has room for a copy of this size. */
  async #makeRoom(bytes: number): Promise<boolean> {
    // Wait for pending removals, so that copying doesn't outpace the removal of the replaced files.
    await this.#background;
    // Files that were copied earlier count until they are removed, so the copies never fill the
    // disk.
    const hasRoom = () => hasRoomToCopy(this.#directory, bytes + this.#obsoleteBytes + this.#pinnedBytes);
    if (await hasRoom()) return true;
    await this.#removeObsoleteAndWait();
    return hasRoom();
  }

  async #removeObsoleteAndWait(): Promise<void> {
    if (this.#obsolete.length > 0) await this.#removeObsolete();
    // After one turn of the event loop, every removal that no read blocks is in the background
    // queue.
    await nextTurn();
    await this.#background;
  }

  async #removeObsolete(): Promise<void> {
    const obsolete = this.#obsolete;
    this.#obsolete = [];
    this.#obsoleteBytes = 0;
    await this.#database.sync();
    // Files that are left at shutdown are collected again after the next start.
    for (const { file, bytes, reads } of obsolete) {
      this.#pinnedBytes += bytes;
      void Promise.allSettled(reads).then(() => {
        this.#pinnedBytes -= bytes;
        this.#runInBackground(() => this.#files.remove(file));
      });
    }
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

  /** A blob is read only when its row is next, and is returned alone, since it may be large. */
  rows(range: RowRange): RowIterator {
    let endRead = (): void => undefined;
    const reading = new Promise<void>((resolve) => (endRead = resolve));
    this.#reads.add(reading);
    const iterator = this.#database.rows(range);
    let rows: readonly EngineRow[] = [];
    return {
      next: async () => {
        if (rows.length === 0) rows = await iterator.next();
        const blobAt = rows.findIndex(([key, record]) => this.#referenceIn(key, record) !== undefined);
        const taken = blobAt < 0 ? rows : rows.slice(0, Math.max(1, blobAt));
        rows = rows.slice(taken.length);
        const [first] = taken;
        if (blobAt !== 0 || first === undefined) return taken;
        const [key, reference] = first;
        return [[key, (await this.#valueOf(key, reference)) ?? reference]];
      },
      end: async () => {
        await iterator.end();
        this.#reads.delete(reading);
        endRead();
      },
    };
  }

  async #valueOf(key: Buffer, record: Buffer | undefined): Promise<Buffer | undefined> {
    const location = this.#referenceIn(key, record);
    return location === undefined ? record : this.#files.read(location);
  }

  /** Undefined if the record is not a reference. */
  #referenceIn(key: Buffer, record: Buffer | undefined): BlobLocation | undefined {
    if (record === undefined || !this.#options.isValue(key)) return undefined;
    return decodeReference(key, record);
  }
}

function joinChecksum(operation: RowOperation): Operation {
  if (operation.type === 'del' || operation.checksum === undefined) return operation;
  const { key, value, checksum } = operation;
  return { type: 'put', key, value: Buffer.concat([checksum, value]) };
}

function bytesOf(locations: readonly BlobLocation[]): number {
  return locations.reduce((sum, { bytes }) => sum + bytes, 0);
}
