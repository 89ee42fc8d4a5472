/** `delete`: removes one key, or those of a range. */

import { WRITE_OPTIONS } from '../../../api/write-options.js';
import { PRESENT, concat, struct } from '../codec/fields.js';
import { findKey, removeKey } from '../keys/keys.js';
import { KEYS, optionsField } from './codec.js';
import type { PlainOperation } from './definition.js';
import { pickDeferredExpired, type DeleteOp } from './operation.js';
import { meetsConditions } from './set.js';

export const DELETE: PlainOperation<DeleteOp> = {
  feature: 'base',
  options: WRITE_OPTIONS.delete,
  codec: concat(
    concat(optionsField('delete'), struct<Pick<DeleteOp, 'previous'>>({ previous: [1, PRESENT] })),
    KEYS,
  ),
  access: (keys) => [{ right: 'write', keys }],
  plan: (op, known) =>
    'key' in op || known === undefined ? [op] : known.takeRange(op).map((key) => ({ op: 'delete', key })),
  readsValues: ({ previous }) => previous === true,
  holds: (workingSet, op) => !('key' in op) || meetsConditions(workingSet, op.key, op),
  *prepare(view, op) {
    const { previous = false } = op;
    const found = yield* view.findAll(op, previous);
    const { count, rows } = found;
    const live = 'key' in op ? rows : rows.filter((row) => !view.isExpired(row));
    if (previous) view.willReturn(live);
    for (const row of rows) view.write(row, undefined);
    return {
      execute({ workingSet }) {
        const entries = previous ? view.readEntries(live) : [];
        for (const row of rows) removeKey(workingSet, findKey(workingSet, workingSet.order.keyOfRow(row)));
        return { count: count - (rows.length - live.length), entries, ...pickDeferredExpired(found) };
      },
    };
  },
  result(outcome, op) {
    if (op.previous === true) return { status: 'found', ...outcome };
    if (!('key' in op))
      return { status: 'prefix-deleted', deleted: outcome.count, ...pickDeferredExpired(outcome) };
    return { status: outcome.count === 0 ? 'not-found' : 'deleted' };
  },
};
