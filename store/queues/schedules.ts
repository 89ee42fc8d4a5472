/** Reads the index of schedules, which orders them by their next time. */

import { SCHEDULE_ROWS, decodeScheduleRow, scheduleRow } from '../../state-machine/queues/indexes/indexes.js';
import type { StateReads } from '../reads/state-reads.js';

export async function findNextScheduleAt(state: StateReads, fromMs: number): Promise<number> {
  const range = { ...SCHEDULE_ROWS, gte: scheduleRow(fromMs), limit: 1, bytesMax: 1, isHead: fromMs === 0 };
  const [first] = (await state.scan(range)).entries;
  return first === undefined ? Infinity : decodeScheduleRow(first[0]).nextAt;
}

export function forEachSchedule(
  state: StateReads,
  fromMs: number,
  toMs: number,
  visit: (key: string) => void,
): Promise<void> {
  const lt = toMs === Infinity ? SCHEDULE_ROWS.lt : scheduleRow(toMs + 1);
  return state.forEach({ gte: scheduleRow(fromMs), lt }, ([row]) => visit(decodeScheduleRow(row).key));
}
