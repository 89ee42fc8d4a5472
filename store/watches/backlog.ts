/**
 * The events queued for watches that haven't read them yet. One size limit covers all of a node's
 * watches. Beyond it, the watches with the oldest events lose their queues and read the history
 * instead.
 */

import { decodeHeader } from '../../state-machine/kv/layout/records.js';
import { unshare } from '../../raft/unshare.js';
import type { ChangeEvent } from '../changes.js';

/** Estimates of the memory for the objects of an event, and for queueing a chunk for one watch. */
const EVENT_BYTES = 256;
const READER_BYTES = 16;

/**
 * An event's bytes are slices that pin larger buffers. They are copied only if the event is still
 * unread after this many batches, so watches that keep up cause no copying.
 */
const SHARED_BATCHES_MAX = 16;

/** The events of one applied batch for a group of watches, which share it. */
export interface Chunk {
  /** The number of its batch. */
  readonly batch: number;
  events: readonly ChangeEvent[];
  readonly readers: readonly ChunkReader[];
  readonly bytes: number;
  /** How many of the readers still have it in their queue. */
  unread: number;
}

export interface ChunkReader {
  enqueue(chunk: Chunk): void;
  /** Releases the whole queue, if it starts with this chunk. */
  evict(chunk: Chunk): void;
}

export class Backlog {
  readonly #bytesMax: number;
  /** The oldest first. */
  readonly #chunks = new Set<Chunk>();
  /** The chunks whose events haven't been copied yet, oldest first. */
  readonly #recent = new Set<Chunk>();
  #batch = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(events: readonly ChangeEvent[], readers: readonly ChunkReader[]): void {
    const bytes = events.reduce((sum, event) => sum + eventBytes(event), readers.length * READER_BYTES);
    const chunk = { batch: this.#batch, events, readers, bytes, unread: readers.length };
    this.#chunks.add(chunk);
    this.#recent.add(chunk);
    this.#bytes += bytes;
    for (const reader of readers) reader.enqueue(chunk);
  }

  /** Each reader calls this once for each chunk. */
  release(chunk: Chunk): void {
    chunk.unread -= 1;
    if (chunk.unread > 0) return;
    this.#chunks.delete(chunk);
    this.#recent.delete(chunk);
    this.#bytes -= chunk.bytes;
  }

  /** Restores the bound, after the chunks of a batch were added. */
  endBatch(): void {
    this.#trim();
    this.#unshareUpTo(this.#batch - SHARED_BATCHES_MAX);
    this.#batch += 1;
  }

  #unshareUpTo(batch: number): void {
    // The chunks of a batch share their events.
    const copies = new Map<ChangeEvent, ChangeEvent>();
    for (const chunk of this.#recent) {
      if (chunk.batch > batch) return;
      this.#recent.delete(chunk);
      chunk.events = chunk.events.map((event) => {
        const copy = copies.get(event) ?? unshareEvent(event);
        copies.set(event, copy);
        return copy;
      });
    }
  }

  #trim(): void {
    if (this.#bytes <= this.#bytesMax) return;
    for (const chunk of this.#chunks) {
      for (const reader of chunk.readers) reader.evict(chunk);
      if (this.#bytes <= this.#bytesMax) return;
    }
  }
}

/**
 * Copies an event into a new object. Encodings that faster watches cached for the old object can
 * then be freed with it.
 */
function unshareEvent(event: ChangeEvent): ChangeEvent {
  const change = { ...event.change };
  if (change.value !== undefined) change.value = unshare(change.value);
  if (change.record !== undefined) change.record = unshare(change.record);
  if (change.previous !== undefined) change.previous = unshare(change.previous);
  return { ...event, change };
}

/** Includes the previous value, which is attached once a watch asks for it. */
export function eventBytes({ change: { key, value, previous } }: ChangeEvent): number {
  const previousBytes =
    previous === undefined || previous.length === 0 ? 0 : decodeHeader(previous).valueBytes;
  return EVENT_BYTES + key.length + (value?.length ?? 0) + previousBytes;
}
