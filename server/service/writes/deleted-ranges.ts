/** Finds the ranges of keys that an applied command has deleted, for the audit trail. */

import type { Command, CommandResult } from '../../../state-machine/command.js';
import type { Branches } from '../../../state-machine/compare-txn.js';
import { type KeyRange, rangeOfPrefix } from '../../../state-machine/kv/key-order.js';

export interface DeletedRange {
  readonly range: KeyRange;
  readonly count: number;
  readonly revision: number;
}

const NONE: readonly DeletedRange[] = [];

/** Leaves out the ranges that had no keys. */
export function findDeletedRanges(command: Command, result: CommandResult): readonly DeletedRange[] {
  if (command.op === 'delete-prefix' && result.status === 'prefix-deleted' && result.deleted > 0)
    return [{ range: rangeOfPrefix(command.prefix), count: result.deleted, revision: result.revision }];
  if (command.op === 'txn' && result.status === 'txn') {
    const counts = result.results.map((one) =>
      'deleted' in one ? one.deleted : 'count' in one ? one.count : 0,
    );
    return findInOps(command.ops, counts.values(), result.revision);
  }
  if (command.op === 'compare-txn' && result.status === 'compared') {
    const counts = result.results.map(({ count }) => count);
    return findInOps(result.succeeded ? command.then : command.else, counts.values(), result.revision);
  }
  return NONE;
}

/** @param counts one for each executed operation, ordered as in `CompareTxnResult.results` */
function findInOps(
  ops: Branches['then'],
  counts: Iterator<number, undefined>,
  revision: number,
): DeletedRange[] {
  const found: DeletedRange[] = [];
  for (const op of ops) {
    const count = counts.next().value ?? 0;
    if (op.op === 'txn') found.push(...findInOps(count === 1 ? op.then : op.else, counts, revision));
    else if (op.op === 'delete' && !('key' in op) && count > 0) found.push({ range: op, count, revision });
  }
  return found;
}
