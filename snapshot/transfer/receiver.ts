/**
 * Receives one snapshot at a time, in chunks, in order; anything else is answered with the next
 * offset. A partial transfer survives a restart: its checksums show how much of it is intact. It is
 * used only when it is complete and verified.
 */

import { crc32 } from 'node:zlib';
import type { Index, Term } from '../../raft/entry.js';
import type { SnapshotChunk, SnapshotRefusal } from '../../raft/messages.js';
import type { ChunkResult } from '../../raft/replication/snapshots.js';
import type { Codec } from '../codec.js';
import { SnapshotDecoder } from '../decoder.js';
import { snapshotErrorOf, type SnapshotError } from '../errors.js';
import { parseSnapshotId, snapshotId, type SnapshotFile, type SnapshotId } from '../snapshot-id.js';
import { readSnapshot, type ReadSnapshot, type SnapshotProgress } from '../read.js';
import type { IncomingOffer, IncomingSnapshot, SnapshotStore } from '../store.js';

/**
 * The most requests that may be queued. Further requests are answered with the expected offset, as
 * if they had been lost.
 */
export const REQUESTS_WAITING_MAX = 16;
/** The largest accepted chunk. */
export const CHUNK_BYTES_MAX = 8 * 1024 * 1024;

export interface ReceiverOptions {
  readonly store: SnapshotStore;
  readonly codec: Codec;
  /**
   * Called before the answer, when a snapshot is complete, verified and durable. `verified` is
   * absent if the store had the file already.
   */
  readonly received: (file: SnapshotFile, verified?: ReadSnapshot) => void;
  /** Called when a snapshot can't be stored, or is damaged. */
  readonly failed: (error: SnapshotError) => void;
}

/** A transfer whose received bytes are known to be intact. */
interface Transfer {
  readonly id: SnapshotId;
  readonly incoming: IncomingSnapshot;
  /**
   * The term of the leader that offered the snapshot; 0 after a restart, so that any leader may
   * replace the transfer.
   */
  readonly term: Term;
}

/**
 * The offset of the next chunk, or why the transfer is refused. `received`: the snapshot is
 * complete, verified and durable.
 */
export type ReceiverAnswer = ChunkResult | 'received';

export class SnapshotReceiver {
  readonly #options: ReceiverOptions;
  #transfer: Transfer | undefined;
  /** Requests are processed one after the other. */
  #last: Promise<unknown> = Promise.resolve();
  #pending = 0;
  /** See `repeatRefusal`. */
  #refusal: { readonly id: SnapshotId; readonly reason: SnapshotRefusal } | undefined;

  constructor(options: ReceiverOptions) {
    this.#options = options;
  }

  /** Undefined if nothing is being received. */
  progress(): SnapshotProgress | undefined {
    const incoming = this.#transfer?.incoming;
    return incoming && { bytes: incoming.bytes, totalBytes: incoming.offer.totalBytes };
  }

  /**
   * Takes a chunk, or an offer, which has no data.
   *
   * @param term the term of the sending leader
   */
  async take(chunk: SnapshotChunk, term: Term): Promise<ReceiverAnswer> {
    const refusal = this.#refusal;
    if (refusal?.id === chunk.snapshotId && chunk.data.length === 0) {
      this.#refusal = undefined;
      return refused(refusal.reason);
    }
    if (this.#pending > REQUESTS_WAITING_MAX) return this.#expectedOffset(chunk.snapshotId);
    return this.#enqueue(() =>
      chunk.data.length === 0 ? this.#takeOffer(chunk, term) : this.#takeChunk(chunk),
    );
  }

  /**
   * Refuses the queued offers of this snapshot, and the next offer that arrives. Verifying or
   * restoring a large file takes longer than the last chunk's RPC timeout, so the sender misses the
   * original refusal.
   */
  repeatRefusal(id: SnapshotId, reason: SnapshotRefusal): void {
    this.#refusal = { id, reason };
  }

  /**
   * Drops an unfinished transfer up to `through`, when the node has reached that index without it.
   */
  discard(through: Index): Promise<void> {
    return this.#enqueue(async () => {
      const unfinished = this.#options.store.incoming();
      // A transfer that has started since then may be needed.
      if (unfinished === undefined || unfinished.offer.position.index > through) return;
      this.#transfer = undefined;
      await unfinished.abandon().catch(snapshotErrorOf);
    });
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    this.#pending += 1;
    const result = this.#last.then(work).finally(() => (this.#pending -= 1));
    this.#last = result;
    return result;
  }

  #expectedOffset(id: SnapshotId): ChunkResult {
    const transfer = this.#transfer;
    return transfer?.id === id ? { offset: transfer.incoming.bytes } : refused('unknown');
  }

  async #takeOffer(
    { snapshotId: id, bytesTotal: totalBytes }: SnapshotChunk,
    term: Term,
  ): Promise<ReceiverAnswer> {
    const identity = parseSnapshotId(id);
    if (identity === undefined || !Number.isSafeInteger(totalBytes) || totalBytes <= 0)
      return refused('malformed');
    // Keep the refusal: this offer was queued, so its RPC may have timed out too.
    if (this.#refusal?.id === id) return refused(this.#refusal.reason);
    const complete = this.#options.store.list().find((file) => file.id === id);
    if (complete !== undefined) {
      this.#options.received(complete);
      return 'received';
    }
    const current = this.#transfer;
    if (current?.id === id && current.incoming.offer.totalBytes === totalBytes) {
      this.#transfer = { ...current, term: Math.max(term, current.term) };
      return this.#expectedOffset(id);
    }
    // A delayed offer of an old leader, or of an older snapshot, must not replace a current
    // transfer.
    const replaces =
      current === undefined ||
      term > current.term ||
      (term === current.term && identity.position.index > current.incoming.offer.position.index);
    if (!replaces) return refused('older');
    this.#transfer = undefined;
    try {
      this.#transfer = { id, incoming: await this.#begin({ ...identity, totalBytes }), term };
      return this.#expectedOffset(id);
    } catch (error) {
      this.#options.failed(snapshotErrorOf(error));
      return refused('failed');
    }
  }

  /**
   * Continues a transfer of the same snapshot from before a restart, or replaces the existing one.
   */
  async #begin(offer: IncomingOffer): Promise<IncomingSnapshot> {
    const { store } = this.#options;
    const unfinished = store.incoming();
    if (
      unfinished?.offer.totalBytes === offer.totalBytes &&
      snapshotId(unfinished.offer) === snapshotId(offer)
    ) {
      await unfinished.truncate(await intactBytesOf(unfinished));
      return unfinished;
    }
    await unfinished?.abandon();
    return store.beginIncoming(offer);
  }

  async #takeChunk({ snapshotId: id, offset, data, checksum }: SnapshotChunk): Promise<ReceiverAnswer> {
    const transfer = this.#transfer;
    if (transfer?.id !== id || transfer.incoming.bytes !== offset) return this.#expectedOffset(id);
    const { incoming } = transfer;
    const { totalBytes } = incoming.offer;
    if (data.length > CHUNK_BYTES_MAX || offset + data.length > totalBytes) return refused('malformed');
    // Damaged in transit: requests it again.
    if (crc32(data) !== checksum) return this.#expectedOffset(id);
    try {
      await incoming.append(Buffer.from(data.buffer, data.byteOffset, data.length));
      if (incoming.bytes < totalBytes) return this.#expectedOffset(id);
      const verified = await readSnapshot({
        source: incoming,
        codec: this.#options.codec,
        identity: incoming.offer,
      });
      const file = await incoming.finish(incoming.offer);
      this.#transfer = undefined;
      this.#options.received(file, verified);
      return 'received';
    } catch (thrown) {
      const error = snapshotErrorOf(thrown);
      // The next offer starts again.
      this.#transfer = undefined;
      this.#options.failed(error);
      await incoming.abandon().catch(snapshotErrorOf);
      const reason = error.fault === 'damaged' ? 'damaged' : 'failed';
      // A request queued after the last chunk means that the sender gave up waiting for this
      // answer.
      if (this.#pending > 1 && offset + data.length === totalBytes) this.repeatRefusal(id, reason);
      return refused(reason);
    }
  }
}

function refused(refusal: SnapshotRefusal): ChunkResult {
  return { offset: 0, refusal };
}

/**
 * The size of the intact frames at the start of the file; after a crash, garbage may follow them.
 * The snapshot's last frame is never counted, so that it is requested again and the transfer ends
 * as usual.
 */
async function intactBytesOf(incoming: IncomingSnapshot): Promise<number> {
  const decoder = new SnapshotDecoder(incoming);
  try {
    await decoder.header();
    while ((await decoder.next()).kind === 'block');
  } catch (error) {
    if (snapshotErrorOf(error).fault === 'io') throw error;
  }
  return decoder.intactBytes;
}
