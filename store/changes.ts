/** How others follow the changes of a store: by a listener, or by a watch. */

import { ServiceError } from '../api/service-error.js';
import type { KeyRange } from '../state-machine/kv/key-order.js';
import type { EntryChanges } from '../state-machine/kv/working-set.js';
import type { KeyChange } from '../state-machine/kv/layout/version-rows.js';
import type { KeyVersion, StoredEntry } from './queries.js';
import { versionOfRecord } from './reads/entries.js';

/**
 * Learns of every change of a key. Whenever the applied index moves, the applier calls `applied` or
 * `skipped` before anybody else can see the new index.
 */
export interface ChangeListener {
  /** Whether somebody waits for changes, so that a follower must apply them without delay. */
  readonly isWaiting: boolean;
  /** All changes since the last call, in order. */
  applied(entries: readonly EntryChanges[]): void;
  /** Keys of this range may have changed, by a snapshot or by an entry with too many changes. */
  skipped(range: KeyRange): void;
  /** Follows `applied` if the earlier values of a key were erased. */
  erased?(key: string): void;
  stopped(): void;
}

/** An empty prefix matches every key. */
export type WatchedKeys =
  | { readonly key: string }
  | { readonly prefix: string }
  | { readonly range: KeyRange };

export type WatchQuery = WatchedKeys & {
  /** Events include the previous value, unless it was erased or predates state format 5. */
  readonly previous?: boolean;
  /** Deletions may be left out, so that the watch never waits for a large delete to be purged. */
  readonly needsOnlyPuts?: boolean;
  /** Events of other keys are left out. */
  readonly isVisible?: (key: string) => boolean;
  /** The watch fails if this revision is compacted. Events before it may be left out. */
  readonly startEtcdRevision?: number;
  /** The client whose limit of watches (`watch.maxPerClient`) this watch counts toward. */
  readonly client?: string;
  /** Called with the events that are sent to the watch's client. */
  readonly onRead?: (events: readonly ChangeEvent[]) => void;
  /** Who has opened it, for `GET /cluster/watches`. */
  readonly by?: { readonly client?: string | undefined; readonly remote?: string | undefined };
};

export interface WatchChange extends KeyChange {
  /** The previous entry, if it was requested and is known; absent if the key was new. */
  readonly replaced?: StoredEntry;
}

/**
 * Change number `n` (from 1) out of the `of` changes in one entry. Watches of a key share the
 * object.
 */
export interface ChangeEvent {
  readonly type: 'event';
  readonly change: WatchChange;
  readonly revision: number;
  readonly n: number;
  readonly of: number;
}

/**
 * A position after all events up to the revision `seen`, and after the first `n` changes of the
 * next revision.
 */
export interface WatchPosition {
  readonly seen: number;
  readonly n?: number;
}

/** The end of a watch. The client must watch again, from `oldest` if changes were compacted. */
export interface CutOff extends WatchPosition {
  readonly type: 'cut-off';
  readonly why: 'revision-compacted' | 'shutting-down' | 'no-leader';
  readonly oldest?: number;
  readonly oldestEtcdRevision?: number;
}

/** An open watch. It must be closed, unless it was cut off. */
export interface Watch {
  /** The etcd revision of the newest change when the watch was opened. */
  readonly etcdRevision: number;
  /** How far it has been read. */
  readonly position: WatchPosition;
  /** Grows when a read leaves out an erased write, or sooner. */
  readonly erasedWrites: number;
  /** False if the watch has returned all changes that this node has applied. */
  readonly isReadable: boolean;
  /**
   * Called when the watch becomes readable. The applier may be the caller, so only schedule the
   * read.
   */
  onReadable: (() => void) | undefined;
  /** Some of the next events, possibly none, up to the revision `through`. One call at a time. */
  read(through?: number): Promise<readonly ChangeEvent[] | CutOff>;
  close(): void;
}

export interface WatchLimits {
  readonly max: number;
  readonly maxPerClient: number;
  readonly backlogBytesMax?: number;
}

export interface WatchStats {
  readonly watches: number;
  /** How many of the watches are behind, and so reading from the history. */
  readonly lagging: number;
  readonly backlogBytes: number;
  /**
   * Totals since startup: events that watches have read, and queues dropped because of the backlog
   * limit.
   */
  readonly events: number;
  readonly evictions: number;
}

/** The history begins after the start of a watch. */
export class CompactedError extends ServiceError {
  readonly oldestEtcdRevision: number;

  constructor(oldestRevision: number, oldestEtcdRevision: number) {
    const message = `changes are only kept from revision ${oldestRevision} onward; read the keys again and watch from there`;
    super('revision-compacted', message, { oldestRevision });
    this.oldestEtcdRevision = oldestEtcdRevision;
  }
}

/** The newest revision that must exist for a consumer to be at this position. */
export function lastRevisionSeen({ seen, n = 0 }: WatchPosition): number {
  return n > 0 ? seen + 1 : seen;
}

/** The version that a put has written; undefined in state format 1. */
export function versionOfEvent({ revision, change: { record } }: ChangeEvent): KeyVersion | undefined {
  return record && versionOfRecord(revision, record);
}
