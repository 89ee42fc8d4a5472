/** The numbers by which a session (`session.ts`) tells the writes of its client apart. */

import { SESSION_WINDOW } from '../../api/limits.js';
import type { KnownCluster } from '../nodes/known-cluster.js';
import { mustWait, type OrderingKey } from './ordering/ordering-keys.js';

/** A write whose caller has given up, but whose request may still arrive. */
export interface AbandonedWrite {
  readonly number: number;
  readonly keys: readonly OrderingKey[];
  /** Called once the session's requests make the cluster refuse this write. */
  readonly onFenced: (() => void)[];
}

/** Assigns sequence numbers to writes, in order. */
export class Session {
  readonly clientId: number;
  /** The session lasts at least this long after each write that is applied. */
  readonly ttlMs: number;
  /**
   * The cluster that opened the session. In any other, the same `clientId` belongs to another
   * client.
   */
  readonly cluster: KnownCluster;
  #hasEnded = false;
  /** When the last write that got a result, or the request that opened the session, was sent. */
  #usedMs = -Infinity;
  /** The lowest pending number; the next one if there is none. Never decreases. */
  lowest = 0;
  /** Invariant: at most `lowest + SESSION_WINDOW`. */
  #next = 0;
  readonly #pending = new Set<number>();
  /** Those from `lowest` on, so the window bounds this list. */
  #abandoned: AbandonedWrite[] = [];
  /** The highest number of an abandoned write that may change a key. */
  #lastAbandoned = -1;
  /** The cluster is known to refuse all numbers below this one. */
  #fencedBelow = 0;
  /** Called when a number may be free, or the session has ended. */
  readonly #onChange: () => void;

  constructor(
    cluster: KnownCluster,
    { clientId, ttlMs }: Pick<Session, 'clientId' | 'ttlMs'>,
    onChange: () => void,
  ) {
    this.cluster = cluster;
    this.clientId = clientId;
    this.ttlMs = ttlMs;
    this.#onChange = onChange;
  }

  get hasEnded(): boolean {
    return this.#hasEnded || this.cluster.isReplaced();
  }

  /** @param sequence the number of the write that has got a result */
  recordUse(sentMs: number, sequence?: SequenceNumber): void {
    this.#usedMs = Math.max(this.#usedMs, sentMs);
    this.#fencedBelow = Math.max(this.#fencedBelow, sequence?.firstLowest ?? 0);
  }

  /**
   * Whether the session may have expired. A write in such a session must wait for its response: if
   * an attempt ended without one, the write couldn't safely be resent in a new session, and would
   * fail.
   */
  mayHaveExpired(nowMs: number): boolean {
    return nowMs - this.#usedMs >= this.ttlMs;
  }

  /** Returns undefined if no number is free. */
  next(): SequenceNumber | undefined {
    if (this.hasEnded || this.#next === this.lowest + SESSION_WINDOW) return undefined;
    const number = this.#next;
    this.#next += 1;
    this.#pending.add(number);
    return new SequenceNumber(this, number);
  }

  release(number: number): void {
    this.#pending.delete(number);
    while (this.lowest < this.#next && !this.#pending.has(this.lowest)) this.lowest += 1;
    if (this.hasAbandoned) this.#forgetBelow(this.lowest);
    this.#onChange();
  }

  get hasAbandoned(): boolean {
    return this.#abandoned.length > 0;
  }

  /** Whether the cluster may still apply an abandoned write, until it gets a later one. */
  get hasUnfenced(): boolean {
    return this.#lastAbandoned >= this.#fencedBelow && !this.hasEnded;
  }

  /**
   * Say write 1 is pending, and write 2 is abandoned. Write 3 would tell the cluster that 1 is the
   * lowest pending number, so a late request could still apply write 2 after it. If the two share a
   * key, write 3 must therefore wait for write 1. Call this before the number is released.
   */
  abandon(number: number, keys: readonly OrderingKey[]): void {
    this.#abandoned.push({ number, keys, onFenced: [] });
    if (keys.length > 0) this.#lastAbandoned = Math.max(this.#lastAbandoned, number);
  }

  /** An abandoned write that could undo the write with this number, if that were sent now. */
  findAbandoned(number: number, keys: readonly OrderingKey[]): AbandonedWrite | undefined {
    if (this.hasEnded) return undefined;
    return this.#abandoned.find((write) => write.number < number && mustWait(keys, write.keys));
  }

  #forgetBelow(lowest: number): void {
    const fenced = this.#abandoned.filter(({ number }) => number < lowest);
    if (fenced.length === 0) return;
    this.#abandoned = this.#abandoned.filter(({ number }) => number >= lowest);
    for (const { onFenced } of fenced) for (const resume of onFenced) resume();
  }

  /** Called when the session has expired or is closed: later writes use another one. */
  end(): void {
    this.#hasEnded = true;
    this.#forgetBelow(Infinity);
    this.#onChange();
  }
}

/** The sequence number of a write in its session. */
export class SequenceNumber {
  readonly session: Session;
  readonly number: number;
  /** True if the number belongs to an earlier write; see `reuse`. */
  readonly isReused: boolean;
  /** Each attempt tells the cluster that no lower number is pending. */
  readonly firstLowest: number;
  #holders = 1;

  constructor(session: Session, number: number, isReused = false) {
    this.session = session;
    this.number = number;
    this.isReused = isReused;
    this.firstLowest = Math.min(session.lowest, number);
  }

  /**
   * Returns the same number, for a write that undoes this write of unknown outcome. The session
   * applies only the first of the two to arrive. So either this write never takes effect, or the
   * undo is refused and then resent under a new number.
   */
  reuse(): SequenceNumber {
    return new SequenceNumber(this.session, this.number, true);
  }

  /** The value of `KV-Session` for an attempt that is sent now. */
  header(): string {
    return `${this.session.clientId}/${this.number}/${Math.min(this.session.lowest, this.number)}`;
  }

  /** Adds a holder: another call that is part of the same write, and must also call `release`. */
  retain(): void {
    this.#holders += 1;
  }

  /** The write has settled: the server may forget its result. */
  release(): void {
    this.#holders -= 1;
    if (this.#holders === 0 && !this.isReused) this.session.release(this.number);
  }
}
