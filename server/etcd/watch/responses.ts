/** Collects the events of one watch into responses. Each event is encoded once for all watches. */

import { bytesOfKey } from '../../../api/byte-keys.js';
import type { ChangeEvent } from '../../../store/changes.js';
import { entryOf, keyValueOf, revisionOfEvent } from '../kv/entries.js';
import { encode } from '../../../api/etcd/codec.js';
import { ENUMS, type Id64, type Message } from '../../../api/etcd/messages.js';

/** From this size on, the next revision begins a new response. */
const RESPONSE_BYTES = 256 * 1024;
/** As in etcd with its default settings. */
const FRAGMENT_BYTES_MAX = 2 * 1024 * 1024;
/** Copying events up to this average size is cheaper than writing them one by one. */
const JOINED_BYTES_MAX = 4096;

const encoded = new WeakMap<ChangeEvent, Uint8Array>();

export class Responses {
  readonly #id: Id64;
  readonly #allowsFragments: boolean;
  #pieces: Uint8Array[] = [];
  #bytes = 0;
  #revision = 0;

  constructor(id: Id64, allowsFragments: boolean) {
    this.#id = id;
    this.#allowsFragments = allowsFragments;
  }

  /** The size of the events that are in no response yet. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The etcd revision of the last event. */
  get revision(): number {
    return this.#revision;
  }

  /** Returns the responses that are full. The last event is never in them. */
  add(events: readonly ChangeEvent[]): readonly Message<'WatchResponse'>[] {
    const full = [];
    let added: Uint8Array[] = [];
    for (const event of events) {
      const piece = encodeOnce(event);
      const revision = revisionOfEvent(event);
      const isSame = revision === this.#revision;
      const isFull = isSame
        ? this.#allowsFragments && this.#bytes + piece.length > FRAGMENT_BYTES_MAX
        : this.#bytes >= RESPONSE_BYTES;
      if (isFull) {
        this.#append(added);
        added = [];
        full.push({ ...this.take(), fragment: isSame });
      }
      added.push(piece);
      this.#bytes += piece.length;
      this.#revision = revision;
    }
    this.#append(added);
    return full;
  }

  /** A response with the remaining events. */
  take(): Message<'WatchResponse'> {
    const pieces = this.#pieces;
    this.#pieces = [];
    this.#bytes = 0;
    return { header: { revision: this.#revision }, watch_id: this.#id, pieces };
  }

  #append(pieces: readonly Uint8Array[]): void {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    if (pieces.length > 1 && bytes <= pieces.length * JOINED_BYTES_MAX)
      this.#pieces.push(Buffer.concat(pieces, bytes));
    else for (const piece of pieces) this.#pieces.push(piece);
  }
}

function encodeOnce(event: ChangeEvent): Uint8Array {
  let piece = encoded.get(event);
  if (piece === undefined) {
    piece = encode('WatchResponse', { events: [toEtcdEvent(event)] });
    encoded.set(event, piece);
  }
  return piece;
}

function toEtcdEvent(event: ChangeEvent): Message<'Event'> {
  const { change } = event;
  const entry = entryOf(event);
  const previous = change.replaced && { prev_kv: keyValueOf(change.replaced) };
  if (entry !== undefined) return { type: ENUMS.EventType.PUT, kv: keyValueOf(entry), ...previous };
  return {
    type: ENUMS.EventType.DELETE,
    kv: { key: bytesOfKey(change.key), mod_revision: revisionOfEvent(event) },
    ...previous,
  };
}
