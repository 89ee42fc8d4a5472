/**
 * What a transaction with compares does. All of it is decided when the entry is applied: nothing
 * comes between the compares and the operations.
 */

import { TXN_SESSION_READ_BYTES_MAX, type LeaseFault } from '../command.js';
import {
  findEntry,
  putEntry,
  recordOf,
  removeEntry,
  ttlLeftMs,
  valueOf,
  valueRowOf,
} from '../keys/entries.js';
import { REVISION_ROW, readPosition, type CommandPosition } from '../keys/etcd-revision.js';
import { decodeHeader, decodeOrigin, leaseOf } from '../keys/records.js';
import { keyOfRow, keyRow, type KeyRange, type Row } from '../rows.js';
import { leaseFault } from '../txn.js';
import type { WorkingSet } from '../working-set.js';
import type {
  CompareTxnCommand,
  CompareTxnOp,
  CompareTxnOpResult,
  CompareTxnResult,
  Keys,
  TxnEntry,
} from './command.js';
import { COMPARE_TXN_READ_BYTES_MAX } from './command.js';
import { holds, rowsOf } from './compares.js';

type SetOp = CompareTxnOp & { readonly op: 'set' };

/** What an entry takes in a result beside its key and value. */
const ENTRY_BYTES = 64;

/** To be read next: these rows, and the headers of all keys in these ranges. */
export interface NextReads {
  readonly rows?: readonly Row[];
  readonly ranges?: readonly KeyRange[];
}

/** Whether applying it reads more than the headers of the keys that it names. */
export function readsFurther({ compares, then, else: otherwise }: CompareTxnCommand): boolean {
  return (
    compares.some((compare) => !('key' in compare) || compare.target === 'value') ||
    [...then, ...otherwise].some((op) => !('key' in op) || returnsEntries(op) || keepsValue(op))
  );
}

/**
 * What applying it reads beside the headers of the keys that it names, step by step: each is to be
 * in `set` before the next one is asked for.
 */
export function* readsOf(set: WorkingSet, txn: CompareTxnCommand): Generator<NextReads, void> {
  yield { ranges: rangesOf(txn.compares) };
  const compared = rowsCompared(set, txn);
  if (bytesOf(set, compared) > COMPARE_TXN_READ_BYTES_MAX) return;
  yield { rows: compared.map((row) => valueRowOf(set, row)) };
  const { ops } = branchOf(set, txn);
  yield { ranges: rangesOf(ops) };
  const { bytes, stored } = planOf(set, ops);
  if (bytes <= bytesMax(txn)) yield { rows: stored.map((row) => valueRowOf(set, row)) };
}

function rangesOf(named: readonly Keys[]): readonly KeyRange[] {
  return named.flatMap((keys) => ('key' in keys ? [] : [keys]));
}

/** The rows of the keys whose values are compared. */
function rowsCompared(set: WorkingSet, { compares }: CompareTxnCommand): readonly Row[] {
  return compares.flatMap((compare) => (compare.target === 'value' ? rowsOf(set, compare) : []));
}

function bytesOf(set: WorkingSet, rows: readonly Row[]): number {
  return rows.reduce((sum, row) => sum + decodeHeader(recordOf(set, row)).valueBytes, 0);
}

function branchOf(
  set: WorkingSet,
  { compares, then, else: otherwise }: CompareTxnCommand,
): { readonly succeeded: boolean; readonly ops: readonly CompareTxnOp[] } {
  const succeeded = compares.every((compare) => holds(set, compare));
  return { succeeded, ops: succeeded ? then : otherwise };
}

/** A session keeps the result. */
function bytesMax({ session }: CompareTxnCommand): number {
  return session === undefined ? COMPARE_TXN_READ_BYTES_MAX : TXN_SESSION_READ_BYTES_MAX;
}

/** Known before anything is changed, so that nothing has to be undone. */
interface Plan {
  /** For each operation, the rows of the keys that it finds, in order. */
  readonly found: readonly (readonly Row[])[];
  /** Of the entries that are read. */
  readonly bytes: number;
  /** Those of them that the transaction has not written itself. */
  readonly stored: readonly Row[];
}

function planOf(set: WorkingSet, ops: readonly CompareTxnOp[]): Plan {
  const written = new Map<Row, number | undefined>();
  const stored = new Set<Row>();
  let bytes = 0;
  const lengthOf = (rows: readonly Row[]): number =>
    rows.reduce((sum, row) => sum + (written.get(row) ?? bytesOf(set, [row])), 0);
  const found = ops.map((op) => {
    const rows = rowsOf(set, op, written);
    const read = keepsValue(op) ? rows : returned(op, rows);
    bytes += lengthOf(read);
    for (const row of read) {
      bytes += ENTRY_BYTES + row.length;
      if (!written.has(row)) stored.add(row);
    }
    if (op.op === 'delete') for (const row of rows) written.set(row, undefined);
    if (op.op === 'set') written.set(keyRow(op.key), op.value?.length ?? lengthOf(rows));
    return rows;
  });
  return { found, bytes, stored: [...stored] };
}

function returnsEntries(op: CompareTxnOp): boolean {
  return op.op === 'get' || op.previous === true;
}

/** The rows of the entries that the operation returns. */
function returned(op: CompareTxnOp, rows: readonly Row[]): readonly Row[] {
  if (!returnsEntries(op)) return [];
  return op.op === 'get' ? rows.slice(0, op.limit) : rows;
}

function keepsValue(op: CompareTxnOp): boolean {
  return op.op === 'set' && op.value === undefined;
}

export function applyCompareTxn(set: WorkingSet, txn: CompareTxnCommand): CompareTxnResult | LeaseFault {
  if (bytesOf(set, rowsCompared(set, txn)) > COMPARE_TXN_READ_BYTES_MAX) return { status: 'too-large' };
  const { succeeded, ops } = branchOf(set, txn);
  const { found, bytes } = planOf(set, ops);
  if (bytes > bytesMax(txn)) return { status: 'too-large' };
  const keeps = (op: CompareTxnOp): boolean => keepsValue(op) || (op.op === 'set' && op.lease === 'kept');
  if (ops.some((op, at) => keeps(op) && found[at]?.length === 0)) return { status: 'key-missing' };
  const fault = leaseFault(set, ops);
  if (fault !== undefined) return fault;
  const results = ops.map((op, at): CompareTxnOpResult => {
    const rows = found[at] ?? [];
    const entries = returned(op, rows).map((row) => entryOf(set, row));
    if (op.op === 'delete') for (const row of rows) removeEntry(set, findEntry(set, keyOfRow(row)));
    if (op.op === 'set') applySet(set, op);
    return { count: rows.length, entries };
  });
  // No other command shares its entry.
  const { revision, notedCount } = set;
  const newest = notedCount > 0 ? { revision, commandIndex: 0 } : newestBefore(set);
  return { status: 'compared', succeeded, revision, newest, results };
}

function applySet(set: WorkingSet, { key, value, ttlMs, lease }: SetOp): void {
  const found = findEntry(set, key);
  putEntry(set, found, {
    value: value ?? valueOf(set, found.row),
    ttlMs,
    lease: lease === 'kept' ? leaseOf(recordOf(set, found.row)) : lease,
  });
}

function newestBefore(set: WorkingSet): CommandPosition {
  const { revision, commandIndex } = set.newestChange;
  if (revision > 0) return { revision, commandIndex };
  const record = set.get(REVISION_ROW);
  return record === undefined ? { revision: 0, commandIndex: 0 } : readPosition(record, 0);
}

function entryOf(set: WorkingSet, row: Row): TxnEntry {
  const record = recordOf(set, row);
  const { revision, deadlineMs } = decodeHeader(record);
  const ttlMs = ttlLeftMs(deadlineMs, set.logTimeMs);
  const entry = { key: keyOfRow(row), value: valueOf(set, row), revision, ...decodeOrigin(record) };
  return ttlMs === undefined ? entry : { ...entry, ttlMs };
}
