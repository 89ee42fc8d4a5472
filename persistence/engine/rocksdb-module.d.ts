/**
 * The part of `rocksdb` 5.2.1 that is used; it ships no types. It is an abstract-leveldown 7.2 and
 * silently converts arguments to strings, so only Buffers are allowed here.
 */
declare module 'rocksdb' {
  function rocksdb(location: string): rocksdb.RocksDB;

  namespace rocksdb {
    type Done<T = void> = (error?: Error | null, result?: T) => void;

    interface OpenOptions {
      createIfMissing: boolean;
      /** Whether to compress with Snappy. */
      compression: boolean;
      /** Block cache and memtable, in bytes. */
      cacheSize: number;
      writeBufferSize: number;
    }

    type Operation =
      | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
      | { readonly type: 'del'; readonly key: Buffer };

    interface RowIterator {
      /** Passes key and value as copies, or neither at the end. */
      next(callback: (error?: Error | null, key?: Buffer, value?: Buffer) => void): void;
      end(callback: Done): void;
    }

    /** Each call copies its Buffers. */
    interface ChainedBatch {
      put(key: Buffer, value: Buffer): this;
      del(key: Buffer): this;
      write(options: { sync: boolean }, callback: Done): void;
    }

    interface RocksDB {
      open(options: OpenOptions, callback: Done): void;
      close(callback: Done): void;
      /** Atomic. The Buffers are copied before it returns. */
      batch(operations: readonly Operation[], options: { sync: boolean }, callback: Done): void;
      batch(): ChainedBatch;
      /** Reads from one snapshot, taken at the call. */
      getMany(keys: readonly Buffer[], callback: Done<readonly (Buffer | undefined)[]>): void;
      /** Iterates over the database as of this call. Reads ahead `highWaterMark` bytes. */
      iterator(options: {
        gte: Buffer;
        lt: Buffer;
        reverse: boolean;
        limit: number;
        highWaterMark: number;
      }): RowIterator;
      approximateSize(start: Buffer, end: Buffer, callback: Done<number>): void;
      /** Reports no errors. */
      compactRange(start: Buffer, end: Buffer, callback: Done): void;
      /** Empty for an unknown name. */
      getProperty(name: string): string;
    }
  }

  export = rocksdb;
}
