/**
 * Sends a pinned snapshot to one node: an offer, then chunks from the requested offset, several at
 * a time. Messages may be lost, duplicated and delayed; unanswered ones are sent again.
 */

import { crc32 } from 'node:zlib';
import type { InstallSnapshotResponse, SnapshotChunk, SnapshotRefusal } from '../../raft/messages.js';
import { SnapshotError, snapshotErrorOf } from '../errors.js';
import type { SnapshotFile } from '../snapshot-id.js';
import type { SnapshotProgress } from '../read.js';
import type { SnapshotStore } from '../store.js';
import { REQUESTS_WAITING_MAX } from './receiver.js';

/** Limits the bytes in flight to well below what a connection can queue. */
const WINDOW_BYTES_MAX = 32 * 1024 * 1024;

/** The most chunks in flight: no more than a receiver of any release will queue. */
export function calculateWindow(chunkBytes: number): number {
  return Math.min(REQUESTS_WAITING_MAX, Math.floor(WINDOW_BYTES_MAX / chunkBytes));
}

/** A token bucket: limits bytes per second on average, with bursts of up to `burstBytes`. */
export class Throttle {
  readonly #bytesPerSecond: number;
  readonly #burstBytes: number;
  #tokens = 0;
  #filledMs = -Infinity;

  constructor(bytesPerSecond: number, burstBytes: number) {
    this.#bytesPerSecond = bytesPerSecond;
    this.#burstBytes = burstBytes;
  }

  /**
   * If the bucket has any tokens, takes `bytes` of them and returns true. A chunk that is larger
   * than the bucket is allowed, and paid for afterwards.
   */
  take(bytes: number, nowMs: number): boolean {
    const filled = ((nowMs - this.#filledMs) * this.#bytesPerSecond) / 1000;
    this.#tokens = Math.min(this.#burstBytes, this.#tokens + filled);
    this.#filledMs = nowMs;
    if (this.#tokens <= 0) return false;
    this.#tokens -= bytes;
    return true;
  }
}

export interface SenderOptions {
  readonly file: SnapshotFile;
  readonly store: Pick<SnapshotStore, 'read'>;
  /** Sends a message; `answered` receives the answer. */
  readonly send: (chunk: SnapshotChunk) => void;
  /** May be shared by all transfers. */
  readonly throttle: Throttle;
  /** `snapshots.chunkBytes`. */
  readonly chunkBytes: number;
  /** The maximum number of unanswered chunks. */
  readonly windowChunks: number;
  /** Messages are sent again after this time without an answer. */
  readonly resendMs: number;
  /** The transfer is cancelled after this time without progress. */
  readonly giveUpMs: number;
  /** Monotonic. */
  readonly nowMs: () => number;
  readonly done: (result: SendResult) => void;
}

/**
 * - `stalled`: no progress for `giveUpMs`.
 * - `refused`: the receiver can't accept it, or does not need it.
 * - `unreadable`: the file can't be read.
 */
export type SendResult =
  | { readonly type: 'received' }
  | { readonly type: 'stalled' }
  | { readonly type: 'refused'; readonly reason: SnapshotRefusal }
  | { readonly type: 'unreadable'; readonly error: SnapshotError }
  | { readonly type: 'cancelled' };

/** The part of the answer that is about the file. */
export type SenderAnswer = Pick<InstallSnapshotResponse, 'snapshotId' | 'offset' | 'refusal' | 'index'>;

/**
 * The window starts at this many chunks, and grows by one per acknowledged chunk. A timeout resets
 * it, because the whole window is then resent, and a slow link would never catch up with a large
 * one.
 */
const FIRST_WINDOW_CHUNKS = 4;

export class SnapshotSender {
  readonly #options: SenderOptions;
  #windowChunks = FIRST_WINDOW_CHUNKS;
  /** The offset that the receiver needs next; undefined before its first answer. */
  #nextOffset: number | undefined;
  /** The offset up to which chunks were sent. Invariant: not below `#nextOffset`. */
  #sent = 0;
  /** The maximum of `#nextOffset`, so that repeated chunks do not count as progress. */
  #furthest = 0;
  #reading = false;
  #isDone = false;
  /** When something was last sent or answered. */
  #activeMs: number;
  #progressMs: number;

  constructor(options: SenderOptions) {
    this.#options = options;
    this.#activeMs = options.nowMs();
    this.#progressMs = this.#activeMs;
    this.#offer();
  }

  /** To be called every few milliseconds; everything is sent by this function and `answered`. */
  tick(): void {
    if (this.#isDone) return;
    const nowMs = this.#options.nowMs();
    if (nowMs - this.#progressMs >= this.#options.giveUpMs) {
      this.#end({ type: 'stalled' });
      return;
    }
    // The offer, a full window of chunks, or the answers were lost.
    const silent = nowMs - this.#activeMs >= this.#options.resendMs;
    if (silent && !this.#reading) {
      this.#nextOffset = undefined;
      this.#windowChunks = FIRST_WINDOW_CHUNKS;
      this.#offer();
    }
    void this.#fill();
  }

  answered({ snapshotId, offset, refusal, index }: SenderAnswer): void {
    const { file } = this.#options;
    if (this.#isDone || snapshotId !== file.id) return;
    // The transfer is complete only when the follower has installed the snapshot.
    if (index > 0) {
      this.#nextOffset = file.bytes;
      this.#end({ type: 'received' });
    } else if (refusal === undefined) this.#acknowledge(offset);
    // The receiver has restarted, or dropped a damaged file. Other refusals end this transfer.
    else if (refusal === 'unknown') this.#nextOffset = undefined;
    else this.#end({ type: 'refused', reason: refusal });
  }

  cancel(): void {
    this.#end({ type: 'cancelled' });
  }

  /** How much the receiver has. */
  progress(): SnapshotProgress {
    return { bytes: this.#nextOffset ?? this.#furthest, totalBytes: this.#options.file.bytes };
  }

  #acknowledge(offset: number): void {
    if (!Number.isSafeInteger(offset) || offset < 0 || offset > this.#options.file.bytes) return;
    // The receiver has the whole file and is verifying and installing it, which may take long.
    // Count that as progress, so the transfer stays open and the log after the snapshot is kept.
    if (offset === this.#options.file.bytes) this.#progressMs = this.#options.nowMs();
    const before = this.#nextOffset;
    if (before !== undefined && offset > before) this.#windowChunks += 1;
    if (before === undefined || offset > before) {
      this.#nextOffset = offset;
      this.#activeMs = this.#options.nowMs();
      if (before === undefined || offset > this.#sent) this.#sent = offset;
    }
    if (offset > this.#furthest) {
      this.#furthest = offset;
      this.#progressMs = this.#options.nowMs();
    }
    // An answer with a lower offset is ignored here. Either it is late, or the receiver has lost
    // data, which the next offer will reveal.
    void this.#fill();
  }

  /** Asks from which offset to send the file. */
  #offer(): void {
    this.#sendData(0, Buffer.alloc(0));
  }

  #sendData(offset: number, data: Buffer): void {
    if (this.#isDone) return;
    const { file, send } = this.#options;
    this.#activeMs = this.#options.nowMs();
    send({ snapshotId: file.id, bytesTotal: file.bytes, offset, data, checksum: crc32(data) });
  }

  /** Reads and sends chunks as long as the window and the throttle allow it. */
  async #fill(): Promise<void> {
    const { file, store, chunkBytes, windowChunks, throttle } = this.#options;
    while (!this.#isDone && !this.#reading && this.#nextOffset !== undefined) {
      const offset = this.#sent;
      const bytes = Math.min(chunkBytes, file.bytes - offset);
      const windowBytes = Math.min(this.#windowChunks, windowChunks) * chunkBytes;
      if (bytes <= 0 || offset + bytes > this.#nextOffset + windowBytes) return;
      if (!throttle.take(bytes, this.#options.nowMs())) {
        // The throttle is the reason for waiting, not the receiver.
        this.#activeMs = this.#options.nowMs();
        return;
      }
      this.#reading = true;
      const data = await store.read(file.id, offset, bytes).catch(snapshotErrorOf);
      this.#reading = false;
      if (data instanceof SnapshotError) this.#end({ type: 'unreadable', error: data });
      else if (data.length < bytes) {
        const error = new SnapshotError('damaged', `snapshot ${file.id} is truncated`);
        this.#end({ type: 'unreadable', error });
      }
      // Send the chunk, unless the receiver asked for another offset during the read.
      else if (offset === this.#sent) {
        this.#sent += data.length;
        this.#sendData(offset, data);
      }
    }
  }

  #end(result: SendResult): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#options.done(result);
  }
}
