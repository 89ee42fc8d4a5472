/**
 * Blob files. Each is written once, as a whole, and never changed. It starts with an index of its
 * keys, for garbage collection: `[index length: 4][its CRC-32: 4][index: JSON]`. The records follow
 * back to back.
 */

import { constants } from 'node:fs';
import { open, readdir, rename, rm, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import { z } from 'zod';
import {
  DSYNC,
  ifExists,
  makeSubdirectory,
  readFully,
  shortWrite,
  syncDirectory,
  withFile,
} from '../../files.js';
import {
  createDirectoryCheck,
  createSizeCheck,
  lostFileError,
  type FileChecks,
  type LostFile,
} from '../../checks/file-checks.js';
import { damaged, orWriteError } from '../../errors.js';
import { CRC_BYTES, readSafeInteger, withChecksum, verifyChecksum, writeSafeInteger } from '../../records.js';

/** A row to store: `checksum`, if present, and `value` together form its record. */
export interface BlobRow {
  readonly key: Buffer;
  readonly checksum?: Buffer;
  readonly value: Buffer;
}

/** The location of a record. */
export interface BlobLocation {
  readonly file: number;
  readonly at: number;
  readonly bytes: number;
}

export interface BlobIndexEntry {
  readonly key: Buffer;
  readonly location: BlobLocation;
}

const HEADER_BYTES = 8;
/** A larger index counts as damaged. */
const INDEX_BYTES_MAX = 64 * 1024 * 1024;
/** How many files stay open. Opening and closing a file takes twice as long as reading 64 KiB. */
const OPEN_MAX = 64;
const DIGITS = 8;
const NAME = /^\d{8,15}\.values$/;
/** The suffix of a file until all of it is on disk. */
const PART = '.part';

/** The key (latin1) and length of each record, in order. */
const indexSchema = z.array(z.tuple([z.string(), z.int()]));

interface OpenFile {
  readonly handle: Promise<FileHandle>;
  reads: number;
}

export class BlobFiles {
  readonly #directory: string;
  #newest: number;
  /** By number, in LRU order. At most `OPEN_MAX`, plus the files that are being read. */
  readonly #open = new Map<number, OpenFile>();
  /** Each file's minimum size. It is 0 for files from before startup, whose sizes aren't read. */
  readonly #sizes: Map<string, number>;
  readonly #removeCheck: (() => void) | undefined;
  readonly #checkDatabase: () => LostFile | undefined;

  private constructor(directory: string, numbers: readonly number[], checks: FileChecks | undefined) {
    this.#directory = directory;
    this.#checkDatabase = createDirectoryCheck(path.dirname(directory));
    this.#newest = numbers.at(-1) ?? 0;
    this.#sizes = new Map(numbers.map((file) => [this.#fileOf(file), 0]));
    this.#removeCheck = checks?.add(
      'state',
      createSizeCheck(() => this.#sizes),
    );
  }

  /**
   * Also returns the numbers of the existing files, in order. Removes what a crash left
   * half-written.
   */
  static async open(
    directory: string,
    checks?: FileChecks,
  ): Promise<{ files: BlobFiles; numbers: number[] }> {
    const names = (await ifExists(readdir(directory))) ?? [];
    for (const name of names) if (name.endsWith(PART)) await rm(path.join(directory, name));
    const numbers = names.filter((name) => NAME.test(name)).map((name) => parseInt(name, 10));
    numbers.sort((a, b) => a - b);
    return { files: new BlobFiles(directory, numbers, checks), numbers };
  }

  /**
   * Writes the next file durably. One call at a time.
   *
   * @throws StorageError `write`
   */
  async write(rows: readonly BlobRow[]): Promise<readonly BlobLocation[]> {
    const lengths = rows.map(({ checksum, value }) => (checksum?.length ?? 0) + value.length);
    const index = Buffer.from(
      JSON.stringify(rows.map(({ key }, row) => [key.toString('latin1'), lengths[row]])),
    );
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32BE(index.length, 0);
    header.writeUInt32BE(crc32(index), 4);
    const file = this.#newest + 1;
    const records = rows.flatMap(({ checksum, value }) => (checksum ? [checksum, value] : [value]));
    await orWriteError('writing', this.#writeFile(file, [header, index, ...records]));
    this.#newest = file;
    let at = HEADER_BYTES + index.length;
    return lengths.map((bytes): BlobLocation => {
      at += bytes;
      return { file, at: at - bytes, bytes };
    });
  }

  async #writeFile(file: number, parts: readonly Buffer[]): Promise<void> {
    this.#requireOwnDirectory();
    if (this.#newest === 0) await makeSubdirectory(this.#directory);
    const name = this.#fileOf(file);
    const { O_CREAT, O_TRUNC, O_WRONLY } = constants;
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    await withFile(name + PART, O_CREAT | O_TRUNC | O_WRONLY | DSYNC, async (handle) => {
      const { bytesWritten } = await handle.writev(parts);
      if (bytesWritten !== bytes) throw shortWrite(bytesWritten, bytes);
      if (DSYNC === 0) await handle.sync();
    });
    await rename(name + PART, name);
    await syncDirectory(this.#directory);
    this.#sizes.set(name, bytes);
  }

  /** Returns the record unverified. Missing bytes are zeros. */
  read({ file, at, bytes }: BlobLocation): Promise<Buffer> {
    return this.#withHandle(file, (handle) => bytesAt(handle, at, bytes));
  }

  async #withHandle<T>(file: number, read: (handle: FileHandle) => Promise<T>): Promise<T> {
    const opened = this.#open.get(file) ?? { handle: open(this.#fileOf(file), 'r'), reads: 0 };
    this.#open.delete(file);
    this.#open.set(file, opened);
    opened.reads += 1;
    try {
      return await read(await opened.handle);
    } finally {
      opened.reads -= 1;
      if (this.#open.size > OPEN_MAX) await this.#closeOldest();
    }
  }

  async #closeOldest(): Promise<void> {
    for (const [file, { reads }] of this.#open)
      if (reads === 0) {
        await this.#close(file);
        return;
      }
  }

  async #close(file: number): Promise<void> {
    const opened = this.#open.get(file);
    this.#open.delete(file);
    // If it could not be opened, the read has failed already.
    const handle = await opened?.handle.catch(() => undefined);
    await handle?.close();
  }

  /** No read may follow. */
  async close(): Promise<void> {
    this.#removeCheck?.();
    await Promise.all([...this.#open.keys()].map((file) => this.#close(file)));
  }

  /** The records of a file, in order. @throws StorageError `damaged` */
  index(file: number): Promise<readonly BlobIndexEntry[]> {
    const name = this.#fileOf(file);
    return this.#withHandle(file, async (handle) => {
      // Earlier releases wrote files in place, and left an empty file if they were killed at that
      // moment.
      if ((await handle.stat()).size === 0) return [];
      const header = await bytesAt(handle, 0, HEADER_BYTES);
      const index = await bytesAt(handle, HEADER_BYTES, Math.min(header.readUInt32BE(0), INDEX_BYTES_MAX));
      if (crc32(index) !== header.readUInt32BE(4))
        throw damaged(name, 'the checksum of its index does not match');
      let at = HEADER_BYTES + index.length;
      return indexSchema.parse(JSON.parse(index.toString())).map(([key, bytes]) => {
        at += bytes;
        return { key: Buffer.from(key, 'latin1'), location: { file, at: at - bytes, bytes } };
      });
    });
  }

  async remove(file: number): Promise<void> {
    this.#requireOwnDirectory();
    this.#sizes.delete(this.#fileOf(file));
    await this.#close(file);
    await rm(this.#fileOf(file), { force: true });
  }

  /**
   * If another directory has replaced this one, its files have the same names and must not be
   * changed.
   */
  #requireOwnDirectory(): void {
    const lost = this.#checkDatabase();
    if (lost !== undefined) throw lostFileError(lost);
  }

  #fileOf(file: number): string {
    return path.join(this.#directory, `${String(file).padStart(DIGITS, '0')}.values`);
  }
}

async function bytesAt(handle: FileHandle, at: number, count: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(count);
  return bytes.fill(0, await readFully(handle, bytes, at));
}

/** `[file number: 8][offset: 8][length: 4]` */
const REFERENCE_BYTES = 20;
const REFERENCE_RECORD_BYTES = CRC_BYTES + REFERENCE_BYTES;
/** Part of a reference's checksum, so that no other record of that length is mistaken for one. */
const REFERENCE = Buffer.from('reference');

/** The record that the database stores instead of a blob. */
export function encodeReference(key: Buffer, { file, at, bytes }: BlobLocation): Buffer {
  const reference = Buffer.allocUnsafe(REFERENCE_BYTES);
  writeSafeInteger(reference, file, 0);
  writeSafeInteger(reference, at, 8);
  reference.writeUInt32BE(bytes, 16);
  return withChecksum(Buffer.concat([REFERENCE, key]), reference);
}

/** Undefined if the record is not a reference. */
export function decodeReference(key: Buffer, record: Buffer): BlobLocation | undefined {
  if (record.length !== REFERENCE_RECORD_BYTES) return undefined;
  const what = 'a reference';
  try {
    const reference = verifyChecksum(what, Buffer.concat([REFERENCE, key]), record);
    return {
      file: readSafeInteger(what, reference, 0),
      at: readSafeInteger(what, reference, 8),
      bytes: reference.readUInt32BE(16),
    };
  } catch {
    return undefined;
  }
}
