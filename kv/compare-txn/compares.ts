/** Evaluates the compares of a transaction, and finds the keys that it names. */

import { etcdRevisionOf } from '../keys/etcd-revision.js';
import { recordOf, valueOf } from '../keys/keys.js';
import { decodeHeader, decodeMetadata } from '../keys/records.js';
import { keyRow, type Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';
import type { Compare, KeyOrRange, NumberTarget, Operator } from './command.js';
import { WrittenRows } from './written-rows.js';

export function holds(set: WorkingSet, compare: Compare): boolean {
  const isTrue = OPERATIONS[compare.operator];
  const rows = rowsOf(set, compare);
  if (rows.length > 0) return rows.every((row) => isTrue(compareWithOperand(set, compare, row)));
  return compare.target !== 'value' && isTrue(0 - compare.operand);
}

/** Compares the key with the operand: negative, 0, or positive. */
function compareWithOperand(set: WorkingSet, compare: Compare, row: Row): number {
  if (compare.target === 'value') return Buffer.compare(valueOf(set, row), compare.operand);
  return numberOf(recordOf(set, row), compare.target) - compare.operand;
}

function numberOf(record: Buffer, target: NumberTarget): number {
  const { revision } = decodeHeader(record);
  const { version, lease, created, commandIndex } = decodeMetadata(record);
  const numbers: Record<NumberTarget, number> = {
    version,
    lease,
    revision,
    createRevision: created.revision,
    etcdRevision: etcdRevisionOf({ revision, commandIndex }),
    etcdCreateRevision: etcdRevisionOf(created),
  };
  return numbers[target];
}

const OPERATIONS: Readonly<Record<Operator, (difference: number) => boolean>> = {
  '=': (difference) => difference === 0,
  '!=': (difference) => difference !== 0,
  '<': (difference) => difference < 0,
  '>': (difference) => difference > 0,
};

/** The rows of the matching keys that exist after the writes in `written`, in order. */
export function rowsOf(set: WorkingSet, keys: KeyOrRange, written = new WrittenRows(set)): readonly Row[] {
  if ('key' in keys) return [keyRow(keys.key)].filter((row) => written.exists(row));
  return written.rowsIn(set.rowsIn(keys));
}
