import { fetchSteps } from '../../kv/compare-txn/apply.js';
import type { CompareTxnCommand } from '../../kv/compare-txn/command.js';
import { headerOf } from '../../kv/keys/records.js';
import type { Row } from '../../kv/rows.js';
import { PREVIOUS_SINCE_ROW, rangeRows } from '../../kv/rows.js';
import type { WorkingSet } from '../../kv/working-set.js';

/** Fetches the remaining rows of a transaction, as the server's applier does. */
export function readTxn(set: WorkingSet, command: CompareTxnCommand, rows: ReadonlyMap<Row, Buffer>): void {
  for (const { rows: wanted = [], ranges = [] } of fetchSteps(set, command)) {
    for (const row of wanted) set.addFetched(row, rows.get(row));
    for (const range of ranges) {
      const { gte, lt } = rangeRows(range);
      const found = [...rows].filter(([row]) => row >= gte && row < lt);
      found.sort(([a], [b]) => (a < b ? -1 : 1));
      set.addFetchedRange(
        range,
        found.map(([row, record]) => [row, rows.has(PREVIOUS_SINCE_ROW) ? record : headerOf(record)]),
      );
    }
  }
  for (const row of set.missingLeaseRows()) set.addFetched(row, rows.get(row));
}
