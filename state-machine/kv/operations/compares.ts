/** The compares of a transaction, and how to evaluate them for one key. */

import type { Int64 } from '../codec/integers.js';
import { etcdRevisionOf } from '../layout/etcd-revision.js';
import { decodeHeader, decodeMetadata, identifyRecord, leaseOf } from '../layout/records.js';
import type { KeyOrRange } from './operation.js';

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

/**
 * A compare on a range must hold for every key in it, except for `count`. An empty range counts as
 * a missing key.
 */
export type Compare = KeyOrRange & { readonly operator: Operator } &
  /** `count` is the number of keys. No other target notices a deletion or an expiry in a range. */
  (
    | { readonly target: NumberTarget | 'count'; readonly operand: Int64 }
    /** Never holds for a missing key. Values are ordered by their bytes. */
    | { readonly target: 'value'; readonly operand: Uint8Array }
  );

/** Either side of a compare: a number, or the bytes of a value. */
export type Operand = Compare['operand'];

export const NUMBER_READERS: Readonly<Record<NumberTarget, (record: Buffer) => Int64>> = {
  version: (record) => decodeMetadata(record).version,
  revision: (record) => decodeHeader(record).revision,
  createRevision: (record) => decodeMetadata(record).created.revision,
  lease: leaseOf,
  etcdRevision: (record) => identifyRecord(record).etcdRevision,
  etcdCreateRevision: (record) => etcdRevisionOf(decodeMetadata(record).created),
};

/** Orders two numbers or two values. The result is negative if `one` is smaller, and 0 if equal. */
export function compareOperands(one: Operand, other: Operand): number {
  if (typeof one === 'object' && typeof other === 'object') return Buffer.compare(one, other);
  return one < other ? -1 : one > other ? 1 : 0;
}

const ACCEPTS: Readonly<Record<Operator, (order: number) => boolean>> = {
  '=': (order) => order === 0,
  '!=': (order) => order !== 0,
  '<': (order) => order < 0,
  '>': (order) => order > 0,
};

export function holdsFor({ operator, operand }: Compare, actual: Operand): boolean {
  return ACCEPTS[operator](compareOperands(actual, operand));
}

export function holdsForMissingKey(compare: Compare): boolean {
  return compare.target !== 'value' && holdsFor(compare, 0);
}
