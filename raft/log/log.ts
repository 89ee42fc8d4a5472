/**
 * The log as the core sees it: the term of every entry, the payloads of the latest ones, and up to
 * where it is durable, committed and applied. Older payloads are only on disk, where the event loop
 * reads them (`Ready.fetches`).
 */

import { invariant } from '../invariant.js';
import { entryBytes, type Entry, type Index, type Position, type Term } from '../entry.js';
import { EntryCache } from './entry-cache.js';
import { TermRuns } from './term-runs.js';

/**
 * How many bytes of applied entries stay cached after a release. A follower doesn't know which
 * entries its peers lack, and may have to send them if it becomes the leader. A larger amount would
 * live long enough to reach V8's old generation.
 */
export const RELEASED_BYTES_KEPT = 256 * 1024;

/** The part of a recovered log store that the core needs. */
export interface InitialLog {
  readonly base: Position;
  readonly termRuns: readonly Position[];
  readonly lastIndex: Index;
  readonly tail: readonly Entry[];
  readonly commit: Index;
  readonly applied: Index;
}

export class RaftLog {
  /** The position before the first entry. */
  #base: Position;
  #terms: TermRuns;
  #cache: EntryCache;
  #lastIndex: Index;
  #durable: Index;
  #commit: Index;
  #applied: Index;
  #uncommittedBytes = 0;
  readonly #cacheBytesMax: number;

  constructor(initial: InitialLog, cacheBytesMax: number) {
    this.#cacheBytesMax = cacheBytesMax;
    this.#base = initial.base;
    this.#terms = new TermRuns(initial.termRuns);
    this.#cache = new EntryCache(cacheBytesMax, initial.tail, initial.lastIndex);
    this.#lastIndex = initial.lastIndex;
    // The recovered entries are on disk.
    this.#durable = initial.lastIndex;
    this.#applied = initial.applied;
    this.#commit = Math.max(initial.commit, initial.applied, initial.base.index);
    invariant(
      this.#commit <= this.#lastIndex,
      `commit ${this.#commit} is beyond the log's end ${this.#lastIndex}`,
    );
    this.#uncommittedBytes = this.#cache.bytesBetween(this.#commit, this.#lastIndex);
  }

  get base(): Position {
    return this.#base;
  }

  get firstIndex(): Index {
    return this.#base.index + 1;
  }

  get lastIndex(): Index {
    return this.#lastIndex;
  }

  get lastTerm(): Term {
    return this.termAt(this.#lastIndex) ?? 0;
  }

  /**
   * True if the state machine was lost and the log starts too late to rebuild it. Nothing is
   * applied until a snapshot is installed.
   */
  get lacksState(): boolean {
    return this.#applied < this.#base.index;
  }

  /** This node's disk has everything up to here. Invariant: applied <= durable <= lastIndex. */
  get durable(): Index {
    return this.#durable;
  }

  /** Invariant: applied <= commit <= lastIndex; never decreases. */
  get commit(): Index {
    return this.#commit;
  }

  /** Never decreases. */
  get applied(): Index {
    return this.#applied;
  }

  /** Entries up to here may be applied: they are committed, and durable on this node. */
  get applicable(): Index {
    return Math.min(this.#commit, this.#durable);
  }

  get uncommittedBytes(): number {
    return this.#uncommittedBytes;
  }

  /** The starts of runs of equal terms, for checks. */
  get termRuns(): readonly Position[] {
    return this.#terms.runs;
  }

  /** Undefined outside of `base.index`..`lastIndex`. */
  termAt(index: Index): Term | undefined {
    if (index === this.#base.index) return this.#base.term;
    if (index < this.#base.index || index > this.#lastIndex) return undefined;
    return this.#terms.at(index);
  }

  holds(position: Position): boolean {
    return this.termAt(position.index) === position.term;
  }

  /** §5.4.1: whether a log with this end is at least as up to date as this one. */
  isUpToDate(lastIndex: Index, lastTerm: Term): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.#lastIndex);
  }

  /** Whether the durable log ends at `position` or later, in the order of §5.4.1. */
  isDurableTo({ index, term }: Position): boolean {
    const durableTerm = this.termAt(this.#durable) ?? 0;
    return durableTerm > term || (durableTerm === term && this.#durable >= index);
  }

  /**
   * The largest index <= `index` whose term is <= `term`. If another log has `term` at `index`, the
   * two logs can match only up to the returned index.
   */
  lastIndexOfTermAtMost(index: Index, term: Term): Index {
    const within = Math.min(index, this.#lastIndex);
    return Math.max(this.#base.index, this.#terms.lastIndexOfTermAtMost(within, term));
  }

  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      invariant(
        entry.index === this.#lastIndex + 1,
        `entry ${entry.index} does not follow ${this.#lastIndex}`,
      );
      invariant(entry.term >= this.lastTerm, `entry ${entry.index} goes back to term ${entry.term}`);
      this.#terms.push(entry.index, entry.term);
      this.#cache.push(entry);
      this.#lastIndex = entry.index;
      this.#uncommittedBytes += entryBytes(entry);
    }
  }

  /** Removes the entries from `index` on (§5.3). Committed entries are never removed. */
  truncateFrom(index: Index): void {
    invariant(
      index > this.#commit,
      `entry ${index} is committed (up to ${this.#commit}) and can't be removed`,
    );
    this.#terms.truncateFrom(index);
    this.#cache.truncateFrom(index);
    this.#lastIndex = index - 1;
    this.#durable = Math.min(this.#durable, this.#lastIndex);
    this.#uncommittedBytes = this.#cache.bytesBetween(this.#commit, this.#lastIndex);
  }

  /** Returns whether it advanced. The only place where the commit index changes. */
  commitTo(index: Index): boolean {
    if (index <= this.#commit) return false;
    invariant(index <= this.#lastIndex, `commit ${index} is beyond the log's end ${this.#lastIndex}`);
    this.#uncommittedBytes -= this.#cache.bytesBetween(this.#commit, index);
    this.#commit = index;
    this.evictEntries();
    return true;
  }

  /**
   * Marks the log as durable up to `position`. Does nothing if that entry was replaced while it was
   * being written (the ABA problem).
   */
  durableTo(position: Position): void {
    if (position.index <= this.#durable || !this.holds(position)) return;
    this.#durable = position.index;
    this.evictEntries();
  }

  /**
   * Starts the log after `index`, since a snapshot includes everything before (§7). Only applied
   * entries can be included.
   */
  compactTo(index: Index): void {
    invariant(index <= this.#applied, `entry ${index} is not applied, so no snapshot covers it`);
    const term = this.termAt(index);
    invariant(term !== undefined, `the log does not contain entry ${index}`);
    if (index === this.#lastIndex) this.#terms = new TermRuns([]);
    else this.#terms.compactTo(index);
    this.#base = { index, term };
  }

  /**
   * Replaces the log with a snapshot (§7). The log is then empty, and durable, committed and
   * applied up to the snapshot's index.
   */
  replaceBy({ index, term }: Position): void {
    invariant(index >= this.#commit, `a snapshot at ${index} is before the commit index ${this.#commit}`);
    this.#base = { index, term };
    this.#terms = new TermRuns([]);
    this.#cache = new EntryCache(this.#cacheBytesMax, [], index);
    this.#lastIndex = index;
    this.#durable = index;
    this.#commit = index;
    this.#applied = index;
    this.#uncommittedBytes = 0;
  }

  /** The state machine was restored from a snapshot at `index`; the log is unchanged. */
  restoredTo(index: Index): void {
    invariant(index >= this.#base.index, `the log starts after the snapshot at ${index}`);
    invariant(index <= this.#durable, `a snapshot at ${index} is beyond the durable index ${this.#durable}`);
    this.commitTo(index);
    this.appliedTo(index);
  }

  appliedTo(index: Index): void {
    invariant(index >= this.#applied, `applied goes back from ${this.#applied} to ${index}`);
    invariant(
      index <= this.applicable,
      `applied ${index} is beyond what may be applied (${this.applicable})`,
    );
    this.#applied = index;
  }

  /**
   * The entries `from`..`to`, or fewer if their payloads exceed `bytesMax` (but at least one);
   * undefined if the first one is not in memory.
   */
  entries(from: Index, to: Index, bytesMax: number): readonly Entry[] | undefined {
    return this.#cache.slice(from, Math.min(to, this.#lastIndex), bytesMax);
  }

  /**
   * Evicts the oldest payloads until they fit into `bytesMax` (default: the limit of the cache),
   * except those that are not on disk yet.
   */
  evictEntries(bytesMax?: number): void {
    this.#cache.evict(Math.min(this.#durable, this.#commit), bytesMax);
  }

  /** Evicts the payloads up to `index`, which every member has, except for the newest few. */
  releaseEntries(index: Index): void {
    this.#cache.evict(Math.min(index, this.#durable, this.#applied), RELEASED_BYTES_KEPT);
  }
}
