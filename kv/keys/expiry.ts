/** The one rule by which commands and reads tell that a key is gone, though it is still stored. */

import { isTimedJobKey } from '../../api/queues.js';
import type { KeyOrder } from '../key-order.js';
import type { Row } from '../rows.js';
import { hasPassed, type ClusterTime } from './deadlines.js';
import { decodeHeader } from './records.js';

/** A delayed or claimed job does not: the sweeper moves it on, in its turn. */
export function endsAtDeadline(key: string): boolean {
  return !isTimedJobKey(key);
}

export function isExpiredRecord(row: Row, record: Buffer, order: KeyOrder, now: ClusterTime): boolean {
  return hasPassed(decodeHeader(record).deadlineMs, now) && endsAtDeadline(order.keyOfRow(row));
}
