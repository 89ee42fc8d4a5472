/** The part of `rocksdb-native` 3.18 that is used; it ships no types. */
declare module 'rocksdb-native' {
  class RocksDB {
    constructor(directory: string, options: RocksDB.Options);
    /** Opens the database. */
    ready(): Promise<void>;
    /** On a snapshot, releases the snapshot once its reads are done. */
    close(): Promise<void>;
    /** A view of the database as of the call. */
    snapshot(): RocksDB;
    /** The same database with another encoding; it is closed along with this one. */
    session(options: { keyEncoding: null }): RocksDB;
    read(options: RocksDB.BatchOptions): RocksDB.ReadBatch;
    write(options: RocksDB.BatchOptions): RocksDB.WriteBatch;
    iterator(options: RocksDB.IteratorOptions): RocksDB.Iterator;
    /** Writes the memtables to table files, and syncs those. */
    flush(): Promise<void>;
    /** Merges all table files. */
    compact(): Promise<void>;
    /**
     * These two methods take bounds in the constructor's `keyEncoding`, even when called on a
     * session.
     */
    compactRange(start: string, end: string, options: { bottommostLevelCompaction: number }): Promise<void>;
    approximateSize(start: string, end: string): Promise<number | bigint>;
    getProperty(name: string): Promise<string | null | undefined>;
  }

  namespace RocksDB {
    interface Options {
      writeBufferSize: number;
      maxBackgroundJobs: number;
      maxOpenFiles: number;
      tableBlockSize: number;
      tableCacheIndexAndFilterBlocks: boolean;
      /** Enables a block cache of 32 MiB. */
      blockCache: boolean;
      keyEncoding: KeyEncoding;
    }

    /** As in `compact-encoding`: the first step adds up the size, the second fills the buffer. */
    interface KeyEncoding {
      preencode(state: { end: number }, key: string): void;
      encode(state: { buffer: Buffer }, key: string): void;
    }

    interface BatchOptions {
      /** The number of operations to allocate memory for. */
      capacity: number;
      /** Whether the batch is released once it is done. */
      autoDestroy: boolean;
    }

    interface ReadBatch {
      /** Settles after a flush; null for a missing key. */
      get(key: Buffer): Promise<Buffer | null>;
      tryFlush(): void;
    }

    /** The Buffers are not copied, so they must not change before `flush` is done. */
    interface WriteBatch {
      tryPut(key: Buffer, value: Buffer): void;
      tryDelete(key: Buffer): void;
      /** Writes atomically, without a sync. The error of RocksDB is the `cause` of a rejection. */
      flush(): Promise<void>;
    }

    /** A readable stream of streamx. It closes by itself after `end` or `error`. */
    interface Iterator {
      on(event: 'data', listener: (row: { key: Buffer; value: Buffer }) => void): this;
      on(event: 'error', listener: (error: Error) => void): this;
      on(event: 'end', listener: () => void): this;
    }

    /** An empty bound is no bound. */
    interface IteratorOptions {
      gte: Buffer;
      lt: Buffer;
      reverse: boolean;
      limit: number;
      /** Rows per call of the thread pool. */
      capacity: number;
    }
  }

  export = RocksDB;
}
