/** What a leader knows about the log of one member, and how it replicates to it. */

import type { Index } from '../entry.js';

/**
 * - `probe`: it is unknown where the logs diverge; one message at a time until it is known.
 * - `replicate`: entries are sent without waiting for acknowledgements, within the window.
 * - `snapshot`: the log no longer has the next entries; nothing is sent before a snapshot is
 * installed (§7).
 */
export type ProgressMode = 'probe' | 'replicate' | 'snapshot';

export interface InflightLimits {
  readonly appendsMax: number;
  readonly bytesMax: number;
}

/**
 * After this many consecutive refusals of entries that the follower has acknowledged, the leader
 * concludes that the follower's disk lost them. A few such refusals may just be late responses.
 * Without this limit, the leader would repeat the same append forever.
 */
const MATCH_REFUSALS_MAX = 8;

/**
 * The longest backoff between snapshot transfers that did not help, in election timeouts. The first
 * retry is immediate, then the delay doubles. Otherwise a leader would keep sending its whole state
 * to a follower whose disk is full.
 */
const TRANSFER_BACKOFF_MAX = 32;

export class Progress {
  mode: ProgressMode = 'probe';
  /**
   * The logs match up to here, and are durable. Invariant: match < next; never decreases within a
   * term, unless the follower's disk has lost entries.
   */
  match: Index = 0;
  /** Consecutive refusals of appends after `match`. */
  #matchRefusals = 0;
  /** The next entry to send. Invariant: next <= the leader's last index + 1. */
  next: Index;
  /**
   * Whether the leader has sent an append in the mode `probe`. Until the follower responds, further
   * appends carry no entries.
   */
  probeSent = false;
  /** Entries from here on are being read from the leader's disk. Nothing else is sent meanwhile. */
  fetchIndex: Index | undefined = undefined;
  /** A snapshot is being sent, or about to be; one at a time. */
  sendingSnapshot = false;
  /**
   * The follower has lost its state, and needs a snapshot that includes at least this index; 0 if
   * it does not.
   */
  needsSnapshot: Index = 0;
  /**
   * The number of consecutive snapshot transfers that did not help, and the earliest tick for the
   * next one.
   */
  #uselessTransfers = 0;
  #nextTransferTick = 0;
  sentCommit: Index = 0;
  /** The follower's clients are waiting for the follower to learn that this index is committed. */
  awaitedCommit: Index = 0;
  /** Whether the follower's last response to an append had `isWatched`. */
  isWatched = false;
  /** The tick at which the member's last message arrived. */
  contactTick: number;
  /** Whether an acknowledgement has arrived since the last heartbeat. */
  recentlyAcked = true;
  /**
   * Catching up is measured in rounds (thesis §4.2.1). `target` is the end of the log when the
   * round began. The round ends when the follower has acknowledged everything up to there.
   */
  catchUpRound: { readonly target: Index; readonly startTick: number };
  /**
   * True if the last round took at most an election timeout, so the member can become a voter
   * without delaying commits for longer than that.
   */
  caughtUp = false;
  /** See `thrifty.ts`. */
  readonly thrift = {
    spareFor: { entries: false, reads: false },
    /** Whether the follower's last heartbeat response included `hasClients`. */
    reportsClients: false,
    clientsUntilTick: 0,
    lateUntilTick: 0,
    /** The last entry sent before the last tick. The follower is late until it acknowledges it. */
    dueIndex: 0,
  };
  /** Unacknowledged appends, oldest first. */
  readonly #inflight: { readonly lastIndex: Index; readonly bytes: number }[] = [];
  #inflightBytes = 0;
  readonly #window: InflightLimits;

  constructor(next: Index, contactTick: number, window: InflightLimits) {
    this.next = next;
    this.contactTick = contactTick;
    this.#window = window;
    this.catchUpRound = { target: next - 1, startTick: contactTick };
  }

  /**
   * Ends the round if `match` has reached its target, and starts the next one, up to `lastIndex`.
   */
  updateCatchUp(now: number, lastIndex: Index, ticksMax: number): void {
    if (this.match < this.catchUpRound.target) return;
    this.caughtUp = now - this.catchUpRound.startTick <= ticksMax;
    this.catchUpRound = { target: lastIndex, startTick: now };
  }

  get inflightAppends(): number {
    return this.#inflight.length;
  }

  get inflightBytes(): number {
    return this.#inflightBytes;
  }

  /**
   * True while nothing more may be sent. One append may exceed the window's size, so that large
   * entries can be sent.
   */
  get paused(): boolean {
    if (this.fetchIndex !== undefined) return true;
    if (this.mode === 'snapshot') return true;
    if (this.mode === 'probe') return this.probeSent;
    return this.#inflight.length >= this.#window.appendsMax || this.#inflightBytes >= this.#window.bytesMax;
  }

  /** An append that ends with `lastIndex` was sent. */
  sent(lastIndex: Index, bytes: number): void {
    if (this.mode === 'probe') {
      this.probeSent = true;
      return;
    }
    if (lastIndex < this.next) return;
    this.#inflight.push({ lastIndex, bytes });
    this.#inflightBytes += bytes;
    this.next = lastIndex + 1;
  }

  commitSent(commit: Index): void {
    this.sentCommit = Math.max(this.sentCommit, commit);
  }

  /** Returns whether `match` advanced. `base` is the start of the leader's log. */
  acknowledged(index: Index, base: Index): boolean {
    this.recentlyAcked = true;
    this.#matchRefusals = 0;
    while (this.#inflight.length > 0 && (this.#inflight[0]?.lastIndex ?? 0) <= index) {
      this.#inflightBytes -= this.#inflight.shift()?.bytes ?? 0;
    }
    const advanced = index > this.match;
    if (advanced) this.match = index;
    this.next = Math.max(this.next, this.match + 1);
    if (this.mode === 'probe') this.#enter('replicate', this.match + 1);
    // The leader's log has the entries that the follower needs next, so replication can resume.
    if (this.mode === 'snapshot' && this.match >= base) this.#enter('replicate', this.match + 1);
    return advanced;
  }

  /**
   * The follower refused an append after `refused`; `hint` is where the logs may match. Returns
   * false for an outdated response.
   */
  refused(refused: Index, hint: Index): boolean {
    if (this.mode === 'replicate') {
      // Ignore a late response to an append that was sent before the latest acknowledgement.
      if (refused <= this.match) return false;
      this.#enter('probe', this.match + 1);
      return true;
    }
    if (this.mode === 'snapshot' || refused !== this.next - 1) return false;
    this.#matchRefusals = refused === this.match ? this.#matchRefusals + 1 : 0;
    if (this.#matchRefusals >= MATCH_REFUSALS_MAX) this.rewind(refused, hint);
    else this.#enter('probe', Math.max(this.match + 1, Math.min(refused, hint + 1)));
    return true;
  }

  /**
   * Moves `match` back after the follower's disk has lost acknowledged entries. The logs may match
   * at `hint`, so probing restarts there.
   */
  rewind(refused: Index, hint: Index): void {
    const next = Math.max(1, Math.min(refused, hint + 1));
    this.match = Math.min(this.match, next - 1);
    if (this.mode !== 'snapshot') this.#enter('probe', next);
  }

  /** Called when the entries that the follower needs next have been compacted. */
  awaitSnapshot(): void {
    this.#enter('snapshot', this.match + 1);
  }

  /** Whether a snapshot should be sent now. */
  isSnapshotDue(now: number): boolean {
    const isNeeded = this.mode === 'snapshot' || this.needsSnapshot > 0;
    return isNeeded && !this.sendingSnapshot && now >= this.#nextTransferTick;
  }

  /** The follower has installed a snapshot. */
  snapshotInstalled(): void {
    this.needsSnapshot = 0;
    this.#uselessTransfers = 0;
    this.#nextTransferTick = 0;
  }

  /**
   * A transfer has ended, successfully or not. If it did not help, a later heartbeat requests
   * another.
   *
   * @param timeoutTicks an election timeout
   */
  snapshotTransferEnded(now: number, timeoutTicks: number): void {
    this.sendingSnapshot = false;
    if (this.mode === 'snapshot' || this.needsSnapshot > 0) {
      const isActive = now - this.contactTick <= timeoutTicks;
      const timeouts = this.#uselessTransfers === 0 ? 0 : 2 ** (this.#uselessTransfers - 1);
      // A transfer to an unreachable follower doesn't add to the backoff, so that the follower gets
      // a snapshot soon after it returns.
      this.#nextTransferTick = now + (isActive ? Math.min(timeouts, TRANSFER_BACKOFF_MAX) : 1) * timeoutTicks;
      if (isActive) this.#uselessTransfers += 1;
    }
    if (this.mode !== 'snapshot') return;
    this.#enter('probe', this.match + 1);
    this.probeSent = true;
  }

  /** Called when unacknowledged appends may have been lost. Probing restarts after `match`. */
  lost(): void {
    this.fetchIndex = undefined;
    this.#enter('probe', this.match + 1);
  }

  #enter(mode: ProgressMode, next: Index): void {
    this.mode = mode;
    this.next = next;
    this.probeSent = false;
    this.#inflight.length = 0;
    this.#inflightBytes = 0;
  }
}

/** Whether the member may become a voter. */
export function hasCaughtUp(progress: Progress, lastIndex: Index): boolean {
  return progress.caughtUp || progress.match === lastIndex;
}
