/**
 * The interface of the durable log. There are no error results: a failed write or a damaged record
 * is final for the process. The implementation reports it once, through the `fatal` callback it was
 * opened with, and calls no `done` after that (`docs/internals/storage.md`).
 */

import type { ConfigurationAt, Entry, HardState, Index, Position, Snapshot } from '../raft/entry.js';

/**
 * Becomes durable as a whole or not at all. It may be empty.
 * The caller guarantees the following; otherwise `append` throws and writes nothing. The term never
 * decreases, a vote does not change within its term, no entry's term is above the term after the
 * batch (so the first entry comes with or after a hard state), and the commit index is not above
 * the last entry. A recovered log has been checked for the same.
 */
export interface LogBatch {
  /**
   * Consecutive entries with non-decreasing terms; the first is at most one above the last entry of
   * the log. Existing entries at or above its index are all replaced (§5.3).
   */
  readonly entries: readonly Entry[];
  /** Absent: unchanged. */
  readonly hardState?: HardState;
}

export interface LogStore {
  /**
   * Makes the batch durable, including fsync, then calls `done` asynchronously. Must not be called
   * again before that. The batch's buffers are copied before it returns.
   */
  append(batch: LogBatch, done: () => void): void;

  /**
   * Reads the entries `from`..`to`, both inclusive and both durable (`done` was called for them, or
   * they were recovered), in order. It stops before the entry that would make the payloads exceed
   * `bytesMax`, but always returns the first one. The result is one consistent view, even if an
   * append replaces entries meanwhile. Throws for entries that do not exist.
   */
  read(from: Index, to: Index, bytesMax: number, done: (entries: readonly Entry[]) => void): void;

  /**
   * Removes the entries up to `base`, which must be a durable and committed entry of the log (§7).
   * `done` is called once the new base is durable; until then the entries can be read. Disk space
   * is freed afterwards, in the background. Reads that started earlier are not affected. After a
   * crash the log starts after the old base or after the new one.
   * It may be called while an append is in flight, but not again before `done`. Throws when the
   * base is not above the old one, is not in the log, or is being replaced by the append in flight;
   * later appends must start after it.
   */
  compact(base: Snapshot, done: () => void): void;

  /**
   * Removes every entry: the log is then empty after `base`, which came with a snapshot (§7). Term
   * and vote are those of `hardState`, or unchanged; the commit index becomes `base.index`. Atomic,
   * and durable once `done` is called. Reads that started earlier are not affected.
   * Throws while an append or a compaction is in flight, when the base is not above the old one or
   * is below the commit index, and when the log's term is below that of `base`.
   */
  reset(base: Snapshot, hardState: HardState | undefined, done: () => void): void;

  /** Resolves after the operations in flight; any later call throws. */
  close(): Promise<void>;
}

/** The contents of a log when it was opened. */
export interface RecoveredLog {
  /** Undefined when nothing was ever stored. The commit index is at least `base.index`. */
  readonly hardState: HardState | undefined;
  /** The position before the first entry: `ORIGIN` unless the log was compacted or reset. */
  readonly base: Position;
  /**
   * The members over time, oldest first: the configuration as of the base, if the log was compacted
   * or reset, then every configuration entry of the log.
   */
  readonly configurations: readonly ConfigurationAt[];
  /** Total size of the entries, as `entryBytes` counts it. */
  readonly bytes: number;
  /**
   * Where each run of equal terms starts: strictly increasing indexes, the first one at `base.index
   * + 1`. Empty for an empty log.
   */
  readonly termRuns: readonly Position[];
  /** The index of the last entry; `base.index` if the log is empty. */
  readonly lastIndex: Index;
  /** The newest entries up to `lastIndex`, bounded by the option `tailBytesMax`. */
  readonly tail: readonly Entry[];
}
