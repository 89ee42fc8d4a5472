/** Limits and timers of the buffered state store. */

import type { RowKey } from '../../state-store.js';

export interface BufferOptions {
  /**
   * Once this many bytes or rows are pending, a new write waits until they are handed to the store.
   * These limits bound that handover, which runs in a single turn of the event loop.
   */
  readonly pendingBytesMax: number;
  readonly pendingRowsMax: number;
  /** Longest time before rows are handed to the store. */
  readonly delayMs: number;
  /**
   * At this many pending bytes, or that many rows, they are written without waiting for `delayMs`,
   * as soon as the store's current write is done.
   */
  readonly flushBytes: number;
  readonly flushRows: number;
  /**
   * The same threshold for blobs, which are counted separately: each write of blobs creates a file,
   * which costs two commits of the file system's journal. Default: `flushBytes`.
   */
  readonly flushBlobBytes?: number;
  /** Size of the row cache, together with the names of listed keys. */
  readonly cacheBytes: number;
  /**
   * Whether a written row is likely to be read: it is then cached even if it was never read before.
   */
  readonly isLikelyRead: (key: RowKey) => boolean;
  /** Whether a row is never cached, since it would only displace others. */
  readonly isRarelyRead?: (key: RowKey) => boolean;
  /** Aborted when the underlying store has failed; it calls nothing back from then on. */
  readonly failed?: AbortSignal;
  /** Default: those of Node.js. */
  readonly timers?: Timers;
}

export interface Timers {
  /** Runs a task after the current one. */
  soon(task: () => void): void;
  /** Runs a task after pending I/O. Default: `soon`. */
  nextTurn?(task: () => void): void;
  /** Returns a function that cancels it. */
  after(delayMs: number, task: () => void): () => void;
}

/** The timers of Node.js. */
export const REAL_TIMERS: Timers = {
  soon: (task) => process.nextTick(task),
  nextTurn: (task) => void setImmediate(task),
  after(delayMs, task) {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
};
