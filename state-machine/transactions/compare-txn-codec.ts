/** The binary encoding of a transaction with compares. */

import { TXN_CHECKS_MAX, TXN_OPS_MAX } from '../../api/limits.js';
import { CommandFormatError } from '../kv/codec/cursor.js';
import {
  INT64,
  UINT16,
  VALUE,
  concat,
  oneOf,
  readMany,
  struct,
  variants,
  type Field,
} from '../kv/codec/fields.js';
import { KEYS } from '../kv/operations/codec.js';
import { NUMBER_TARGETS, OPERATORS, type Compare } from '../kv/operations/compares.js';
import type { KeyOrRange } from '../kv/operations/operation.js';
import { TXN_DEPTH_MAX, TXN_PARTS_MAX, partsOf, type Branches, type NestedTxn } from '../compare-txn.js';
import type { KeyOp } from '../operation.js';
import { OP_CODECS } from '../operations.js';

type CompareHead = Pick<Compare, 'target' | 'operator'>;
const COMPARE_HEAD = concat<CompareHead, KeyOrRange>(
  struct({ target: oneOf(['value', ...NUMBER_TARGETS, 'count']), operator: oneOf(OPERATORS) }),
  KEYS,
);

const COMPARE: Field<Compare> = {
  write(compare, out) {
    COMPARE_HEAD.write(compare, out);
    if (compare.target === 'value') VALUE.write(compare.operand, out);
    else INT64.write(compare.operand, out);
  },
  read(cursor) {
    const head = COMPARE_HEAD.read(cursor);
    const operand = head.target === 'value' ? VALUE.read(cursor) : INT64.read(cursor);
    return Object.assign(head, { operand }) as Compare;
  },
};

function refuseDepth(): never {
  throw new CommandFormatError(`transactions are nested more than ${TXN_DEPTH_MAX} deep`);
}

/**
 * The lengths of the three lists (2 each), then all of their elements.
 *
 * @param opField returns the codec of an operation, given that of a nested transaction
 */
export function branchesField(
  opField: (nested: Field<Branches>) => Field<KeyOp | NestedTxn>,
  depth = 0,
): Field<Branches> {
  const op = opField(
    depth < TXN_DEPTH_MAX ? branchesField(opField, depth + 1) : { write: refuseDepth, read: refuseDepth },
  );
  return {
    write({ compares, then, else: otherwise }, out) {
      for (const { length } of [compares, then, otherwise]) UINT16.write(length, out);
      for (const compare of compares) COMPARE.write(compare, out);
      for (const one of [...then, ...otherwise]) op.write(one, out);
    },
    read(cursor) {
      const lengths = [cursor.uint16(), cursor.uint16(), cursor.uint16()] as const;
      const [compares, then, otherwise] = lengths;
      if (compares > TXN_CHECKS_MAX || Math.max(then, otherwise) > TXN_OPS_MAX)
        throw new CommandFormatError(`a transaction has too many parts: ${lengths.join(', ')}`);
      const txn = {
        compares: readMany(COMPARE, compares, cursor),
        then: readMany(op, then, cursor),
        else: readMany(op, otherwise, cursor),
      };
      if (depth === 0 && partsOf(txn).length > TXN_PARTS_MAX)
        throw new CommandFormatError(`a transaction has more than ${TXN_PARTS_MAX} compares and operations`);
      return txn;
    },
  };
}

export const COMPARE_TXN = branchesField((txn) => variants('op', { txn, ...OP_CODECS }));
