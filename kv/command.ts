/** The commands of the state machine, their results, and their limits. */

import type { LockRequest, UnlockRequest } from '../api/types/locks.js';
import type { LeaseId } from './codec/integers.js';
import type { AuthCommand, AuthResult } from './commands/auth.js';
import type { ChainHash } from './hash-chain.js';
import type { CompareTxnCommand, CompareTxnResult } from './compare-txn/command.js';
import type { QuotaCommand, QuotaResult } from './keys/quotas.js';
import type { BlobRef } from './keys/records.js';
import type {
  CheckFailed,
  ExpireOp,
  OpRefusal,
  KeyOp,
  TxnEntry,
  Increment,
  Options,
} from './operations/operation.js';
import type {
  ClaimCommand,
  ClaimResult,
  ConvertJobsCommand,
  FollowLinksCommand,
  EnqueueCommand,
  EnqueueResult,
  JobOpResult,
  SettleCommand,
  SettleResult,
  DrainCommand,
} from './queues/command.js';
import type { SessionTag } from './sessions/session-rows.js';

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

/** Holds if the key is at this revision; 0 requires that the key does not exist. */
export interface Check {
  readonly key: string;
  readonly revision: number;
}

/** Runs all `ops` in order if all `checks` and their own conditions hold, and none otherwise. */
export interface TxnCommand {
  readonly op: 'txn';
  /** `TXN_CHECKS_MAX` at most. */
  readonly checks: readonly Check[];
  /** `TXN_OPS_MAX` at most. */
  readonly ops: readonly KeyOp[];
  readonly session?: SessionTag;
}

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

/** Takes a lock, or one of the `permits` of a semaphore (`commands/locks.ts`). */
export interface LockCommand extends LockRequest {
  readonly op: 'lock';
  readonly session?: SessionTag;
}

/** Without an `id`, it only drops the waiters whose time is up. */
export interface UnlockCommand extends Omit<UnlockRequest, 'id'> {
  readonly op: 'unlock';
  readonly id?: string;
  readonly session?: SessionTag;
}

/** A command that a client sends to change keys, and may retry within a session. */
export type Update =
  | Write
  | IncrementCommand
  | ExpireCommand
  | LockCommand
  | UnlockCommand
  | TxnCommand
  | CompareTxnCommand
  | EnqueueCommand
  | ClaimCommand
  | SettleCommand
  | DrainCommand
  | DeletePrefixCommand;

/** The updates of one key or queue that may be operations of a pipeline. */
export type KeyUpdate = Extract<Update, { readonly key: string }>;

/**
 * Deletes those of the given keys that have expired, and before format 6 are still at the given
 * revision. Without keys, it only advances log time.
 */
export interface ExpireKeysCommand {
  readonly op: 'expire-keys';
  readonly keys: readonly Check[];
}

/** Before format 5, removes the oldest revisions from the history; they are listed in order. */
export interface TrimHistoryCommand {
  readonly op: 'trim-history';
  readonly revisions: readonly number[];
  /**
   * The total size of their rows and blobs. The command carries this and the list of blobs, so that
   * no node has to read those rows again.
   */
  readonly bytes: number;
  readonly values: readonly BlobRef[];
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
  /** From format 5 on; as in `wall-clock`, so that even the first write has a time. */
  readonly wallClockOffsetMs?: number;
}

/** Sets the time of day, for later revisions. */
export interface WallClockCommand {
  readonly op: 'wall-clock';
  /** The time of day minus log time. */
  readonly offsetMs: number;
  /** Present while that time is in doubt: how far it may be ahead. With 0, it may be behind. */
  readonly doubtMs?: number | undefined;
  /** Only in doubt: how far that time may be behind, if the wall clocks tell. */
  readonly behindMs?: number | undefined;
}

/** Restarts the time to live of a lease. */
export interface Renewal {
  readonly id: LeaseId;
  /** The lease has only this long from now on, if that is less than its time to live. */
  readonly ttlLeftMs?: number;
}

/** Removes the next rows of the pending delete of that revision (`large-entries/purge.ts`). */
export interface PurgeCommand {
  readonly op: 'purge';
  readonly revision: number;
  readonly rowsMax: number;
}

export type Command =
  | Update
  /** Opens a session. The command carries the limits, so that all nodes use the same ones. */
  | {
      readonly op: 'register';
      /** The session expires after being idle for this long, in log time. */
      readonly ttlMs: number;
      /** The command fails if this many sessions are already open. */
      readonly sessionsMax: number;
    }
  /** Removes those of the given sessions that have expired. */
  | { readonly op: 'close-session'; readonly clientId: number }
  | { readonly op: 'expire-sessions'; readonly clientIds: readonly number[] }
  | ExpireKeysCommand
  | PurgeCommand
  | ConvertJobsCommand
  | FollowLinksCommand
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
  /** Creates a lease (`leases.ts`). */
  | { readonly op: 'grant-lease'; readonly id: LeaseId; readonly ttlMs: number }
  /** Restarts the time to live of a lease. */
  | { readonly op: 'keep-alive'; readonly id: LeaseId }
  /** The keep-alives of many leases, `RENEWALS_MAX` at most. */
  | { readonly op: 'renew-leases'; readonly renewals: readonly Renewal[] }
  /** Deletes a lease and its keys; with `isExpired`, only if the lease has expired. */
  | { readonly op: 'end-lease'; readonly id: LeaseId; readonly isExpired: boolean };

/** A command as it is in the log. */
export type LoggedCommand = Command & {
  /** The revision at which its client's rights were checked; absent for a command of a node. */
  readonly authRevision?: number;
};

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
  /** No key of the lock has the value of a lock. */
  | LockRefusal<'holds-data'>;

interface LockRefusal<Status> {
  readonly status: Status;
  readonly revision: number;
  /** The place in the queue, from 1; 0 for none. */
  readonly position: number;
  /** That of the first key; 0 if it is missing. */
  readonly currentRevision: number;
}

export interface UnlockResult {
  readonly status: 'unlocked';
  readonly revision: number;
  readonly isReleased: boolean;
}

export type TxnOpResult =
  | JobOpResult
  | { readonly status: 'prefix-deleted'; readonly deleted: number }
  | { readonly status: 'found'; readonly count: number; readonly entries: readonly TxnEntry[] }
  | { readonly status: 'incremented'; readonly value: number }
  | { readonly status: 'incremented-with-ttl'; readonly value: number; readonly ttlMs: number }
  | { readonly status: 'set' | 'deleted' | 'not-found' | 'missing' }
  | { readonly status: 'got'; readonly revision: number; readonly ttlMs?: number; readonly value: Buffer };

export type TxnResult =
  /** One result per operation, in order. All its writes have this revision. */
  | { readonly status: 'txn'; readonly revision: number; readonly results: readonly TxnOpResult[] }
  | CheckFailed;

export interface DeletePrefixResult {
  readonly status: 'prefix-deleted';
  readonly revision: number;
  readonly deleted: number;
}

/** The results with which each update is answered. */
interface UpdateResults {
  readonly set: WriteResult;
  readonly delete: WriteResult;
  readonly increment: IncrementResult;
  readonly expire: ExpireResult;
  readonly enqueue: EnqueueResult;
  readonly claim: ClaimResult;
  readonly settle: SettleResult;
  readonly drain: SettleResult;
  readonly lock: LockResult;
  readonly unlock: UnlockResult;
  readonly txn: TxnResult;
  readonly 'compare-txn': Exclude<CompareTxnResult, OpRefusal | CheckFailed>;
  readonly 'delete-prefix': DeletePrefixResult;
}

export type ResultOf<C extends Update> = UpdateResults[C['op']];

export type UpdateResult = ResultOf<Update> | OpRefusal;

export type CommandResult =
  | UpdateResult
  | AuthResult
  | QuotaResult
  /** Rights have changed since its `authRevision`; nothing changed, and no session stores this. */
  | { readonly status: 'rights-changed' }
  /** The session is unknown or has expired, or the client has already acknowledged this result. */
  | { readonly status: 'session-expired' }
  /** The sequence number was used for another update, or is too far ahead of `lowestPending`. */
  | { readonly status: 'session-conflict' }
  | { readonly status: 'registered'; readonly clientId: number }
  | { readonly status: 'sessions-full' }
  | { readonly status: 'marked'; readonly chain: ChainHash }
  /** The format of the state from now on. */
  | { readonly status: 'upgraded'; readonly format: number }
  | { readonly status: 'granted'; readonly id: LeaseId; readonly ttlMs: number }
  | { readonly status: 'lease-exists' }
  | { readonly status: 'leases-full' }
  | { readonly status: 'kept-alive'; readonly ttlMs: number }
  /** The time to live of each lease; 0 if there is none. */
  | { readonly status: 'renewed'; readonly ttlsMs: readonly number[] }
  | { readonly status: 'lease-ended'; readonly revision: number; readonly deleted: number }
  | { readonly status: 'attested'; readonly node: string; readonly index: number; readonly chain: ChainHash }
  /** `isRaised` is false if the history was compacted that far already. */
  | { readonly status: 'compacted'; readonly isRaised: boolean }
  | { readonly status: 'clock-set' }
  /** The number of sessions, keys or revisions that were removed. */
  | { readonly status: 'expired'; readonly count: number };

/** The total size of the values that a transaction may read, since they are part of its result. */
export const TXN_READ_BYTES_MAX = 1024 * 1024;

/**
 * The total size of the values that a transaction may write, since every log entry must fit into
 * one message to a follower.
 */
export const TXN_WRITE_BYTES_MAX = 64 * 1024 * 1024;

/** The read limit within a session, which stores the result, before state format 5. */
export const TXN_SESSION_READ_BYTES_MAX = 16 * 1024;

/**
 * The limits of a prefix delete: the number of keys, their size, and the size of their values. They
 * bound memory use and the time to apply one entry, during which the node is unresponsive.
 */
export const PREFIX_KEYS_MAX = 10_000;
export const PREFIX_KEY_BYTES_MAX = 4 * 1024 * 1024;
export const PREFIX_VALUE_BYTES_MAX = 64 * 1024 * 1024;

/** The most revisions that one entry may trim from the history. */
export const TRIM_REVISIONS_MAX = 256;

/** The most keys that one entry may expire. */
export const EXPIRE_KEYS_MAX = 256;

/** The most leases that one entry may renew. */
export const RENEWALS_MAX = 1024;
