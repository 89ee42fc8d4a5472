/**
 * Up to state format 9, a command finds all keys of a journal that has a gap. The keys of one job
 * form no range, so it lists their whole folder.
 */

import { scanRows } from '../../kv/keys/reads.js';
import type { RowReads } from '../../kv/row-reads.js';
import { rowsUnder, type Row } from '../../kv/rows.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { batchOf } from '../queue-batch.js';
import type { QueueKeys } from '../queue-keys.js';
import type { JobRecord } from '../records.js';
import { countIndexKeys, indexKey, pageKey } from '../steps/step-records.js';

export function* searchJournalKeys(
  { workingSet, key }: QueueKeys,
  { id, journal }: JobRecord,
): RowReads<string[]> {
  const firstRow = workingSet.order.keyRow(pageKey(key, id, 0));
  const folder = firstRow.slice(0, firstRow.lastIndexOf('/') + 1);
  const suffix = firstRow.slice(folder.length + 'p0'.length);
  const rows = new Set((yield* listFolder(workingSet, folder)).get(suffix));
  for (const row of workingSet.changesIn(rowsUnder(folder)).keys()) if (row.endsWith(suffix)) rows.add(row);
  const select = (toKey: typeof pageKey, count: number): string[] =>
    [...rows]
      .flatMap((row) => {
        const number = Number.parseInt(row.slice(folder.length + 1), 10);
        return number >= 0 && number < count && row === workingSet.order.keyRow(toKey(key, id, number))
          ? number
          : [];
      })
      .sort((one, other) => one - other)
      .map((number) => toKey(key, id, number));
  const pages = journal?.pages ?? 0;
  return [...select(pageKey, pages), ...select(indexKey, countIndexKeys(pages))];
}

/** The rows in a folder `steps/`, grouped by their suffix, which is a dash and the id of a job. */
function* listFolder(workingSet: WorkingSet, folder: Row): RowReads<ReadonlyMap<string, readonly Row[]>> {
  const known = batchOf(workingSet).stepFolders.get(folder);
  if (known !== undefined) return known;
  const bySuffix = new Map<string, Row[]>();
  yield* scanRows(rowsUnder(folder), (row) => {
    const suffix = row.slice(row.indexOf('-', folder.length));
    if (bySuffix.get(suffix)?.push(row) === undefined) bySuffix.set(suffix, [row]);
    return true;
  });
  batchOf(workingSet).stepFolders.set(folder, bySuffix);
  return bySuffix;
}
