/**
 * Records which due times of a schedule have had their jobs, as spans of consecutive times.
 *
 * The latest served time alone would not be enough. Say that the clock was a year ahead for a day,
 * and is then corrected. The due times of the coming year still need their jobs, except for those
 * of that one day.
 */

import {
  SERVED_SPANS_MAX,
  type ScheduleRecord,
  type TimeSpan,
} from '../../../state-machine/queues/records.js';
import type { DueTimes } from './cron.js';

/**
 * Releases before 0.6.0 record only the latest served time. This much time before it counts as
 * served too.
 */
const OLDER_SPAN_MS = 3 * 3_600_000;

export function listServed({ served, lastAt }: ScheduleRecord): readonly TimeSpan[] {
  return served ?? (lastAt === undefined ? [] : [[Math.max(0, lastAt - OLDER_SPAN_MS), lastAt]]);
}

export function isServed(served: readonly TimeSpan[], dueAt: number): boolean {
  return served.some(([from, to]) => from <= dueAt && dueAt <= to);
}

/** Returns `dueAt`, or, if it has been served, the next due time that has not. */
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

/**
 * Adds `dueAt` to the spans. If that makes too many, the two closest spans are joined, preferably
 * in the past.
 */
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
