/**
 * A transaction with compares, as in etcd: `then` is executed if all compares hold, otherwise
 * `else`. Requires state format 3.
 */

import type { CommandPosition } from './kv/layout/etcd-revision.js';
import type { SessionTag } from './kv/layout/session-rows.js';
import type { Compare } from './kv/operations/compares.js';
import type { CheckFailed } from './kv/operations/operation.js';
import type { JobOutcome } from './queues/command.js';
import type { KeyOp, TxnRefusal } from './operation.js';

export interface Branches {
  /** `TXN_CHECKS_MAX` at most. */
  readonly compares: readonly Compare[];
  /** `TXN_OPS_MAX` at most, like `else`. */
  readonly then: readonly (KeyOp | NestedTxn)[];
  readonly else: readonly (KeyOp | NestedTxn)[];
}

/**
 * As in etcd, its compares see the state before the outermost transaction. Requires state format 5.
 */
export interface NestedTxn extends Branches {
  readonly op: 'txn';
}

export interface CompareTxnCommand extends Branches {
  readonly op: 'compare-txn';
  readonly session?: SessionTag;
  /**
   * Compares of ranges only skip expired keys, and don't delete them, as before the feature
   * `rangeExpiry`. etcd's `Txn` sets this, since its clients don't retry a write.
   */
  readonly skipsExpired?: boolean;
}

/** The depth of nested transactions, and the compares and operations of all of them together. */
export const TXN_DEPTH_MAX = 128;
export const TXN_PARTS_MAX = 16_384;

export type TxnPart = Compare | KeyOp | NestedTxn;

/** Its compares and the operations of both branches, with those of nested transactions. */
export function partsOf(txn: Branches, parts: TxnPart[] = []): readonly TxnPart[] {
  parts.push(...txn.compares);
  for (const op of [...txn.then, ...txn.else]) {
    parts.push(op);
    if (op.op === 'txn') partsOf(op, parts);
  }
  return parts;
}

/** The operations on keys among `partsOf`. */
export function opsOf(txn: Branches): readonly KeyOp[] {
  return partsOf(txn).filter((part) => 'op' in part && part.op !== 'txn');
}

/** The compares among `partsOf`. */
export function comparesOf(txn: Branches): readonly Compare[] {
  return partsOf(txn).filter((part): part is Compare => !('op' in part));
}

/** Whether it needs the feature `countCompare`. */
export function comparesCount(txn: Branches): boolean {
  return comparesOf(txn).some(({ target }) => target === 'count');
}

export type CompareTxnResult =
  | {
      readonly status: 'compared';
      /** Whether the compares held. */
      readonly succeeded: boolean;
      readonly revision: number;
      /** The newest change that the results reflect: that of this transaction, if there is one. */
      readonly newest: CommandPosition;
      /**
       * One for each operation that was executed, in order. That of a nested transaction has the
       * count 1 if its compares held, and is followed by the results of its branch.
       */
      readonly results: readonly JobOutcome[];
    }
  /** Its positions are those in `opsOf`. */
  | CheckFailed
  | ExpiryBacklog
  | TxnRefusal;

/** The compared ranges have more expired keys than one entry may delete. A retry may succeed. */
export interface ExpiryBacklog {
  readonly status: 'expiry-backlog';
}

/**
 * The total size of the keys, values and metadata that a transaction may return before state format
 * 5, and from then on within a session.
 */
export const COMPARE_TXN_READ_BYTES_MAX = 4 * 1024 * 1024;
/** The same without a session, from state format 5 on. It must fit into a message between nodes. */
export const LARGE_TXN_READ_BYTES_MAX = 32 * 1024 * 1024;
