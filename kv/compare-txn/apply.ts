/**
 * Applies a transaction with compares. Everything is decided when the entry is applied, so nothing
 * can happen between the compares and the operations.
 */

import { TXN_SESSION_READ_BYTES_MAX, type LeaseFailure } from '../command.js';
import { findKey, putKey, recordOf, removeKey, ttlLeftMs, valueOf, valueRowOf } from '../keys/keys.js';
import { REVISION_ROW, readPosition, type CommandPosition } from '../keys/etcd-revision.js';
import { decodeHeader, decodeMetadata, leaseOf } from '../keys/records.js';
import { keyOfRow, keyRow, type KeyRange, type Row } from '../rows.js';
import { checkLeases } from '../txn.js';
import type { WorkingSet } from '../working-set.js';
import type {
  CompareTxnCommand,
  CompareTxnOp,
  CompareTxnOpResult,
  CompareTxnResult,
  KeyOrRange,
  TxnEntry,
} from './command.js';
import { COMPARE_TXN_READ_BYTES_MAX } from './command.js';
import { holds, rowsOf } from './compares.js';
import { WrittenRows } from './written-rows.js';

type SetOp = CompareTxnOp & { readonly op: 'set' };

/** The size of an entry in a result, without its key and value. */
const ENTRY_BYTES = 64;

/** What to fetch next: these rows, and the headers of all keys in these ranges. */
interface FetchStep {
  readonly rows?: readonly Row[];
  readonly ranges?: readonly KeyRange[];
}

/** Whether applying it reads more than the headers of the keys that it names. */
export function needsMoreThanHeaders({ compares, then, else: otherwise }: CompareTxnCommand): boolean {
  return (
    compares.some((compare) => !('key' in compare) || compare.target === 'value') ||
    [...then, ...otherwise].some((op) => !('key' in op) || returnsEntries(op) || keepsValue(op))
  );
}

/**
 * Yields what the transaction reads besides the headers of the keys that it names. Each step must
 * be fetched into `set` before the next one is requested.
 */
export function* fetchSteps(set: WorkingSet, txn: CompareTxnCommand): Generator<FetchStep, void> {
  yield { ranges: rangesOf(txn.compares) };
  const compared = comparedRows(set, txn);
  if (bytesOf(set, compared) > COMPARE_TXN_READ_BYTES_MAX) return;
  yield { rows: compared.map((row) => valueRowOf(set, row)) };
  const { ops } = branchOf(set, txn);
  yield { ranges: rangesOf(ops) };
  const { bytes, stored } = planOf(set, ops);
  if (bytes <= bytesMax(txn)) yield { rows: stored.map((row) => valueRowOf(set, row)) };
}

function rangesOf(parts: readonly KeyOrRange[]): readonly KeyRange[] {
  return parts.flatMap((keys) => ('key' in keys ? [] : [keys]));
}

/** The rows of the keys whose values are compared. */
function comparedRows(set: WorkingSet, { compares }: CompareTxnCommand): readonly Row[] {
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

/** The limit is lower within a session, which stores the result. */
function bytesMax({ session }: CompareTxnCommand): number {
  return session === undefined ? COMPARE_TXN_READ_BYTES_MAX : TXN_SESSION_READ_BYTES_MAX;
}

/** Computed before any change, so that nothing has to be rolled back. */
interface Plan {
  /** For each operation, the rows of the keys that it finds, in order. */
  readonly found: readonly (readonly Row[])[];
  /** The total size of the entries that are read. */
  readonly bytes: number;
  /** The rows that are read from the state rather than from the transaction's own writes. */
  readonly stored: readonly Row[];
}

function planOf(set: WorkingSet, ops: readonly CompareTxnOp[]): Plan {
  const written = new WrittenRows(set);
  const stored = new Set<Row>();
  let bytes = 0;
  const lengthOf = (rows: readonly Row[]): number =>
    rows.reduce((sum, row) => sum + (written.lengthOf(row) ?? bytesOf(set, [row])), 0);
  const found = ops.map((op) => {
    const rows = rowsOf(set, op, written);
    const read = keepsValue(op) ? rows : returnedRows(op, rows);
    bytes += lengthOf(read);
    for (const row of read) {
      bytes += ENTRY_BYTES + row.length;
      if (!written.has(row)) stored.add(row);
    }
    if (op.op === 'delete') for (const row of rows) written.write(row, undefined);
    if (op.op === 'set') written.write(keyRow(op.key), op.value?.length ?? lengthOf(rows));
    return rows;
  });
  return { found, bytes, stored: [...stored] };
}

function returnsEntries(op: CompareTxnOp): boolean {
  return op.op === 'get' || op.previous === true;
}

/** The rows of the entries that the operation returns. */
function returnedRows(op: CompareTxnOp, rows: readonly Row[]): readonly Row[] {
  if (!returnsEntries(op)) return [];
  return op.op === 'get' ? rows.slice(0, op.limit) : rows;
}

function keepsValue(op: CompareTxnOp): boolean {
  return op.op === 'set' && op.value === undefined;
}

export function applyCompareTxn(set: WorkingSet, txn: CompareTxnCommand): CompareTxnResult | LeaseFailure {
  if (bytesOf(set, comparedRows(set, txn)) > COMPARE_TXN_READ_BYTES_MAX) return { status: 'too-large' };
  const { succeeded, ops } = branchOf(set, txn);
  const { found, bytes } = planOf(set, ops);
  if (bytes > bytesMax(txn)) return { status: 'too-large' };
  const keeps = (op: CompareTxnOp): boolean => keepsValue(op) || (op.op === 'set' && op.lease === 'kept');
  if (ops.some((op, at) => keeps(op) && found[at]?.length === 0)) return { status: 'key-missing' };
  const failure = checkLeases(set, ops);
  if (failure !== undefined) return failure;
  const results = ops.map((op, at): CompareTxnOpResult => {
    const rows = found[at] ?? [];
    const entries = returnedRows(op, rows).map((row) => entryOf(set, row));
    if (op.op === 'delete') for (const row of rows) removeKey(set, findKey(set, keyOfRow(row)));
    if (op.op === 'set') applySet(set, op);
    return { count: rows.length, entries };
  });
  // A transaction is always alone in its entry.
  const { revision, keyChangeCount } = set;
  const newest = keyChangeCount > 0 ? { revision, commandIndex: 0 } : newestBefore(set);
  return { status: 'compared', succeeded, revision, newest, results };
}

function applySet(set: WorkingSet, { key, value, ttlMs, lease }: SetOp): void {
  const found = findKey(set, key);
  putKey(set, found, {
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
  const entry = { key: keyOfRow(row), value: valueOf(set, row), revision, ...decodeMetadata(record) };
  return ttlMs === undefined ? entry : { ...entry, ttlMs };
}
