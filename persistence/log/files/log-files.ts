/**
 * The durable log in segment files. A batch is one write and done when that is on disk; after a
 * crash it is there as a whole or not at all (§5.3, §5.4). `docs/internals/storage.md` explains the
 * design.
 */

import { statfs } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import type { Index, Snapshot } from '../../../raft/entry.js';
import type { LogChecks } from '../../checks/log-checks.js';
import { StorageError, openError, storageError, orWriteError, writeError, type Fatal } from '../../errors.js';
import { Lifecycle } from '../../lifecycle.js';
import { LogLedger } from '../log-ledger.js';
import { checkRead, type LogShape } from '../log-shape.js';
import type { LogStore, RecoveredLog } from '../../log-store.js';
import type { Aead } from '../../encryption/aead.js';
import { batchEncoder, type EncodedWrite } from './batch.js';
import { openLogDirectory, type LogDirectory, type LogFile } from './log-directory.js';
import type { ExtentRange, Extents } from './extents.js';
import { readEntries } from './entry-reader.js';
import { recover, replay, type Replayed } from './replay.js';
import { segmentName, type LogContext, type Segment } from './segments.js';
import { encodeSegmentHeader, type SegmentHeader } from './segment-header.js';
import { SegmentWriter, type WritePosition } from './segment-writer.js';

/** Compaction frees disk space in units of this size. */
const SEGMENT_BYTES = 8 * 1024 * 1024;
/** A small disk gets smaller files, since compaction can never delete the newest file. */
const SEGMENTS_PER_DISK_MIN = 128;
const SEGMENT_BYTES_MIN = 1024 * 1024;
/**
 * Sets the record size, so that a file has at least this many records unless entries are larger.
 */
const RECORDS_PER_SEGMENT = 64;

export interface LogFilesOptions {
  /** Identifies the node. The log of another one is rejected. */
  readonly owner: string;
  /** The size limit of `recovered.tail`, as `entryBytes` counts it. */
  readonly tailBytesMax: number;
  readonly fatal: Fatal;
  /** Encrypts the entries. Absent: they are not encrypted. */
  readonly aead?: Aead | undefined;
  /** A new file is started at this size. Default: 8 MiB, or less on a disk below 1 GiB. */
  readonly segmentBytes?: number;
  readonly checks?: LogChecks;
}

/** Disk space of a log, including files that are not deleted yet. */
export interface LogSize {
  readonly files: number;
  readonly bytes: number;
}

export interface OpenedLog {
  readonly store: LogStore;
  readonly recovered: RecoveredLog;
  readonly size: () => LogSize;
}

/**
 * Opens the log in `directory`, which is created when it is missing, and verifies every record. No
 * other process may have it open.
 * @throws StorageError `damaged` names the file and offset, or the first missing entry; `unusable`
 * for an inaccessible directory; `write` when the disk fails. `fatal` is not called for these.
 */
export async function openLogFiles(directory: string, options: LogFilesOptions): Promise<OpenedLog> {
  const opened = openLogDirectory(directory, options.checks).catch((error: unknown) => {
    throw openError(directory, error);
  });
  const files = await opened;
  return openLogIn(files, { segmentBytes: await segmentBytesOn(directory), ...options });
}

async function segmentBytesOn(directory: string): Promise<number> {
  const disk = await statfs(directory).catch(() => undefined);
  if (disk === undefined || disk.blocks === 0) return SEGMENT_BYTES;
  const bytes = 2 ** Math.floor(Math.log2((disk.blocks * disk.bsize) / SEGMENTS_PER_DISK_MIN));
  return Math.max(SEGMENT_BYTES_MIN, Math.min(SEGMENT_BYTES, bytes));
}

/** Like `openLogFiles`, for any `LogDirectory`. */
export async function openLogIn(directory: LogDirectory, options: LogFilesOptions): Promise<OpenedLog> {
  try {
    return await open(directory, options);
  } catch (error) {
    const convert = error instanceof StorageError ? storageError : openError;
    throw convert(directory.path, error);
  }
}

async function open(directory: LogDirectory, options: LogFilesOptions): Promise<OpenedLog> {
  const { owner, aead, segmentBytes = SEGMENT_BYTES } = options;
  const files = { directory, owner: crc32(owner), aead, segmentBytes };
  const replayed = await replay(files);
  const recovered = await recover(files, replayed, options.tailBytesMax);
  const file = await reopen(directory, replayed);
  const { segments } = replayed;
  // Copy the fields without the tail, so that the log does not keep the tail in memory.
  const { base, lastIndex, termRuns, hardState } = recovered;
  const shape = { base, lastIndex, termRuns, hardState };
  const size = (): LogSize => ({
    files: segments.length,
    bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
  });
  return { store: new FilesLogStore(files, replayed, shape, file, options.fatal), recovered, size };
}

/**
 * Opens the newest file for writing. The last write before a kill or a disk failure may only be in
 * the page cache, and after a failed sync the kernel regards it as synced. It is therefore written
 * again before anything that depends on it is reported.
 */
async function reopen(
  directory: LogDirectory,
  { segments, lastWriteAt, end }: Replayed,
): Promise<LogFile | undefined> {
  const newest = segments.at(-1);
  if (newest === undefined) return undefined;
  const name = segmentName(newest.number);
  const last = Buffer.allocUnsafeSlow(end - lastWriteAt);
  await directory.read(name, lastWriteAt, last);
  const file = await directory.open(name);
  await file.write(last, 0, lastWriteAt);
  await directory.sync();
  return file;
}

class FilesLogStore implements LogStore {
  readonly #files: LogContext;
  readonly #lifecycle: Lifecycle;
  readonly #ledger: LogLedger;
  readonly #segments: Segment[];
  readonly #extents: Extents;
  readonly #writer: SegmentWriter;
  readonly #encode: ReturnType<typeof batchEncoder>;
  /** The last write; each waits for the one before. */
  #writing: Promise<void> = Promise.resolve();
  /** Extents being read: their files must not be deleted. */
  readonly #reading = new Set<ExtentRange>();
  #isRemoving = false;
  #base: Snapshot | undefined;
  #closing: Promise<void> | undefined;

  constructor(
    files: LogContext,
    replayed: Replayed,
    recovered: LogShape,
    file: LogFile | undefined,
    fatal: Fatal,
  ) {
    this.#files = files;
    this.#lifecycle = new Lifecycle(files.directory.path, fatal);
    this.#ledger = new LogLedger(recovered);
    this.#segments = replayed.segments;
    this.#extents = replayed.extents;
    this.#base = replayed.header.base;
    this.#encode = batchEncoder(files.segmentBytes / RECORDS_PER_SEGMENT, files.aead);
    this.#writer = new SegmentWriter(files, replayed, file, () => this.#header({}));
    this.#removeUnused();
  }

  readonly append: LogStore['append'] = (batch, done) => {
    const complete = this.#ledger.append(batch);
    const encoded = this.#encode(batch);
    const written = ({ segment, at }: WritePosition): void => {
      for (const { start, end, first, last } of encoded.records)
        if (first <= last) this.#extents.put({ segment, at: at + start, end: at + end, first, last });
      complete();
    };
    this.#write(() => encoded, written, done);
  };

  readonly compact: LogStore['compact'] = (base, done) => {
    const complete = this.#ledger.compact(base);
    const written = (): void => {
      complete();
      this.#setBase(base, Infinity);
    };
    this.#write(() => this.#header({ base }), written, done);
  };

  readonly reset: LogStore['reset'] = (base, given, done) => {
    const { hardState, complete } = this.#ledger.reset(base, given);
    const written = (): void => {
      complete();
      this.#setBase(base, base.index);
    };
    this.#write(() => this.#header({ base, last: base.index, hardState }), written, done);
  };

  readonly read: LogStore['read'] = (from, to, bytesMax, done) => {
    checkRead(this.#ledger.shape, from, to);
    this.#lifecycle.run(async () => {
      const extents = this.#extents.holding(from, to);
      this.#reading.add(extents);
      try {
        return await readEntries(this.#files, extents, { from, to, bytesMax });
      } finally {
        this.#reading.delete(extents);
        this.#removeUnused();
      }
    }, done);
  };

  readonly close = (): Promise<void> => {
    this.#closing ??= this.#lifecycle.close().then(() => this.#writer.close());
    return this.#closing;
  };

  /** @param encode called once the earlier writes are done */
  #write(encode: () => EncodedWrite, complete: (written: WritePosition) => void, done: () => void): void {
    this.#lifecycle.run(() => {
      this.#writing = this.#writing.then(() =>
        this.#writer.write(encode()).then(complete, (error: unknown) => {
          throw writeError('writing', error);
        }),
      );
      return this.#writing;
    }, done);
  }

  /** The log's header as of now, with the given changes. */
  #header(change: Partial<SegmentHeader>): EncodedWrite {
    const { lastIndex: last, hardState } = this.#ledger.shape;
    return encodeSegmentHeader({ base: this.#base, last, hardState, ...change });
  }

  #setBase(base: Snapshot, last: Index): void {
    this.#base = base;
    this.#extents.keep(base.index, last);
    this.#removeUnused();
  }

  /**
   * Deletes the oldest files that are no longer needed. Any left at shutdown go after the next
   * start.
   */
  #removeUnused(): void {
    if (this.#isRemoving) return;
    this.#isRemoving = true;
    this.#lifecycle.runInBackground(async () => {
      for (let [oldest] = this.#segments; oldest !== undefined; [oldest] = this.#segments) {
        if (oldest.number >= this.#neededFrom() || this.#lifecycle.isClosed) break;
        await orWriteError('deleting a file', this.#files.directory.remove(segmentName(oldest.number)));
        this.#segments.shift();
      }
      this.#isRemoving = false;
    });
  }

  #neededFrom(): number {
    const ranges = [{ all: this.#extents.all, start: 0 }, ...this.#reading];
    const needed = ranges.map(({ all, start }) => all[start]?.segment ?? Infinity);
    return Math.min(this.#writer.newest, ...needed);
  }
}
