/**
 * A transaction with compares, as in etcd: `then` is executed if all compares hold, otherwise
 * `else`. Requires state format 3.
 */

import type { CommandPosition } from '../keys/etcd-revision.js';
import type { KeyMetadata } from '../keys/records.js';
import type { KeyRange } from '../rows.js';
import type { SessionTag } from '../sessions/session-rows.js';

export type KeyOrRange = { readonly key: string } | KeyRange;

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
    | { readonly target: NumberTarget; readonly operand: number }
    /** Never holds for a missing key. Values are ordered by their bytes. */
    | { readonly target: 'value'; readonly operand: Uint8Array }
  );

/** Each operation sees the effects of earlier ones. `previous` returns the replaced entries. */
export type CompareTxnOp =
  /** Returns the first `limit` entries; by default all. */
  | (KeyOrRange & { readonly op: 'get'; readonly limit?: number })
  | (KeyOrRange & { readonly op: 'delete'; readonly previous?: boolean })
  | {
      readonly op: 'set';
      readonly key: string;
      /** If absent, the key keeps its value. */
      readonly value?: Uint8Array;
      readonly ttlMs?: number;
      readonly lease?: number | 'kept';
      readonly previous?: boolean;
    };

export interface CompareTxnCommand {
  readonly op: 'compare-txn';
  /** `TXN_CHECKS_MAX` at most. */
  readonly compares: readonly Compare[];
  /** `TXN_OPS_MAX` at most, like `else`. */
  readonly then: readonly CompareTxnOp[];
  readonly else: readonly CompareTxnOp[];
  readonly session?: SessionTag;
}

/** Its compares and the operations of both branches. */
export function partsOf(txn: CompareTxnCommand): readonly (Compare | CompareTxnOp)[] {
  return [...txn.compares, ...txn.then, ...txn.else];
}

/** A key with its value and metadata, as read by an operation. */
export interface TxnEntry extends KeyMetadata {
  readonly key: string;
  readonly value: Buffer;
  readonly revision: number;
  readonly ttlMs?: number;
}

export interface CompareTxnOpResult {
  /** The number of keys that the operation has found. */
  readonly count: number;
  readonly entries: readonly TxnEntry[];
}

export type CompareTxnResult =
  | {
      readonly status: 'compared';
      /** Whether the compares held. */
      readonly succeeded: boolean;
      readonly revision: number;
      /** The newest change that the results reflect: that of this transaction, if there is one. */
      readonly newest: CommandPosition;
      /** One for each operation that was executed, in order. */
      readonly results: readonly CompareTxnOpResult[];
    }
  /** It reads or deletes more than one entry may; nothing changed. */
  | { readonly status: 'too-large' }
  /** A key that should keep its value or lease does not exist; nothing changed. */
  | { readonly status: 'key-missing' };

/** The total size of the keys, values and metadata that one transaction may return. */
export const COMPARE_TXN_READ_BYTES_MAX = 4 * 1024 * 1024;
/** The same from state format 5 on. The result must fit into one message between nodes. */
export const LARGE_TXN_READ_BYTES_MAX = 32 * 1024 * 1024;
