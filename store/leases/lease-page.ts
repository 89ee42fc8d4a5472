/** Reads the leases a page at a time, in the order of their rows, each with its first keys. */

import type { LeaseId } from '../../state-machine/kv/codec/integers.js';
import { keyOfRow } from '../../state-machine/kv/key-order.js';
import { timeLeftMs } from '../../state-machine/kv/layout/deadlines.js';
import {
  ATTACHED_ROWS,
  LEASE_ROWS,
  attachedRows,
  decodeLease,
  idOfLeaseRow,
  keyRowOfAttached,
  leaseKeysRow,
  leaseRow,
} from '../../state-machine/kv/keys/leases.js';
import { decodeCount, rowsUnder } from '../../state-machine/kv/rows.js';
import type { StateRow } from '../../persistence/state-store.js';
import { ServiceError } from '../../api/service-error.js';
import type { LeasePageQuery, LeasePage } from '../queries.js';
import type { Reader } from '../reads/reader.js';
import type { StateReads } from '../reads/state-reads.js';

const FIRST_KEYS_MAX = 3;

interface LeaseKeys {
  readonly id: LeaseId;
  keyCount: number;
  readonly firstKeys: string[];
}

interface FoundLeases {
  readonly found: readonly LeaseKeys[];
  readonly more: boolean;
}

export async function readLeasePage({ state, store }: Reader, query: LeasePageQuery): Promise<LeasePage> {
  const { found, more } = await (query.isVisible === undefined ? findAll : findVisible)(state, query);
  const records = await state.get(found.map(({ id }) => leaseRow(id)));
  const leases = found.flatMap((lease, at) => {
    const record = records[at];
    // The lease has ended since the scan.
    if (record === undefined) return [];
    const { ttlMs, deadlineMs } = decodeLease(record);
    return [{ ...lease, ttlMs, ttlLeftMs: timeLeftMs(deadlineMs, store.now()) ?? 0 }];
  });
  return { leases, next: more ? found.at(-1)?.id : undefined };
}

async function findAll(state: StateReads, query: LeasePageQuery): Promise<FoundLeases> {
  const { after, limit } = query;
  const gte = after === undefined ? LEASE_ROWS.gte : rowsUnder(leaseRow(after)).lt;
  const { entries, more } = await state.scan({ ...LEASE_ROWS, gte, limit, bytesMax: Infinity });
  const ids = entries.map(([row]) => idOfLeaseRow(row));
  const counts = await state.get(ids.map(leaseKeysRow));
  const found: LeaseKeys[] = [];
  for (const [at, id] of ids.entries()) {
    const first = await state.scan({ ...attachedRows(id), limit: FIRST_KEYS_MAX, bytesMax: Infinity });
    const firstKeys = first.entries.map(([row]) => keyOfRow(keyRowOfAttached(row)));
    found.push({ id, keyCount: decodeCount(counts[at]), firstKeys });
  }
  return { found, more };
}

/** A page always ends at a visible lease, so that its cursor doesn't reveal a hidden lease's id. */
async function findVisible(state: StateReads, query: LeasePageQuery): Promise<FoundLeases> {
  const { after, limit, isVisible, signal } = query;
  const found: LeaseKeys[] = [];
  const visit = ([row]: StateRow): boolean => {
    if (signal?.aborted === true) return false;
    const key = keyOfRow(keyRowOfAttached(row));
    if (isVisible?.(key) === false) return true;
    const id = idOfLeaseRow(row);
    let lease = found.at(-1);
    if (lease?.id !== id) {
      if (found.length === limit) return false;
      lease = { id, keyCount: 0, firstKeys: [] };
      found.push(lease);
    }
    lease.keyCount += 1;
    if (lease.firstKeys.length < FIRST_KEYS_MAX) lease.firstKeys.push(key);
    return true;
  };
  const gte = after === undefined ? ATTACHED_ROWS.gte : attachedRows(after).lt;
  const more = await state.visitWhile({ ...ATTACHED_ROWS, gte }, visit);
  if (signal?.aborted === true)
    throw new ServiceError('timeout', 'the client stopped waiting for the leases');
  return { found, more };
}
