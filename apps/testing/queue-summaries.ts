import { summaryRow } from '../../state-machine/queues/indexes/index-rows.js';
import { queueOfRow, queueRows } from '../../state-machine/queues/indexes/indexes.js';
import { decodeSummary, type QueueSummary } from '../../state-machine/queues/indexes/summary.js';
import { position, type MemoryStateDisk } from './memory/state-store.js';

/** The queues on a disk, by their keys. Unlike a read through its node, this changes no run. */
export function readQueueSummaries({ rows }: MemoryStateDisk): (readonly [string, QueueSummary])[] {
  const { gte, lt } = queueRows('');
  return rows.slice(position(rows, gte), position(rows, lt)).map(([row]) => {
    const key = queueOfRow(row);
    const [found, record] = rows[position(rows, summaryRow(key))] ?? [];
    return [key, decodeSummary(found === summaryRow(key) ? record : undefined)];
  });
}
