/** What the leader reads to judge commands by the real usage, once all earlier ones are applied. */

import { keysOf } from '../../kv/apply.js';
import type { Command } from '../../kv/command.js';
import { comparesOf, opsOf } from '../../kv/compare-txn/command.js';
import type { KeyOrder, KeyRange } from '../../kv/key-order.js';
import { QUOTAS_ROW, decodeQuotas, type Quota } from '../../kv/keys/quotas.js';
import { decodeHeader } from '../../kv/keys/records.js';
import { KnownKeys } from '../../kv/operations/plan.js';
import { isRange } from '../../kv/operations/table.js';
import { DATA_BYTES_ROW, decodeCount } from '../../kv/rows.js';
import { keyOrderOf } from '../../kv/state-format.js';
import {
  PENDING_DELETES_ROW,
  decodePendingDeletes,
  hideDeleted,
} from '../../kv/large-entries/pending-deletes.js';
import { branchesOf } from '../../kv/write-sizes.js';
import type { Scan, StateStore } from '../../persistence/state-store.js';
import { sizeOf, type KeyFacts } from '../../server/node/proposals/quota-ledger.js';

/** A recount takes commands until they have this many keys. It reads as many from ranges. */
export const RECOUNT_KEYS_MAX = 1024;

export type RecountStore = Pick<StateStore, 'getMany' | 'scan'>;

export interface Count extends KeyFacts {
  readonly quotas: readonly Quota[];
  readonly dataBytes: number;
}

export function namesRange(command: Command): boolean {
  if (command.op === 'compare-txn') return [...comparesOf(command), ...opsOf(command)].some(isRange);
  return command.op === 'txn' ? command.ops.some(isRange) : command.op === 'delete-prefix';
}

function listDeletedRanges(command: Command): KeyRange[] {
  return branchesOf(command)
    .flat()
    .flatMap((op) => (op.op === 'delete' && !('key' in op) ? op : []));
}

/** @param revision about that of the commands, which decides how long the ids of new jobs are */
export async function readCount(
  store: RecountStore,
  format: number,
  commands: readonly Command[],
  revision: number,
): Promise<Count> {
  const order = keyOrderOf(format);
  const keys = [
    ...commands.flatMap((command) => keysOf(command)),
    ...(await findFirstKeys(store, order, commands.flatMap(listDeletedRanges))),
  ];
  const rows = keys.map(order.keyRow);
  // From one view, so that the usage and the sizes agree.
  const [quotas, dataBytes, pending, ...stored] = await new Promise<readonly (Buffer | undefined)[]>(
    (resolve) => store.getMany([QUOTAS_ROW, DATA_BYTES_ROW, PENDING_DELETES_ROW, ...rows], resolve),
  );
  const live = hideDeleted(decodePendingDeletes(pending), rows, stored);
  const records = new Map(keys.map((key, at) => [key, live[at]]));
  const sizes = new Map<string, number>();
  for (const [key, record] of records)
    if (record !== undefined) sizes.set(key, sizeOf(key, decodeHeader(record).valueBytes));
  const known = new KnownKeys({ records, format, revision });
  return { quotas: decodeQuotas(quotas), dataBytes: decodeCount(dataBytes), sizes, known };
}

async function findFirstKeys(
  store: RecountStore,
  order: KeyOrder,
  ranges: readonly KeyRange[],
): Promise<string[]> {
  const keys: string[] = [];
  for (const { gte, lt } of ranges.map(order.rangeRows)) {
    const limit = RECOUNT_KEYS_MAX - keys.length;
    if (limit === 0 || gte >= lt) continue;
    const { entries } = await new Promise<Scan>((resolve) =>
      store.scan({ gte, lt, limit, bytesMax: Infinity }, resolve),
    );
    for (const [row] of entries) keys.push(order.keyOfRow(row));
  }
  return keys;
}
