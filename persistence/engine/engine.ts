/**
 * The interface of a storage engine: an ordered map of bytes in a directory. An implementation is a
 * thin adapter and the only file that imports its engine. `database.ts` builds on it what the
 * stores rely on.
 */

import { statfs } from 'node:fs/promises';

/** The names of their npm packages, in order of preference. */
export const ENGINE_NAMES = ['rocksdb-native', 'classic-level', 'rocksdb'] as const;
/** Engines can't read each other's files. */
export type EngineName = (typeof ENGINE_NAMES)[number];

/** Only Buffers: `rocksdb` silently converts any other argument to a string. */
export type Operation =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Buffer };

/** A range from `gte` (inclusive) to `lt` (exclusive). */
export interface KeyBounds {
  readonly gte: Buffer;
  readonly lt: Buffer;
}

/** The rows of every store are between these two keys, which none of them uses. */
export const ALL_ROWS: KeyBounds = { gte: Buffer.alloc(1), lt: Buffer.of(0xff) };
import type { TableFile } from './table-list.js';

export interface RowRange extends KeyBounds {
  readonly reverse: boolean;
  /** The maximum number of rows; an int32, -1 for all. */
  readonly limit: number;
  /** Bytes to read ahead per call; at least one row is read. */
  readonly readAheadBytes: number;
}

export type EngineRow = readonly [key: Buffer, value: Buffer];

/** One iteration over the rows as of its start. */
export interface RowIterator {
  /** Returns the next rows as copies; none at the end. Must not be called again before that. */
  next(): Promise<readonly EngineRow[]>;
  /** Must be called once: until then the engine keeps every old version of every row. */
  end(): Promise<void>;
}

/** The table files of a database. Both methods may run beside any other operation. */
export interface Tables {
  /** The range's size in the table files, including tombstones and outdated rows. */
  approximateBytes(range: KeyBounds): Promise<number>;
  /** Drops the tombstones and outdated rows of the range, also those in the memtable. */
  compact(range: KeyBounds): Promise<void>;
}

/** The pages of an encrypted database, which are not in the order of the keys. */
export interface Pages {
  approximateBytes(): Promise<number>;
  /** Drops the outdated rows. The disk must have room for a copy of the tables. */
  compact(): Promise<readonly Leftover[]>;
}

/** Disk space that a compaction couldn't free. */
export interface Leftover {
  /**
   * - `tables`: the disk has no room for a copy of the table files, which take `bytes`.
   * - `values`: the disk has no room to copy live values out of files that hold `bytes` of garbage.
   * - `read`: a read in progress still needs `bytes` of replaced files.
   */
  readonly cause: 'tables' | 'values' | 'read';
  readonly bytes: number;
}

/** An open database. */
export interface EngineDatabase {
  /**
   * Writes atomically; durable only after `sync`. One batch at a time, whose Buffers must not
   * change meanwhile.
   */
  batch(operations: readonly Operation[]): Promise<void>;
  /** Makes everything durable whose `batch` was done before the call. */
  sync(): Promise<void>;
  /** Reads from one consistent view, as of the call; undefined for missing keys. */
  getMany(keys: readonly Buffer[]): Promise<ReadonlyArray<Buffer | undefined>>;
  iterator(range: RowRange): RowIterator;
  /** Absent if iterations never meet a tombstone: an encrypted database has its index in memory. */
  readonly tables?: Tables;
  /** Set instead of `tables` if the database is encrypted. */
  readonly pages?: Pages;
  /** The table files that the database needs now. Absent if the engine can't list them. */
  readonly listTableFiles?: (() => Promise<readonly TableFile[]>) | undefined;
  /** Statistics by short names. Cheap: they are read from memory. */
  properties(): Readonly<Record<string, number>>;
  /** Must be called after all other operations are done. */
  close(): Promise<void>;
}

export interface EngineOptions {
  /** Must exist. Opening a database that another process has open fails with a lock error. */
  readonly directory: string;
  /** Whether to compress with Snappy, if the engine supports it. */
  readonly compression: boolean;
  /** Cache for blocks of table files. */
  readonly cacheBytes: number;
  /** The most that the memtable may take; once it is full, a table file is written. */
  readonly writeBufferBytes: number;
  /**
   * Called once if a flush or compaction fails in an engine that would otherwise continue. Other
   * engines stop writing and reject the next batch.
   */
  readonly onFailure?: (error: unknown) => void;
}

export interface Engine {
  readonly name: EngineName;
  /**
   * Whether large values may be stored in blob files beside the database. Absent for an encrypted
   * engine, since blob files are not encrypted.
   */
  readonly supportsBlobs?: true;
  /**
   * Creates the database when it is missing. Rejects with the engine's own message, `Corruption: …`
   * or `IO error: …`.
   */
  open(options: EngineOptions): Promise<EngineDatabase>;
}

/**
 * An engine can only sync as part of a write. This harmless write deletes a record that never
 * exists.
 */
export const SYNC_OPERATIONS: readonly Operation[] = [{ type: 'del', key: ALL_ROWS.gte }];

/**
 * Deletes two unused keys at both ends of the key space, so the resulting table file overlaps all
 * others. Without an overlap, LevelDB and the older RocksDB move files to the lowest level without
 * rewriting them, and their tombstones are never dropped.
 */
export const OVERLAP_OPERATIONS: readonly Operation[] = [
  ...SYNC_OPERATIONS,
  { type: 'del', key: ALL_ROWS.lt },
];

/**
 * Batches with fewer operations, such as those of large values, are passed as an array: the garbage
 * collector frees the memory of a chained batch only later.
 */
export const CHAINED_OPERATIONS_MIN = 8;

interface ChainedBatch {
  put(key: Buffer, value: Buffer): unknown;
  del(key: Buffer): unknown;
}

/**
 * Adds the operations to a chained batch, which takes a third of the CPU time of an array batch.
 */
export function addOperations<Batch extends ChainedBatch>(
  batch: Batch,
  operations: readonly Operation[],
): Batch {
  for (const operation of operations) {
    if (operation.type === 'put') batch.put(operation.key, operation.value);
    else batch.del(operation.key);
  }
  return batch;
}

/** With less free space, a sync also compacts the tables. */
export const LOW_DISK_BYTES = 256 * 1024 * 1024;

/**
 * Whether to compact because the disk is nearly full. Deleted rows keep their space until a
 * compaction, which normally only more writes trigger, and a full disk admits no writes. A
 * compaction that runs out of space stops the node, so a copy of all tables must fit. That
 * condition also limits how long the compaction takes.
 */
export async function isCompactionDue(
  directory: string,
  tableBytes: () => Promise<number>,
): Promise<boolean> {
  const freeBytes = await readFreeBytes(directory);
  return freeBytes < LOW_DISK_BYTES && (await tableBytes()) < freeBytes;
}

/** Infinity if the file system does not tell. */
export async function readFreeBytes(directory: string): Promise<number> {
  const disk = await statfs(directory).catch(() => undefined);
  return disk === undefined ? Infinity : disk.bavail * disk.bsize;
}

/** Checked before a compaction, since a compaction that runs out of space stops the node. */
export async function hasRoomToCopy(directory: string, bytes: number): Promise<boolean> {
  // Leave a margin for the writes that arrive during the copy, which grows with the copy's size.
  return (await readFreeBytes(directory)) >= bytes + Math.min(bytes, LOW_DISK_BYTES);
}
