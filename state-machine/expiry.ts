/** How reads tell that a key is gone, though it is still stored. Commands use `isExpired`. */

import { isTimedJobKey } from '../api/queues.js';
import type { KeyOrder } from './kv/key-order.js';
import type { Row } from './kv/rows.js';
import { hasPassed, type ClusterTime } from './kv/layout/deadlines.js';
import { decodeHeader } from './kv/layout/records.js';

/** A delayed or claimed job does not end at its deadline: the sweeper moves it on, in its turn. */
export function endsAtDeadline(key: string): boolean {
  return !isTimedJobKey(key);
}

export function isExpiredRecord(row: Row, record: Buffer, order: KeyOrder, now: ClusterTime): boolean {
  return hasPassed(decodeHeader(record).deadlineMs, now) && endsAtDeadline(order.keyOfRow(row));
}
