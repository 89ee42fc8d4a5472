/**
 * A write-behind state store. A write is done once it is in memory, and reaches the underlying
 * store a moment later, in order and batched with others.
 *
 * Durability does not depend on that, since the applied position is written with the rows. Say that
 * the entries up to 10 have reached the underlying store, and 11 to 13 are in memory:
 *
 * - A get or a scan sees 13. A scan merges the unwritten rows into its result, and does not wait.
 * - A call that needs durability or a view first waits until 11 to 13 are written.
 * - After a crash, the state is at 10 or earlier, and the rest is applied again from the log.
 *
 * Rows that were read recently are cached, so that reading them needs no call to the engine. Rows
 * that were only written get a small part of the cache, since most of them are never read. Buffers
 * are not copied: nobody changes one that was written or read (`state-store.ts`).
 */

import { once } from 'node:events';
import { calculateNameBytes, ListedKeys } from './listed-keys.js';
import { scanMerged } from './merged-scan.js';
import { PendingRows } from './pending-rows.js';
import { headOf, VIEWS_MAX } from '../../state-store.js';
import { checkApplied, positionOf } from '../range.js';
import { RowCache } from './row-cache.js';
import type { Position } from '../../../raft/entry.js';
import type { Applied, RowKey, StateBatch, StateRestore, StateStore, StateView } from '../../state-store.js';
import { REAL_TIMERS, type BufferOptions, type Timers } from './buffer-options.js';

/**
 * A flush blocks the event loop for a few ms, so it is delayed until the writers have been
 * answered.
 */
const FLUSH_SOON_MS = 1;

/** Shows whether a store is in use. */
export interface RowCounter {
  /** Number of rows read or written so far, cached or not. */
  readonly rowsUsed: number;
}

export class BufferedStateStore implements StateStore, RowCounter {
  readonly recovered: Applied;
  readonly #store: StateStore;
  readonly #options: BufferOptions;
  readonly #timers: Timers;
  readonly #failed: AbortSignal;
  /**
   * A cached row always has its newest value. If the cache knows that a row is missing, the
   * underlying store doesn't have the row either.
   */
  readonly #cache;
  readonly #listedKeys: ListedKeys;

  // ---- the caller's write: one at a time
  #writing = false;
  /**
   * The write, until its rows are pending and its `done` is called. Not stored as a closure: V8
   * would keep everything it references alive until the next full garbage collection.
   */
  #currentWrite: { readonly batch: StateBatch; readonly done: () => void } | undefined;
  /** Whether the current write is waiting for earlier pending rows to be handed to the store. */
  #isBlocked = false;
  /** Applied position of the last write, done or not. */
  #appliedRequested: Position;
  /** Applied position of the last write that is done. */
  #appliedDone: Position;

  // ---- from memory to the store
  /** Rows not yet handed to the store. */
  #pending = new PendingRows(1);
  /** Rows that the store is writing. */
  #flushing: PendingRows | undefined;
  #cancelFlush: (() => void) | undefined;
  /** Whether the scheduled flush is due after `FLUSH_SOON_MS` rather than `delayMs`. */
  #isFlushSoon = false;
  /** Callbacks that wait for the flush with this number. Bounded by the calls in flight. */
  #afterFlush: { readonly number: number; readonly next: () => void }[] = [];
  /** Incremented by every change of the underlying store: values read before may be outdated. */
  #storeVersion = 0;

  // ---- restores
  #restoring = false;
  /** Set while a restore replaces the content, so that old rows aren't cached as new ones. */
  #replacing = false;
  /** Number of finished restores, to detect whether one finished meanwhile. */
  #restoresDone = 0;

  #views = 0;
  #rowsUsed = 0;
  #closing: Promise<void> | undefined;

  constructor(store: StateStore, options: BufferOptions) {
    this.recovered = store.recovered;
    this.#store = store;
    this.#options = options;
    this.#timers = options.timers ?? REAL_TIMERS;
    this.#failed = options.failed ?? new AbortController().signal;
    const nameBytes = calculateNameBytes(options.cacheBytes);
    this.#cache = new RowCache(options.cacheBytes - nameBytes);
    this.#listedKeys = new ListedKeys({
      cache: this.#cache,
      bytesMax: nameBytes,
      scanStore: this.#scanStore,
      defer: (task) => this.#runInNextTurn(task),
    });
    this.#appliedDone = positionOf(store.recovered);
    this.#appliedRequested = this.#appliedDone;
  }

  get rowsUsed(): number {
    return this.#rowsUsed;
  }

  readonly getMany: StateStore['getMany'] = (keys, done) => this.#read(keys, Infinity, done);

  readonly getHeads: StateStore['getHeads'] = (keys, bytes, done) => this.#read(keys, bytes, done);

  #read(
    keys: readonly RowKey[],
    bytesMax: number,
    done: (values: ReadonlyArray<Buffer | undefined>) => void,
  ): void {
    this.#checkOpen();
    this.#rowsUsed += keys.length;
    const values = new Array<Buffer | undefined>(keys.length);
    const missing: RowKey[] = [];
    const positions: number[] = [];
    for (let at = 0; at < keys.length; at += 1) {
      const key = keys[at] ?? '';
      let row = this.#cache.get(key, bytesMax);
      if (row === undefined) row = this.#unwrittenRow(key);
      if (row !== undefined) {
        values[at] = row ?? undefined;
        continue;
      }
      missing.push(key);
      positions.push(at);
    }
    if (missing.length === 0) {
      this.#timers.soon(() => {
        if (!this.#failed.aborted) done(values);
      });
      return;
    }
    const version = this.#storeVersion;
    this.#store.getMany(missing, (found) => {
      for (const [at, position] of positions.entries()) values[position] = headOf(found[at], bytesMax);
      // If the store has changed meanwhile, or is about to, the values may be outdated and are not
      // cached.
      if (version === this.#storeVersion && !this.#replacing) {
        for (const [at, key] of missing.entries())
          if (this.#unwrittenRow(key) === undefined && this.#options.isRarelyRead?.(key) !== true)
            this.#cache.keepMissed(key, found[at] ?? null);
      }
      done(values);
    });
  }

  readonly write: StateStore['write'] = (batch, done) => {
    this.#checkOpen();
    if (this.#writing) throw new Error('write was called before the previous call finished');
    if (this.#restoring) throw new Error('write was called during a restore');
    checkApplied(this.#appliedRequested, batch);
    this.#appliedRequested = batch.applied;
    this.#writing = true;
    // The write is invisible until it is done: reads until then report the previous applied
    // position.
    this.#currentWrite = { batch, done };
    const { pendingBytesMax, pendingRowsMax } = this.#options;
    const { applied, bytes, rows } = this.#pending;
    if (applied === undefined || (bytes < pendingBytesMax && rows.size < pendingRowsMax)) {
      this.#timers.soon(() => this.#finishWrite());
    } else {
      this.#isBlocked = true;
      this.#flush();
    }
  };

  #buffer({ applied, puts, deletes }: StateBatch): void {
    const pending = this.#pending;
    this.#rowsUsed += puts.length + deletes.length;
    for (const key of deletes) {
      this.#listedKeys.noteWrite(key, null);
      pending.delete(key, this.#isMissing);
      if (this.#options.isRarelyRead?.(key) !== true) this.#cache.update(key, null);
    }
    for (const put of puts) {
      // Destructuring an array would allocate an iterator for each row.
      const { 0: key, 1: value, 2: isNew = false } = put;
      this.#listedKeys.noteWrite(key, value);
      if (this.#options.isRarelyRead?.(key) === true) {
        pending.put(key, value, isNew);
        continue;
      }
      const isLikelyRead = this.#options.isLikelyRead(key);
      const wasMissing = isLikelyRead ? this.#cache.keep(key, value) : this.#cache.update(key, value);
      pending.put(key, value, isNew || wasMissing);
    }
    pending.applied = applied;
  }

  /**
   * The newest value that is not written yet; null for a deletion. Undefined when the underlying
   * store has the newest one.
   */
  #unwrittenRow(key: RowKey): Buffer | null | undefined {
    const row = this.#pending.rows.get(key);
    return row === undefined ? this.#flushing?.rows.get(key) : row;
  }

  /** Whether the store certainly lacks the row, once everything before `#pending` is written. */
  readonly #isMissing = (key: RowKey): boolean => {
    const row = this.#flushing?.rows.get(key);
    if (row !== undefined) return row === null;
    return this.#options.isRarelyRead?.(key) !== true && this.#cache.isMissing(key);
  };

  #finishWrite(): void {
    const write = this.#currentWrite;
    this.#currentWrite = undefined;
    if (write === undefined || this.#failed.aborted) return;
    const { batch, done } = write;
    this.#buffer(batch);
    this.#flushWhenDue();
    this.#writing = false;
    this.#appliedDone = positionOf(batch.applied);
    done();
  }

  #flushWhenDue(): void {
    const { flushBytes, flushRows, flushBlobBytes = flushBytes, delayMs } = this.#options;
    const { bytes, blobBytes, rows } = this.#pending;
    const isSoon = bytes - blobBytes >= flushBytes || blobBytes >= flushBlobBytes || rows.size >= flushRows;
    if (this.#cancelFlush !== undefined && (this.#isFlushSoon || !isSoon)) return;
    this.#cancelFlush?.();
    this.#isFlushSoon = isSoon;
    this.#cancelFlush = this.#timers.after(isSoon ? FLUSH_SOON_MS : delayMs, () => this.#flush());
  }

  #flush(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    const { applied } = this.#pending;
    if (this.#flushing !== undefined || applied === undefined) return;
    const flushing = this.#pending;
    this.#flushing = flushing;
    this.#pending = new PendingRows(flushing.number + 1);
    const { puts, deletes } = flushing.listChanges();
    // `isContinued` allows the same index as the last flush, which may have ended within this
    // entry. `write` has already checked the positions.
    this.#store.write({ applied, puts, deletes, isContinued: true }, () => this.#flushed(flushing));
    if (!this.#isBlocked) return;
    this.#isBlocked = false;
    this.#timers.soon(() => this.#finishWrite());
  }

  #flushed({ number }: PendingRows): void {
    this.#storeVersion += 1;
    this.#flushing = undefined;
    // Run the waiters before the next flush starts, so that a restore finds no write in flight.
    const waiting = this.#afterFlush;
    this.#afterFlush = waiting.filter((waiter) => waiter.number > number);
    for (const waiter of waiting) if (waiter.number <= number) waiter.next();
    if (this.#pending.applied === undefined) return;
    if (this.#afterFlush.length > 0 || this.#isBlocked) this.#flush();
    else this.#flushWhenDue();
  }

  /** Runs `next` once the store holds every write that is done by now. */
  #whenWritten(next: () => void): void {
    const last = this.#pending.applied === undefined ? this.#flushing : this.#pending;
    if (last === undefined) {
      next();
      return;
    }
    this.#afterFlush.push({ number: last.number, next });
    this.#flush();
  }

  readonly scan: StateStore['scan'] = (range, done) => {
    this.#checkOpen();
    if (this.#restoring) {
      this.#whenWritten(() => this.#store.scan(range, done));
      return;
    }
    const applied = this.#appliedDone;
    if (this.#listedKeys.accepts(range)) this.#listedKeys.scan(range, (found) => done({ applied, ...found }));
    else this.#scanStore(range, done);
  };

  #runInNextTurn(task: () => void): void {
    const run = (): void => {
      if (!this.#failed.aborted) task();
    };
    if (this.#timers.nextTurn === undefined) this.#timers.soon(run);
    else this.#timers.nextTurn(run);
  }

  readonly #scanStore: StateStore['scan'] = (range, done) => {
    const applied = this.#appliedDone;
    const unwritten = (this.#flushing?.within(range) ?? []).concat(this.#pending.within(range));
    if (unwritten.length > 0) {
      scanMerged(this.#store, range, unwritten, (found) => done({ ...found, applied }));
      return;
    }
    // No unwritten row is in the range, so the store's result is current.
    this.#store.scan(range, (found) => done({ ...found, applied }));
  };

  readonly openView: StateStore['openView'] = (done, skipped) => {
    this.#checkOpen();
    if (this.#views >= VIEWS_MAX) throw new Error(`${VIEWS_MAX} views of the state are already open`);
    this.#views += 1;
    this.#whenWritten(() => this.#store.openView((view) => done(this.#trackView(view)), skipped));
  };

  #trackView(view: StateView): StateView {
    return {
      ...view,
      close: (done) =>
        view.close(() => {
          this.#views -= 1;
          done();
        }),
    };
  }

  readonly persist: StateStore['persist'] = (done) => {
    this.#checkOpen();
    const applied = this.#appliedDone;
    const restores = this.#restoresDone;
    // If a restore finished meanwhile, its content is durable too, so report its position.
    this.#whenWritten(() =>
      this.#store.persist((found) => done(restores === this.#restoresDone ? applied : found)),
    );
  };

  readonly beginRestore: StateStore['beginRestore'] = (done) => {
    this.#checkOpen();
    if (this.#restoring || this.#writing) {
      throw new Error(`beginRestore was called during a ${this.#writing ? 'write' : 'restore'}`);
    }
    this.#restoring = true;
    this.#whenWritten(() => this.#store.beginRestore((restore) => done(this.#trackRestore(restore))));
  };

  #trackRestore(restore: StateRestore): StateRestore {
    return {
      ...restore,
      finish: (applied, done) => {
        this.#replacing = true;
        this.#cache.clear();
        this.#listedKeys.clear();
        restore.finish(applied, () => {
          // Reads in progress may return the old content.
          this.#storeVersion += 1;
          this.#replacing = false;
          this.#restoring = false;
          this.#restoresDone += 1;
          this.#appliedRequested = applied;
          this.#appliedDone = positionOf(applied);
          done();
        });
      },
      abandon: (done) =>
        restore.abandon(() => {
          this.#restoring = false;
          done();
        }),
    };
  }

  #checkOpen(): void {
    if (this.#closing !== undefined) throw new Error('the state is closed');
  }

  readonly close = (): Promise<void> => {
    this.#closing ??= this.#close();
    return this.#closing;
  };

  async #close(): Promise<void> {
    this.#finishWrite();
    const written = new Promise<void>((resolve) => this.#whenWritten(resolve));
    if (!this.#failed.aborted) await Promise.race([written, once(this.#failed, 'abort')]);
    this.#cancelFlush?.();
    await this.#store.close();
  }
}
