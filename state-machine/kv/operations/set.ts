/** `set`: writes one key. */

import { WRITE_OPTIONS } from '../../../api/write-options.js';
import { KEY, PRESENT, VALUE, concat, struct } from '../codec/fields.js';
import { findKey, recordOf, valueOf, putClientKey } from '../keys/keys.js';
import { checkAttach } from '../keys/leases.js';
import { leaseOf } from '../layout/records.js';
import type { ReadonlyWorkingSet } from '../working-set.js';
import { optionsField, withKeptLease, type StoredSet } from './codec.js';
import type { PlainOperation, PreparedOp } from './definition.js';
import type { Options, SetOp } from './operation.js';
import type { PlanningView } from './txn-view.js';

const EMPTY = Buffer.alloc(0);

export const SET: PlainOperation<SetOp> = {
  feature: 'base',
  options: WRITE_OPTIONS.set,
  codec: withKeptLease(
    concat(
      optionsField('set'),
      struct<Omit<StoredSet, keyof Options<'set'>>>({
        previous: [1, PRESENT],
        keepsLease: [2, PRESENT],
        key: KEY,
        value: [4, VALUE],
      }),
    ),
  ),
  access: (keys) => [{ right: 'write', keys }],
  plan: (op) => [op],
  readsValues,
  holds: (workingSet, op) => meetsConditions(workingSet, op.key, op),
  prepare: prepareSet,
  result: (outcome, { previous }) =>
    previous === true ? { status: 'found', ...outcome } : { status: 'set' },
};

export function prepareSet(view: PlanningView, op: SetOp): PreparedOp {
  const row = view.workingSet.order.keyRow(op.key);
  const rows = view.exists(row) ? [row] : [];
  if (readsValues(op)) view.willReturn(rows);
  if (op.value !== undefined || rows.length === 0) view.write(row, op.value ?? EMPTY);
  return {
    missingPrecondition: findMissingPrecondition(view.workingSet, op, rows.length > 0),
    execute({ workingSet }) {
      const entries = op.previous === true ? view.readEntries(rows) : [];
      const value = op.value ?? valueOf(workingSet, row);
      const lease = op.lease === 'kept' ? leaseOf(recordOf(workingSet, row)) : op.lease;
      putClientKey(workingSet, op.key, keepsNothing(op) ? op : { ...op, value, lease }, row);
      return { count: rows.length, entries };
    },
  };
}

export function meetsConditions(
  workingSet: ReadonlyWorkingSet,
  key: string,
  { ifRevision, ifAbsent = false, ifExists = false }: Pick<SetOp, 'ifRevision' | 'ifAbsent' | 'ifExists'>,
): boolean {
  if (ifRevision === undefined && !ifAbsent && !ifExists) return true;
  const revision = findKey(workingSet, key).header?.revision ?? 0;
  return (ifRevision ?? revision) === revision && (revision === 0 ? !ifExists : !ifAbsent);
}

function readsValues({ previous, value }: SetOp): boolean {
  return previous === true || value === undefined;
}

function keepsNothing(op: SetOp): op is SetOp & Options<'set'> & { readonly value: Uint8Array } {
  return op.value !== undefined && op.lease !== 'kept';
}

/** Keys that the same transaction attaches don't count toward a lease's key limit. */
function findMissingPrecondition(
  workingSet: ReadonlyWorkingSet,
  op: SetOp,
  exists: boolean,
): PreparedOp['missingPrecondition'] {
  const { key, lease = 0 } = op;
  if (!exists && !keepsNothing(op)) return { status: 'key-missing' };
  return lease === 0 || lease === 'kept'
    ? undefined
    : checkAttach(workingSet, lease, findKey(workingSet, key).record);
}
