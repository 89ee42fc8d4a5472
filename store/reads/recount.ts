/**
 * Reads the real usage of quotas, so that the leader can check commands against it once all earlier
 * commands are applied.
 */

import type { Command } from '../../state-machine/command.js';
import { keysOf } from '../../state-machine/commands.js';
import { keyOfRow, keyRow, rangeRows, type KeyRange } from '../../state-machine/kv/key-order.js';
import {
  QUOTAS_ROW,
  QUOTA_ROWS,
  decodeQuotas,
  quotaRow,
  type Quota,
} from '../../state-machine/kv/layout/quota-rows.js';
import { decodeHeader } from '../../state-machine/kv/layout/records.js';
import { KnownKeys } from '../../state-machine/kv/operations/plan.js';
import { DATA_BYTES_ROW } from '../../state-machine/kv/rows.js';
import {
  PENDING_DELETES_ROW,
  decodePendingDeletes,
  hideDeleted,
} from '../../state-machine/kv/layout/pending-deletes.js';
import { KEEP_RULES_ROW, decodeStoredBytes } from '../../state-machine/kv/layout/kept-rows.js';
import { branchesOf, sizeOf } from '../../state-machine/write-sizes.js';
import { RECOUNT_KEYS_MAX, type Count } from '../queries.js';
import type { StateReads } from './state-reads.js';

export async function readQuotas(state: StateReads): Promise<readonly Quota[]> {
  // In this order, since an upgrade may move the quotas from the shared row to their own.
  const [shared] = await state.getStored([QUOTAS_ROW]);
  if (shared !== undefined) return decodeQuotas(shared);
  const { entries } = await state.scanStored({ ...QUOTA_ROWS, limit: Infinity, bytesMax: Infinity });
  return entries.flatMap(([, record]) => decodeQuotas(record));
}

function listDeletedRanges(command: Command): KeyRange[] {
  return branchesOf(command)
    .flat()
    .flatMap((op) => (op.op === 'delete' && !('key' in op) ? op : []));
}

interface CountQuery {
  readonly format: number;
  readonly commands: readonly Command[];
  /**
   * The approximate revision that the commands will get. It decides the length of new jobs' ids.
   */
  readonly revision: number;
  readonly prefixes: readonly string[] | undefined;
}

export async function readCount(
  state: StateReads,
  { format, commands, revision, prefixes }: CountQuery,
): Promise<Count> {
  const wanted = new Set(prefixes ?? (await readQuotas(state)).map(({ prefix }) => prefix));
  const keys = [
    ...commands.flatMap((command) => keysOf(command)),
    ...(await findFirstKeys(state, commands.flatMap(listDeletedRanges))),
  ];
  const rows = keys.map(keyRow);
  // From one view, so that the usage and the sizes agree.
  const [shared, dataBytes, rules, pending, ...stored] = await state.getStored([
    QUOTAS_ROW,
    DATA_BYTES_ROW,
    KEEP_RULES_ROW,
    PENDING_DELETES_ROW,
    ...rows,
    ...[...wanted].map(quotaRow),
  ]);
  const quotas = [shared, ...stored.splice(rows.length)]
    .flatMap((record) => decodeQuotas(record))
    .filter(({ prefix }) => wanted.has(prefix));
  const live = hideDeleted(decodePendingDeletes(pending), rows, stored);
  const records = new Map(keys.map((key, at) => [key, live[at]]));
  const sizes = new Map<string, number>();
  for (const [key, record] of records)
    if (record !== undefined) sizes.set(key, sizeOf(key, decodeHeader(record).valueBytes));
  const known = new KnownKeys({ records, format, revision });
  return { quotas, dataBytes: decodeStoredBytes(dataBytes, rules), sizes, known };
}

async function findFirstKeys(state: StateReads, ranges: readonly KeyRange[]): Promise<string[]> {
  const keys: string[] = [];
  for (const { gte, lt } of ranges.map(rangeRows)) {
    const limit = RECOUNT_KEYS_MAX - keys.length;
    if (limit === 0 || gte >= lt) continue;
    const { entries } = await state.scanStored({ gte, lt, limit, bytesMax: Infinity });
    for (const [row] of entries) keys.push(keyOfRow(row));
  }
  return keys;
}
