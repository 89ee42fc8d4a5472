/**
 * A transaction with compares, as in etcd: `then` is carried out if all compares hold, else `else`.
 * It exists since the third format of the state.
 */

import type { SessionTag } from '../command.js';
import type { CommandPosition } from '../keys/etcd-revision.js';
import type { Origin } from '../keys/records.js';
import type { KeyRange } from '../rows.js';

export type Keys = { readonly key: string } | KeyRange;

export const OPERATORS = ['=', '!=', '<', '>'] as const;
export type Operator = (typeof OPERATORS)[number];

/** What is compared with a number. Those of a missing key are 0. */
export const NUMBERS = [
  'version',
  'revision',
  'createRevision',
  'lease',
  'etcdRevision',
  'etcdCreateRevision',
] as const;
export type NumberTarget = (typeof NUMBERS)[number];

/** Of a range, it has to hold for every key; a range without keys counts as a missing key. */
export type Compare = Keys & { readonly operator: Operator } & (
    | { readonly target: NumberTarget; readonly operand: number }
    /** Never holds for a missing key. Values are ordered by their bytes. */
    | { readonly target: 'value'; readonly operand: Uint8Array }
  );

/** Each sees what those before it have done. `previous`: returns the entries that it replaces. */
export type CompareTxnOp =
  /** Returns the first `limit` entries; absent: all. */
  | (Keys & { readonly op: 'get'; readonly limit?: number })
  | (Keys & { readonly op: 'delete'; readonly previous?: boolean })
  | {
      readonly op: 'set';
      readonly key: string;
      /** Absent: the key keeps its value. */
      readonly value?: Uint8Array;
      readonly ttlMs?: number;
      readonly lease?: number | 'kept';
      readonly previous?: boolean;
    };

export interface CompareTxnCommand {
  readonly op: 'compare-txn';
  /** `TXN_CHECKS_MAX` at most. */
  readonly compares: readonly Compare[];
  /** `TXN_OPS_MAX` at most, as of `else`. */
  readonly then: readonly CompareTxnOp[];
  readonly else: readonly CompareTxnOp[];
  readonly session?: SessionTag;
}

/** An entry as an operation has read it. */
export interface TxnEntry extends Origin {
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
      /** One for each operation that was carried out, in order. */
      readonly results: readonly CompareTxnOpResult[];
    }
  /** What it reads or deletes is more than one entry may; nothing changed. */
  | { readonly status: 'too-large' }
  /** A key that was to keep its value or lease is missing; nothing changed. */
  | { readonly status: 'key-missing' };

/** Keys, values and metadata of the entries that one transaction returns, in bytes. */
export const COMPARE_TXN_READ_BYTES_MAX = 4 * 1024 * 1024;
