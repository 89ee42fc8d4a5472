/**
 * The due times of a schedule that have had their jobs, as spans without a gap. The latest one
 * would not do: after a clock that was a year ahead is corrected, the times of that year need their
 * jobs, except those that the wrong clock has served.
 */

import {
  SERVED_SPANS_MAX,
  type ScheduleRecord,
  type TimeSpan,
} from '../../../state-machine/queues/records.js';
import type { DueTimes } from './cron.js';

/** A release before 0.6.0 notes only the latest time, and repeats none within this time before. */
const OLDER_SPAN_MS = 3 * 3_600_000;

export function listServed({ served, lastAt }: ScheduleRecord): readonly TimeSpan[] {
  return served ?? (lastAt === undefined ? [] : [[Math.max(0, lastAt - OLDER_SPAN_MS), lastAt]]);
}

export function isServed(served: readonly TimeSpan[], dueAt: number): boolean {
  return served.some(([from, to]) => from <= dueAt && dueAt <= to);
}

/** That due time, or else the next one that has had no job. */
export function skipServed(
  served: readonly TimeSpan[],
  times: DueTimes,
  dueAt: number | undefined,
): number | undefined {
  return served.reduce(
    (at, span) => (at !== undefined && isServed([span], at) ? times.after(span[1]) : at),
    dueAt,
  );
}

/** With too many spans, it closes the shortest gap, if possible one that lies in the past. */
export function addServed(served: readonly TimeSpan[], times: DueTimes, dueAt: number): readonly TimeSpan[] {
  const before = served.filter(([, to]) => to < dueAt);
  const last = before.at(-1);
  if (last !== undefined && times.after(last[1]) === dueAt)
    return served.with(before.length - 1, [last[0], dueAt]);
  const spans = served.toSpliced(before.length, 0, [dueAt, dueAt]);
  if (spans.length <= SERVED_SPANS_MAX) return spans;
  const gaps = spans.flatMap(([from, to], at) => {
    const next = spans[at + 1];
    if (next === undefined || (last !== undefined && to >= dueAt)) return [];
    return { at, lengthMs: next[0] - to, joined: [from, next[1]] as const };
  });
  const { at, joined } = gaps.reduce((one, other) => (other.lengthMs < one.lengthMs ? other : one));
  return spans.toSpliced(at, 2, joined);
}
