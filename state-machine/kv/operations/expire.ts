/**
 * `expire`: sets or removes the deadline of an existing key. Records never change, since the
 * history and watches refer to them. So the operation writes the key again, with the same value and
 * lease.
 */

import { WRITE_OPTIONS } from '../../../api/write-options.js';
import { concat } from '../codec/fields.js';
import { removeExpiredKeys } from '../keys/expiry.js';
import { recordOf, valueOf, putClientKey } from '../keys/keys.js';
import { leaseOf } from '../layout/records.js';
import { NAMED_KEY, optionsField } from './codec.js';
import type { PlainOperation } from './definition.js';
import type { ExpireOp, OpOutcome } from './operation.js';

const MISSING: OpOutcome = { count: 0, entries: [] };

export const EXPIRE: PlainOperation<ExpireOp> = {
  feature: 'expire',
  options: WRITE_OPTIONS.expire,
  codec: concat(optionsField('expire'), NAMED_KEY),
  access: (keys) => [{ right: 'write', keys }],
  plan: ({ key }) => [{ op: 'set', key }],
  prepare(view, op) {
    const row = view.workingSet.order.keyRow(op.key);
    if (!view.exists(row)) return { execute: () => MISSING };
    // Treat an expired key as missing, however late the leader would remove it. Delete it here too,
    // so that no later read finds a key that this result reports as missing.
    if (view.isOverdue(row)) {
      view.write(row, undefined);
      return {
        *execute({ workingSet }) {
          yield* removeExpiredKeys(workingSet, [op.key]);
          return MISSING;
        },
      };
    }
    view.willCopy(row);
    return {
      execute({ workingSet }) {
        putClientKey(workingSet, op.key, {
          ...op,
          value: valueOf(workingSet, row),
          lease: leaseOf(recordOf(workingSet, row)),
        });
        return { count: 1, entries: [] };
      },
    };
  },
  result: ({ count }) => ({ status: count === 0 ? 'missing' : 'set' }),
};
