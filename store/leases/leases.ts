/** Reads one lease with its keys, or all leases. */

import type { LeaseId } from '../../state-machine/kv/codec/integers.js';
import { BYTE_ORDER, keyOfRow, type KeyRange } from '../../state-machine/kv/key-order.js';
import { timeLeftMs } from '../../state-machine/kv/layout/deadlines.js';
import {
  ATTACHED_ROWS,
  LEASE_COUNT_ROW,
  LEASE_ROWS,
  attachedRows,
  decodeLease,
  idOfLeaseRow,
  keyRowOfAttached,
  leaseKeysRow,
  leaseRow,
} from '../../state-machine/kv/keys/leases.js';
import { decodeCount, type Row } from '../../state-machine/kv/rows.js';
import type { Scan } from '../../persistence/state-store.js';
import type { LeaseInfo, LeaseWithKeys } from '../queries.js';
import type { Reader } from '../reads/reader.js';
import type { ReadInternals, StateReads } from '../reads/state-reads.js';

const ROWS_PER_READ = 1000;

export async function countLeases({ state }: Reader): Promise<number> {
  const [record] = await state.get([LEASE_COUNT_ROW]);
  return decodeCount(record);
}

/** By id. */
export async function readLeases(
  { state, store }: Reader,
  isVisible?: (key: string) => boolean,
): Promise<readonly LeaseInfo[]> {
  const rows = await state.all(LEASE_ROWS);
  const counts = await getInSteps(
    state,
    rows.map(([row]) => leaseKeysRow(idOfLeaseRow(row))),
  );
  const all = rows.map(([row, record], at) => describeLease(store, idOfLeaseRow(row), record, counts[at]));
  if (isVisible === undefined) return all;
  const visible = new Map<LeaseId, number>();
  await state.forEach(ATTACHED_ROWS, ([row]) => {
    const id = idOfLeaseRow(row);
    if (isVisible(keyOfRow(keyRowOfAttached(row)))) visible.set(id, (visible.get(id) ?? 0) + 1);
  });
  return all
    .map((lease) => ({ ...lease, keyCount: visible.get(lease.id) ?? 0 }))
    .filter(({ keyCount }) => keyCount > 0);
}

/** Reads a lease with its keys, in order; undefined if there is no such lease. */
export async function readLease(
  { state, store }: Reader,
  id: LeaseId,
  probed?: readonly KeyRange[],
): Promise<LeaseWithKeys | undefined> {
  const hadPending = store.pendingDeletes.length > 0;
  const [record, count] = await state.get([leaseRow(id), leaseKeysRow(id)]);
  if (record === undefined) return undefined;
  const lease = describeLease(store, id, record, count);
  const firstIn = async (range: KeyRange): Promise<Scan['entries']> =>
    (await state.scan({ ...attachedRows(id, range, BYTE_ORDER), limit: 1, bytesMax: 1 })).entries;
  const attached =
    probed === undefined || lease.keyCount <= probed.length
      ? await state.all(attachedRows(id))
      : (await Promise.all(probed.map(firstIn))).flat();
  const rows = attached.map(([row]) => keyRowOfAttached(row));
  // When probing rights, each key represents its range, so it is returned even if a pending delete
  // covers it.
  if (probed !== undefined || !hadPending) return { ...lease, keys: rows.map(keyOfRow) };
  const keys = (await dropDeleted(state, rows)).map(keyOfRow);
  return { ...lease, keyCount: keys.length, keys };
}

/** A key of a pending delete stays attached until it is purged. */
async function dropDeleted(state: StateReads, rows: readonly Row[]): Promise<Row[]> {
  const records = await getInSteps(state, rows);
  return rows.filter((_, at) => records[at] !== undefined);
}

async function getInSteps(state: StateReads, rows: readonly Row[]): Promise<(Buffer | undefined)[]> {
  const records: (Buffer | undefined)[] = [];
  for (let from = 0; from < rows.length; from += ROWS_PER_READ)
    records.push(...(await state.get(rows.slice(from, from + ROWS_PER_READ))));
  return records;
}

function describeLease(
  store: ReadInternals,
  id: LeaseId,
  record: Buffer,
  count: Buffer | undefined,
): LeaseInfo {
  const { ttlMs, deadlineMs } = decodeLease(record);
  const left = timeLeftMs(deadlineMs, store.now()) ?? 0;
  return { id, ttlMs, ttlLeftMs: left, keyCount: decodeCount(count) };
}
