/** The commands of the store, their results, and their limits. */

import type { LockRequest, UnlockRequest } from '../../../api/types/locks.js';
import type { LeaseId } from '../codec/integers.js';
import type { ChainHash } from '../hash-chain.js';
import type { RemovalResult } from '../keys/expiry.js';
import type { Renewal, LeaseResult } from '../keys/leases.js';
import type { QuotaCommand, QuotaResult } from '../keys/quotas.js';
import type { PurgeCommand } from '../large-entries/purge.js';
import type { SessionTag } from '../layout/session-rows.js';
import type { TrimHistoryCommand } from '../older-formats/history.js';
import type { DeferredExpired, ExpireOp, Increment, Options, Check } from '../operations/operation.js';
import type { RegisterResult, SessionRefusal } from '../sessions.js';
import type { AuthCommand, AuthResult } from './auth.js';
import type { KeepRuleResult, KeptCommand } from './kept.js';

/** Writes a key if all given conditions hold. */
export interface SetCommand extends Options<'set'> {
  readonly op: 'set';
  readonly key: string;
  readonly value: Uint8Array;
  readonly session?: SessionTag;
}

export interface DeleteCommand extends Options<'delete'> {
  readonly op: 'delete';
  readonly key: string;
  readonly session?: SessionTag;
}

/** A write of a single key. */
export type Write = SetCommand | DeleteCommand;

/**
 * Deletes all keys that start with the non-empty `prefix`, or none if they exceed the limits of one
 * entry (`PREFIX_KEYS_MAX`).
 */
export interface DeletePrefixCommand {
  readonly op: 'delete-prefix';
  readonly prefix: string;
  readonly session?: SessionTag;
}

export interface IncrementCommand extends Increment {
  readonly session?: SessionTag;
}

export interface ExpireCommand extends ExpireOp {
  readonly session?: SessionTag;
}

/** Takes a lock, or one of the `permits` of a semaphore (`locks.ts`). */
export interface LockCommand extends LockRequest {
  readonly op: 'lock';
  readonly session?: SessionTag;
}

/** Releases a lock. Without an `id`, the command only drops the waiters that have timed out. */
export interface UnlockCommand extends Omit<UnlockRequest, 'id'> {
  readonly op: 'unlock';
  readonly id?: string;
  readonly session?: SessionTag;
}

/**
 * Deletes the listed keys that have expired. Before format 6, a key must also still be at the
 * listed revision. With an empty list, the command only advances log time.
 */
export interface ExpireKeysCommand {
  readonly op: 'expire-keys';
  readonly keys: readonly Check[];
}

/** Publishes a node's state hash as of the `mark` command in entry `index`. Changes nothing. */
export interface AttestCommand {
  readonly op: 'attest';
  /** The id of the node. */
  readonly node: string;
  readonly index: number;
  readonly chain: ChainHash;
}

/**
 * Upgrades the state to the next format (`state-format.ts`), which every member must support. There
 * is no downgrade.
 */
export interface UpgradeCommand {
  readonly op: 'upgrade';
  readonly format: number;
  /**
   * Sets the time of day like `wall-clock`, so even the first write has a time. Format 5 and later.
   */
  readonly wallClockOffsetMs?: number;
}

/** Sets the time of day, for later revisions. */
export interface WallClockCommand {
  readonly op: 'wall-clock';
  /** The time of day minus log time. */
  readonly offsetMs: number;
  /**
   * Present while the time of day is uncertain: how far ahead it may be. 0 means it may be behind.
   */
  readonly doubtMs?: number | undefined;
  /** Only with `doubtMs`: how far behind the time of day may be, if the wall clocks show that. */
  readonly behindMs?: number | undefined;
}

/** The commands that need no table of operations (`table.ts`). */
export type StoreCommand =
  | LockCommand
  | UnlockCommand
  /** Opens a session. The command carries the limits, so that all nodes use the same ones. */
  | {
      readonly op: 'register';
      /** The session expires after being idle for this long, in log time. */
      readonly ttlMs: number;
      /** The command fails if this many sessions are already open. */
      readonly sessionsMax: number;
    }
  /** Ends a session before it expires. */
  | { readonly op: 'close-session'; readonly clientId: number }
  /** Replaces an entry that no node can apply, and closes the sessions that had writes in it. */
  | { readonly op: 'close-sessions'; readonly clientIds: readonly number[] }
  /** Removes those of the given sessions that have expired. */
  | { readonly op: 'expire-sessions'; readonly clientIds: readonly number[] }
  | ExpireKeysCommand
  | PurgeCommand
  | TrimHistoryCommand
  /** Asks every node for its state hash (`hash-chain.ts`) at this entry. Changes nothing. */
  | { readonly op: 'mark' }
  | AttestCommand
  | UpgradeCommand
  /** Drops the history before this etcd revision, on every node. */
  | { readonly op: 'compact'; readonly etcdRevision: number }
  | WallClockCommand
  /** From the next entry on, the history includes previous values. This can't be undone. */
  | { readonly op: 'keep-previous' }
  /** Records that the cluster has begun the archive with this id. */
  | { readonly op: 'record-archive'; readonly id: string }
  | AuthCommand
  | QuotaCommand
  | KeptCommand
  /** Creates a lease (`leases.ts`). */
  | { readonly op: 'grant-lease'; readonly id: LeaseId; readonly ttlMs: number }
  /** Restarts the time to live of a lease. */
  | { readonly op: 'keep-alive'; readonly id: LeaseId }
  /** The keep-alives of many leases, `RENEWALS_MAX` at most. */
  | { readonly op: 'renew-leases'; readonly renewals: readonly Renewal[] }
  /** Deletes a lease and its keys; with `isExpired`, only if the lease has expired. */
  | { readonly op: 'end-lease'; readonly id: LeaseId; readonly isExpired: boolean };

/**
 * The result of a write. It depends only on the state and the entry, so all nodes compute the same
 * one. `commandIndex` is the write's position in its entry; it is omitted if it is 0, and for a
 * retried write.
 */
export type WriteResult =
  | { readonly status: 'set'; readonly revision: number; readonly commandIndex?: number | undefined }
  | { readonly status: 'deleted'; readonly revision: number; readonly commandIndex?: number | undefined }
  | { readonly status: 'not-found'; readonly revision: number }
  /** The condition did not hold; nothing changed. `currentRevision` is 0 for a missing key. */
  | { readonly status: 'revision-mismatch'; readonly currentRevision: number };

export interface IncrementResult {
  readonly status: 'incremented';
  readonly revision: number;
  readonly value: number;
  /** The time that the key has left; absent if it does not expire, and before format 6. */
  readonly ttlMs?: number | undefined;
}

export type ExpireResult =
  | { readonly status: 'set'; readonly revision: number }
  | { readonly status: 'not-found'; readonly revision: number };

export type LockResult =
  /** `token` is the revision that created the key. */
  | { readonly status: 'locked'; readonly revision: number; readonly key: string; readonly token: number }
  | LockRefusal<'not-locked'>
  /** The lock's keys hold ordinary data instead of lock values. */
  | LockRefusal<'holds-data'>;

interface LockRefusal<Status> {
  readonly status: Status;
  readonly revision: number;
  /** The place in the queue, from 1; 0 for none. */
  readonly position: number;
  /** The revision of the lock's first key; 0 if that key is missing. */
  readonly currentRevision: number;
}

export interface UnlockResult {
  readonly status: 'unlocked';
  readonly revision: number;
  readonly isReleased: boolean;
}

export interface DeletePrefixResult extends DeferredExpired {
  readonly status: 'prefix-deleted';
  readonly revision: number;
  readonly deleted: number;
}

export type StoreResult =
  | LockResult
  | UnlockResult
  | AuthResult
  | QuotaResult
  | KeepRuleResult
  | RegisterResult
  | LeaseResult
  | RemovalResult
  | { readonly status: 'marked'; readonly chain: ChainHash }
  /** The format of the state from now on. */
  | { readonly status: 'upgraded'; readonly format: number }
  | { readonly status: 'attested'; readonly node: string; readonly index: number; readonly chain: ChainHash }
  /** `isRaised` is false if the history had already been compacted up to that revision. */
  | { readonly status: 'compacted'; readonly isRaised: boolean }
  | { readonly status: 'clock-set' };

/** Why a command was not run at all. No session stores this. */
export type CommandRefusal =
  | SessionRefusal
  /** Rights have changed since its `authRevision`. */
  | { readonly status: 'rights-changed' };

/** The most revisions that one entry may trim from the history. */
export const TRIM_REVISIONS_MAX = 256;

/** The most keys that one entry may expire. */
export const EXPIRE_KEYS_MAX = 256;

/** The most leases that one entry may renew. */
export const RENEWALS_MAX = 1024;
