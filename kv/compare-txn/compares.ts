/** Evaluates the compares of a transaction, on the state before its first operation. */

import { etcdRevisionOf } from '../keys/etcd-revision.js';
import { recordOf, valueOf } from '../keys/keys.js';
import { decodeHeader, decodeMetadata } from '../keys/records.js';
import { fetchValues, type Reading } from '../reads.js';
import type { Row } from '../rows.js';
import type { Compare, NumberTarget, Operator } from './command.js';
import type { TxnView } from './txn-view.js';

type NumberCompare = Compare & { readonly target: NumberTarget };

/**
 * Whether all compares hold; undefined if they read too much to tell.
 *
 * @param bytesMax the total size of the values that they may read
 */
export function* evaluateCompares(
  view: TxnView,
  compares: readonly Compare[],
  bytesMax: number,
): Reading<boolean | undefined> {
  const { set } = view;
  let allHold = true;
  let bytes = 0;
  for (const compare of compares) {
    if (compare.target !== 'value') {
      allHold = (yield* holdsForNumbers(view, compare)) && allHold;
      continue;
    }
    const { rows } = yield* view.findFirst(compare);
    for (const row of rows) bytes += decodeHeader(recordOf(set, row)).valueBytes;
    if (bytes > bytesMax || view.isTooLarge) return undefined;
    yield* fetchValues(set, rows);
    const holdsFor = (row: Row): boolean =>
      OPERATIONS[compare.operator](Buffer.compare(valueOf(set, row), compare.operand), 0);
    allHold &&= rows.length > 0 && rows.every(holdsFor);
  }
  return view.isTooLarge ? undefined : allHold;
}

function* holdsForNumbers(view: TxnView, compare: NumberCompare): Reading<boolean> {
  const isTrue = OPERATIONS[compare.operator];
  let holds: boolean | undefined;
  const visit = (_row: Row, record: Buffer): void => {
    holds = holds !== false && isTrue(numberOf(record, compare.target), compare.operand);
  };
  if ('key' in compare) for (const row of view.findKey(compare.key).rows) visit(row, recordOf(view.set, row));
  else yield* view.scan(compare, visit);
  return holds ?? isTrue(0, compare.operand);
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

const OPERATIONS: Readonly<Record<Operator, (actual: number, operand: number) => boolean>> = {
  '=': (actual, operand) => actual === operand,
  '!=': (actual, operand) => actual !== operand,
  '<': (actual, operand) => actual < operand,
  '>': (actual, operand) => actual > operand,
};
