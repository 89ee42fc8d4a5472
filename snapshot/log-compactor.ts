/**
 * Log compaction (§7): removes the entries that a snapshot includes, unless they are still needed.
 *
 * With a snapshot at index 900, a trailing log that reaches back to 800, and a follower that has
 * the entries up to 700, the log is compacted up to 700. It is compacted up to 800 once that
 * follower has caught up, or has gone.
 */

import type { NodeId } from '../membership/configuration.js';
import type { Index } from '../raft/entry.js';
import { isInactive } from '../raft/reads.js';
import { isSpare } from '../raft/replication/thrifty.js';
import type { RaftState } from '../raft/state.js';
import type { LogSizes } from './log-sizes.js';
import { LOW_DISK_SHARE, retainedIndexes, trailingBytesWithin } from './policy.js';

/** What a compaction has removed. */
export interface Compaction {
  /** The log now begins after this index. */
  readonly index: Index;
  readonly entries: number;
  /** An estimate. */
  readonly bytes: number;
}

export interface CompactorParts {
  readonly raft: {
    readonly state: Readonly<RaftState>;
    /** Calls `done` when the entries up to `index` are removed, or can't be removed now. */
    compact(index: Index, done: () => void): void;
  };
  readonly sizes: LogSizes;
  /**
   * How much log is kept before the latest snapshot, so that slow followers don't need a snapshot.
   */
  readonly trailingLogBytes: number;
  /** The last index of the latest snapshot; undefined if there is none. */
  readonly snapshotIndex: () => Index | undefined;
  /** Size of the state in that snapshot. */
  readonly stateBytes: () => number;
  /** Free space beyond `limits.freeBytes`; negative if less is free. */
  readonly spareBytes: () => number;
  /** Syncs the state, and resolves with the last entry that is durable in it. */
  readonly persistState: () => Promise<{ readonly index: Index }>;
  readonly onCompacted: (compaction: Compaction) => void;
}

/** The log after `index` must stay. */
interface Limit {
  readonly keptFor: 'next-snapshot' | 'trailing-log' | 'follower' | 'backups';
  readonly index: Index;
}

/** How much of the log is kept, and what keeps its oldest entry. */
export interface Retention {
  readonly bytes: number;
  readonly keptFor: Limit['keptFor'] | 'next-compaction';
  /** The size of the trailing log for which the disk has room. */
  readonly trailingBytes: number;
}

export class LogCompactor {
  readonly #parts: CompactorParts;
  /** Snapshots that are being sent to followers, which continue with the log after them. */
  readonly #transfers = new Set<Limit>();
  /** For each member that was sent a snapshot: its smallest lag since then, in bytes. */
  readonly #backlogs = new Map<NodeId, number>();
  /** The log after this index is kept for the archive of backups. */
  #backupsIndex: Index | undefined;
  #compaction: Promise<void> | undefined;
  #isReclaiming = false;
  #stopped = false;

  constructor(parts: CompactorParts) {
    this.#parts = parts;
  }

  /** Removes the entries that are no longer needed, or waits for the compaction in progress. */
  async compact(): Promise<void> {
    if (this.#compaction === undefined && this.#compactionIndex(Infinity) === undefined) return;
    await (this.#compaction ??= this.#compactDurably().finally(() => (this.#compaction = undefined)));
  }

  /** Compacts the log as far as possible: as on a full disk, no trailing log is kept. */
  async reclaim(): Promise<void> {
    await this.#compaction;
    this.#isReclaiming = true;
    await this.compact().finally(() => (this.#isReclaiming = false));
  }

  /** Keeps the log after the snapshot of `index`, until the returned function is called. */
  retainForTransfer(index: Index): () => void {
    const transfer: Limit = { keptFor: 'follower', index };
    this.#transfers.add(transfer);
    return () => void this.#transfers.delete(transfer);
  }

  /** Keeps the log after `index`; undefined releases it. */
  retainForBackups(index: Index | undefined): void {
    if (index === this.#backupsIndex) return;
    this.#backupsIndex = index;
    void this.compact();
  }

  /**
   * Allows a member to lag by the log that was written while it received the snapshot at `index`.
   * Without that log it would need another snapshot, which would leave it just as far behind.
   */
  allowBacklog(id: NodeId, index: Index): void {
    this.#backlogs.set(id, this.#bytesAfter(index));
  }

  retention(): Retention {
    const { index } = this.#parts.raft.state.log.base;
    return {
      bytes: Math.round(this.#bytesAfter(index)),
      keptFor: this.#listLimits().find((limit) => limit.index <= index)?.keptFor ?? 'next-compaction',
      trailingBytes: this.#trailingBytes,
    };
  }

  stop(): void {
    this.#stopped = true;
  }

  /**
   * Compacts only up to the state's durable index, since later entries are replayed after a crash.
   */
  async #compactDurably(): Promise<void> {
    const { raft, sizes, persistState, onCompacted } = this.#parts;
    const index = this.#compactionIndex((await persistState()).index);
    if (index === undefined) return;
    const before = raft.state.log.base.index;
    const bytes = Math.round(sizes.between(before, index));
    await new Promise<void>((resolve) => raft.compact(index, resolve));
    const after = raft.state.log.base.index;
    sizes.removeBefore(after);
    if (after >= index) onCompacted({ index, entries: index - before, bytes });
  }

  /** The index to compact the log to; undefined if nothing can be removed. */
  #compactionIndex(durableIndex: Index): Index | undefined {
    // A snapshot, a restore or a transfer may end after the stop, when the stores are closed.
    if (this.#stopped) return undefined;
    const { log, pendingSnapshot } = this.#parts.raft.state;
    if (log.lacksState || pendingSnapshot !== undefined) return undefined;
    this.#shrinkBacklogs();
    // A snapshot that was received but not installed may be ahead of the applied index.
    const index = Math.min(durableIndex, log.applied, ...this.#listLimits().map((limit) => limit.index));
    return index > log.base.index ? index : undefined;
  }

  #listLimits(): readonly Limit[] {
    const { sizes } = this.#parts;
    const snapshotIndex = this.#parts.snapshotIndex() ?? 0;
    return [
      { keptFor: 'next-snapshot', index: snapshotIndex },
      { keptFor: 'trailing-log', index: sizes.indexBefore(snapshotIndex, this.#trailingBytes) },
      ...this.#transfers,
      ...this.#followerIndexes().map((index): Limit => ({ keptFor: 'follower', index })),
      { keptFor: 'backups', index: this.#backupsIndex ?? Infinity },
    ];
  }

  #followerIndexes(): readonly Index[] {
    const { raft, trailingLogBytes, stateBytes } = this.#parts;
    const { current, log } = raft.state;
    if (current.role !== 'leader') return [];
    const members = [...current.progress].map(([id, progress]) => ({
      index: progress.match,
      // A thrifty leader delays a spare's entries on purpose, so that lag must not cost it a
      // snapshot.
      bytesBehind: isSpare(progress, 'entries') ? 0 : this.#measureLag(id, progress.match),
      isResponsive: !isInactive(raft.state, current, id),
    }));
    return this.#spareBytes < 0
      ? retainedIndexes(members, log.base.index, LOW_DISK_SHARE * trailingLogBytes, 0)
      : retainedIndexes(members, log.base.index, trailingLogBytes, stateBytes());
  }

  /** The size of the log that a member lacks, minus its allowed backlog unless the disk is low. */
  #measureLag(id: NodeId, match: Index): number {
    const backlog = this.#spareBytes < 0 ? 0 : (this.#backlogs.get(id) ?? 0);
    return Math.max(0, this.#bytesAfter(match) - backlog);
  }

  #shrinkBacklogs(): void {
    const { current } = this.#parts.raft.state;
    if (current.role !== 'leader') return;
    for (const [id, { match }] of current.progress) {
      const backlog = Math.min(this.#bytesAfter(match), this.#backlogs.get(id) ?? 0);
      if (backlog > 0) this.#backlogs.set(id, backlog);
      else this.#backlogs.delete(id);
    }
  }

  #bytesAfter(index: Index): number {
    return this.#parts.sizes.between(index, this.#parts.raft.state.log.applied);
  }

  get #trailingBytes(): number {
    return trailingBytesWithin(this.#parts.trailingLogBytes, this.#spareBytes);
  }

  /** Negative if the log is to be kept as short as possible. */
  get #spareBytes(): number {
    return this.#isReclaiming ? -1 : this.#parts.spareBytes();
  }
}
