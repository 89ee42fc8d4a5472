/**
 * A transaction with compares, as in etcd: `then` is executed if all compares hold, otherwise
 * `else`. Requires state format 3.
 */

import type { Int64 } from '../codec/integers.js';
import type { CommandPosition } from '../keys/etcd-revision.js';
import type { KeyOrRange, OpOutcome, OpRefusal, KeyOp, CheckFailed } from '../operations/operation.js';
import type { SessionTag } from '../sessions/session-rows.js';

export const OPERATORS = ['=', '!=', '<', '>'] as const;
export type Operator = (typeof OPERATORS)[number];

/** The numeric targets of a compare. For a missing key they are all 0. */
export const NUMBER_TARGETS = [
  'version',
  'revision',
  'createRevision',
  'lease',
  'etcdRevision',
  'etcdCreateRevision',
] as const;
export type NumberTarget = (typeof NUMBER_TARGETS)[number];

/** For a range, it must hold for every key; an empty range counts as a missing key. */
export type Compare = KeyOrRange & { readonly operator: Operator } & (
    | { readonly target: NumberTarget; readonly operand: Int64 }
    /** Never holds for a missing key. Values are ordered by their bytes. */
    | { readonly target: 'value'; readonly operand: Uint8Array }
  );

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
      readonly results: readonly OpOutcome[];
    }
  /** Its positions are those in `opsOf`. */
  | CheckFailed
  | OpRefusal;

/**
 * The total size of the keys, values and metadata that a transaction may return before state format
 * 5, and from then on within a session.
 */
export const COMPARE_TXN_READ_BYTES_MAX = 4 * 1024 * 1024;
/** The same without a session, from state format 5 on. It must fit into a message between nodes. */
export const LARGE_TXN_READ_BYTES_MAX = 32 * 1024 * 1024;
