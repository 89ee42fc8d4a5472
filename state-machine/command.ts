/** All commands of the log, and their results: those of the store, of queues, and transactions. */

import type { Logged, EntryOf } from './kv/apply.js';
import type {
  Write,
  IncrementCommand,
  ExpireCommand,
  LockCommand,
  UnlockCommand,
  DeletePrefixCommand,
  StoreCommand,
  WriteResult,
  IncrementResult,
  ExpireResult,
  LockResult,
  UnlockResult,
  DeletePrefixResult,
  StoreResult,
  CommandRefusal,
} from './kv/commands/command.js';
import type { SessionTag } from './kv/layout/session-rows.js';
import type { Check, CheckFailed } from './kv/operations/operation.js';
import type {
  EnqueueCommand,
  ClaimCommand,
  SettleCommand,
  DrainCommand,
  QueueCommand,
  EnqueueResult,
  ClaimResult,
  SettleResult,
} from './queues/command.js';
import type { CompareTxnCommand, CompareTxnResult, ExpiryBacklog } from './compare-txn.js';
import type { KeyOp, TxnOpResult, TxnRefusal } from './operation.js';

/** Runs all `ops` in order if all `checks` and their own conditions hold, and none otherwise. */
export interface TxnCommand {
  readonly op: 'txn';
  /** `TXN_CHECKS_MAX` at most. */
  readonly checks: readonly Check[];
  /** `TXN_OPS_MAX` at most. */
  readonly ops: readonly KeyOp[];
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

export type Command = Update | StoreCommand | QueueCommand;

/**
 * The session of a command that a node has built for a client's request. It is in the command's
 * header, so any command can have it. Two attempts of one request may yield different commands,
 * such as grants with different lease ids, so the session compares the requests instead.
 */
export interface HeaderSession {
  readonly session: SessionTag;
  /** A hash of the client's request. */
  readonly fingerprint: number;
}

export function hasHeaderSession<C extends Command>(command: C): command is C & HeaderSession {
  return 'fingerprint' in command;
}

export type LoggedCommand = Logged<Command>;
export type CommandEntry = EntryOf<Command>;

export type TxnResult =
  /** One result per operation, in order. All its writes have this revision. */
  | { readonly status: 'txn'; readonly revision: number; readonly results: readonly TxnOpResult[] }
  | CheckFailed;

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
  readonly 'compare-txn': Extract<CompareTxnResult, { readonly status: 'compared' }>;
  readonly 'delete-prefix': DeletePrefixResult;
}

export type ResultOf<C extends Update> = UpdateResults[C['op']];

export type UpdateResult = ResultOf<Update> | TxnRefusal;

export type CommandResult = UpdateResult | ExpiryBacklog | StoreResult | CommandRefusal;

/** The total size of the values that a transaction may read, since they are part of its result. */
export const TXN_READ_BYTES_MAX = 1024 * 1024;

/** The read limit within a session, which stores the result, before state format 5. */
export const TXN_SESSION_READ_BYTES_MAX = 16 * 1024;
