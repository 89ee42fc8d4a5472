/**
 * The watermark on disk: two files of one record each, `watermark.0` and `watermark.1`, overwritten
 * in turn. A torn write or a flipped bit destroys one of them; the other still has the previous
 * record. A term or vote is written to both before it counts, so no single fault can lose it.
 */

import { constants } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import type { Position } from '../../raft/entry.js';
import { checkFile, findStableInode, type FileChecks } from '../checks/file-checks.js';
import { damaged, StorageError, openError, orWriteError, type Fatal } from '../errors.js';
import { DSYNC, makeDirectory, readSmallFile, replaceFile } from '../files.js';
import { Lifecycle } from '../lifecycle.js';
import { CRC_BYTES, readSafeInteger, withChecksum, verifyChecksum, writeSafeInteger } from '../records.js';
import { INITIAL_WATERMARK, WATERMARK_LAG_MS_MAX } from '../watermark.js';
import type { Watermark, RecoveredWatermark, WatermarkStore } from '../watermark.js';

const FILES = ['watermark.0', 'watermark.1'] as const;
/** Fits every record, and is not larger than a sector, which disks write atomically. */
const FILE_BYTES = 512;
/** Offsets in a record. The vote comes last, after its length, so that padding may follow. */
const AT = Object.freeze({ sequence: 0, term: 8, lastIndex: 16, lastTerm: 24, hasVote: 32, voteBytes: 33 });
const HEADER_BYTES = 34;
/**
 * Half of the allowed lag. The other half is for the previous write, which may still be running.
 */
const ADVANCE_MS = WATERMARK_LAG_MS_MAX / 2;

export interface WatermarkFileOptions {
  /** The data directory; created when it is missing. */
  readonly directory: string;
  /** The incarnation of the node. The watermark of another one is ignored. */
  readonly owner: string;
  readonly fatal: Fatal;
  readonly checks?: FileChecks;
}

/** The record in one of the two files. */
interface Slot {
  readonly mark: Watermark;
  readonly sequence: number;
}

/** @throws StorageError `unusable` when the files are inaccessible, `write` when the disk fails. */
export async function openWatermarkFile(
  options: WatermarkFileOptions,
): Promise<{ watermark: WatermarkStore; recovered: RecoveredWatermark }> {
  const { directory, owner } = options;
  try {
    await makeDirectory(directory);
    const paths = FILES.map((name) => path.join(directory, name));
    const found = await Promise.all(paths.map((file) => readSlot(file, owner)));
    const recovered = recoveredOf(paths, found);
    const newest = newestOf(found) ?? { mark: INITIAL_WATERMARK, sequence: 0 };
    for (const [i, file] of paths.entries()) {
      // Repair a missing or damaged file now, so that the next fault again leaves one good copy.
      // The repair is atomic, so a damaged file always means damage rather than an interrupted
      // repair.
      if (typeof found[i] === 'string' && recovered.kind !== 'lost')
        await replaceFile(file, encodeSlot(keyOf(owner), newest));
    }
    const files = await Promise.all(paths.map((file) => openSlot(file, options.checks)));
    return { watermark: new WatermarkFile(options, files, newest), recovered };
  } catch (error) {
    throw openError(`the watermark in ${directory}`, error);
  }
}

async function openSlot(file: string, checks: FileChecks | undefined): Promise<FileHandle> {
  const handle = await open(file, constants.O_RDWR | constants.O_CREAT | DSYNC, 0o644);
  const [inode, { size }] = await Promise.all([findStableInode(file, handle), handle.stat()]);
  checks?.add('watermark', () => checkFile(file, size, inode));
  return handle;
}

/** Changes nothing. Undefined if neither file has a record of this owner. */
export async function readWatermark(directory: string, owner: string): Promise<Watermark | undefined> {
  return newestOf(await Promise.all(FILES.map((name) => readSlot(path.join(directory, name), owner))))?.mark;
}

/** Replaces both files, which must not be open. */
export async function writeWatermark(directory: string, owner: string, mark: Watermark): Promise<void> {
  for (const name of FILES)
    await replaceFile(path.join(directory, name), encodeSlot(keyOf(owner), { mark, sequence: 0 }));
}

/** The record, or why there is none. */
async function readSlot(file: string, owner: string): Promise<Slot | 'missing' | 'damaged'> {
  const bytes = await readSmallFile(file);
  if (bytes === undefined) return 'missing';
  try {
    return decodeSlot(keyOf(owner), bytes);
  } catch (error) {
    if (error instanceof StorageError) return 'damaged';
    throw error;
  }
}

function newestOf(slots: ReadonlyArray<Slot | string>): Slot | undefined {
  let newest: Slot | undefined;
  for (const slot of slots) {
    if (typeof slot !== 'string' && slot.sequence >= (newest?.sequence ?? 0)) newest = slot;
  }
  return newest;
}

function recoveredOf(paths: readonly string[], slots: readonly (Slot | string)[]): RecoveredWatermark {
  const newest = newestOf(slots);
  if (newest !== undefined) return { kind: 'found', mark: newest.mark };
  if (slots.every((slot) => slot === 'missing')) return { kind: 'none' };
  return { kind: 'lost', why: `${paths.join(' and ')} are damaged or missing` };
}

function keyOf(owner: string): Buffer {
  return Buffer.from(`watermark of ${owner}`, 'utf8');
}

/** The content of a file. @throws RangeError for a vote of more than 255 bytes */
function encodeSlot(key: Uint8Array, { mark, sequence }: Slot): Buffer {
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  const vote = Buffer.from(mark.vote ?? '', 'utf8');
  writeSafeInteger(header, sequence, AT.sequence);
  writeSafeInteger(header, mark.term, AT.term);
  writeSafeInteger(header, mark.last.index, AT.lastIndex);
  writeSafeInteger(header, mark.last.term, AT.lastTerm);
  header.writeUInt8(mark.vote === undefined ? 0 : 1, AT.hasVote);
  header.writeUInt8(vote.length, AT.voteBytes);
  return Buffer.concat([withChecksum(key, header, vote)], FILE_BYTES);
}

/** @throws StorageError `damaged` */
function decodeSlot(key: Uint8Array, bytes: Buffer): Slot {
  const what = 'the watermark';
  if (bytes.length < CRC_BYTES + HEADER_BYTES) throw damaged(what, 'it is too short');
  const end = CRC_BYTES + HEADER_BYTES + bytes.readUInt8(CRC_BYTES + AT.voteBytes);
  const body = verifyChecksum(what, key, bytes.subarray(0, end));
  const read = (offset: number): number => readSafeInteger(what, body, offset);
  const vote = body.readUInt8(AT.hasVote) === 1 ? body.toString('utf8', HEADER_BYTES) : undefined;
  const last = { index: read(AT.lastIndex), term: read(AT.lastTerm) };
  return { mark: { term: read(AT.term), vote, last }, sequence: read(AT.sequence) };
}

class WatermarkFile implements WatermarkStore {
  readonly #lifecycle: Lifecycle;
  readonly #key: Buffer;
  readonly #files: readonly FileHandle[];
  /** The watermark to be written; `#sequence` is that of the last write that was started. */
  #mark: Watermark;
  #sequence: number;
  #timer: NodeJS.Timeout | undefined;
  /** The last write; each waits for the one before. */
  #writing: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;

  constructor(options: WatermarkFileOptions, files: readonly FileHandle[], { mark, sequence }: Slot) {
    this.#lifecycle = new Lifecycle(`the watermark in ${options.directory}`, options.fatal);
    this.#key = keyOf(options.owner);
    this.#files = files;
    this.#mark = mark;
    this.#sequence = sequence;
  }

  persist(mark: Watermark, done: () => void): void {
    this.#lifecycle.run(() => {
      this.#mark = mark;
      void this.#write();
      return this.#write();
    }, done);
  }

  advance(last: Position): void {
    this.#lifecycle.checkOpen();
    this.#mark = { ...this.#mark, last };
    this.#timer ??= setTimeout(() => this.#writeInBackground(), ADVANCE_MS).unref();
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    if (this.#timer !== undefined) this.#writeInBackground();
    await this.#lifecycle.close();
    await Promise.all(this.#files.map((file) => file.close()));
  }

  #writeInBackground(): void {
    this.#lifecycle.runInBackground(() => this.#write());
  }

  /** Overwrites the older of the two files with the newest watermark. */
  #write(): Promise<void> {
    this.#writing = this.#writing.then(() => orWriteError('writing', this.#writeNext()));
    return this.#writing;
  }

  async #writeNext(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#sequence += 1;
    const record = encodeSlot(this.#key, { mark: this.#mark, sequence: this.#sequence });
    const file = this.#files[this.#sequence % FILES.length];
    await file?.write(record, 0, record.length, 0);
    if (DSYNC === 0) await file?.datasync();
  }
}
