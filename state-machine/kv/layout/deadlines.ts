/**
 * When a key expires, or a wait ends. A deadline is one number: 0 for never, a positive log time
 * for a time to live, or a negated reading of one of the `CLOCKS`. Encoded floats sort by sign and
 * then by magnitude, so the deadline index has a separate range for log time and for each clock,
 * each with its earliest deadline first.
 */

import { DATE_MS_MAX } from '../../../api/write-options.js';
import { INTEGER_BYTES } from '../codec/integers.js';
import { BYTE_ORDER } from '../key-order.js';
import { EXPIRY_ROWS, rowsUnder, decodeTime, encodeTime, type RowBounds, type Row } from '../rows.js';
import { supports } from '../state-format.js';
import {
  NO_CORRECTIONS,
  STOPWATCHES_MAX,
  chooseStopwatch,
  reserveStopwatch,
  type ClockState,
  type Corrections,
} from './corrections.js';

/** One moment in time, with everything needed to read any of the cluster's clocks. */
export interface ClusterTime {
  readonly logTimeMs: number;
  /** The time of day minus log time. */
  readonly wallClockOffsetMs: number;
  readonly corrections?: Corrections;
}

/** When a key expires. If several of these fields are given, the last one counts. */
export interface Expiry {
  readonly ttlMs?: number | undefined;
  /** In ms since 1970. */
  readonly expiresAt?: number | undefined;
  readonly deadlineMs?: number | undefined;
}

/**
 * A clock that keeps running during outages, unlike log time. Each clock's readings lie in its own
 * range, `first` to `last`, so a deadline identifies its clock.
 */
export interface DeadlineClock {
  readonly first: number;
  readonly last: number;
  /** The total of the time-of-day steps that this clock has skipped. */
  skippedMs(corrections: Corrections): number;
}

/** The range of each stopwatch: dates up to the year 2286. All readings stay safe integers. */
const SPAN_MS = 1e13;

/** The clock for dates. While the time of day is uncertain, it shows the earliest possible time. */
const CALENDAR: DeadlineClock = {
  first: 0,
  last: DATE_MS_MAX,
  skippedMs: ({ doubtMs = 0 }) => doubtMs,
};
/** The clocks for deadlines that were given as durations (`corrections.ts`). */
const STOPWATCHES = Array.from({ length: STOPWATCHES_MAX }, (_, at): DeadlineClock => ({
  first: CALENDAR.last + at * SPAN_MS + 1,
  last: CALENDAR.last + (at + 1) * SPAN_MS,
  skippedMs: ({ stopwatches }) => stopwatches[at]?.skippedMs ?? 0,
}));

const CLOCKS: readonly DeadlineClock[] = [CALENDAR, ...STOPWATCHES];

/** The clocks that have been used so far. New stopwatches are added at the end of the list. */
export function listClocks({ corrections = NO_CORRECTIONS }: ClusterTime): readonly DeadlineClock[] {
  return CLOCKS.slice(0, 1 + corrections.stopwatches.length);
}

export const TTL_ROWS: RowBounds = { gte: EXPIRY_ROWS.gte, lt: expiryRow(-0, '') };
/** The rows of the deadlines on all `CLOCKS`. */
export const DATE_ROWS: RowBounds = { gte: TTL_ROWS.lt, lt: EXPIRY_ROWS.lt };

export function clockRows({ first, last }: DeadlineClock): RowBounds {
  return { gte: expiryRow(-first, ''), lt: expiryRow(-(last + 1), '') };
}

/** In ms since 1970. */
export function timeOfDayMs(now: ClusterTime): number {
  return now.logTimeMs + now.wallClockOffsetMs;
}

export function readClock(clock: DeadlineClock, now: ClusterTime): number {
  const timeMs = Math.floor(timeOfDayMs(now)) - clock.skippedMs(now.corrections ?? NO_CORRECTIONS);
  return Math.min(clock.first + Math.max(0, timeMs), clock.last);
}

/** The latest date that has certainly passed, even if the time of day is uncertain. */
export function readCalendar(now: ClusterTime): number {
  return readClock(CALENDAR, now);
}

/** The amount to subtract from a reading of this clock to convert it to a date, as of now. */
export function offsetOfClock(clock: DeadlineClock, { corrections = NO_CORRECTIONS }: ClusterTime): number {
  return clock === CALENDAR
    ? 0
    : clock.first - clock.skippedMs(corrections) + CALENDAR.skippedMs(corrections);
}

function findClock(deadlineMs: number): DeadlineClock {
  return CLOCKS.find(({ last }) => -deadlineMs <= last) ?? CALENDAR;
}

export function toDeadline({ ttlMs, expiresAt, deadlineMs }: Expiry, logTimeMs: number): number {
  if (deadlineMs !== undefined) return deadlineMs;
  if (expiresAt !== undefined) return deadlineAt(expiresAt);
  return ttlMs === undefined ? 0 : logTimeMs + ttlMs;
}

export function deadlineAt(date: number): number {
  // The date 0 is in the past, but the deadline 0 means never, so use 1 instead.
  return -Math.max(1, date);
}

/**
 * The deadline of a wait that begins now. Unlike a time to live, the wait also elapses while the
 * cluster is down.
 */
export function deadlineAfter(durationMs: number, workingSet: ClockState): number {
  if (durationMs === Infinity) return 0;
  const stopwatch = supports(workingSet.format, 'corrections')
    ? STOPWATCHES[chooseStopwatch(workingSet)]
    : undefined;
  const clock = stopwatch ?? CALENDAR;
  const deadlineMs = -Math.max(1, Math.min(readClock(clock, workingSet) + durationMs, clock.last));
  reserveClock(deadlineMs, workingSet);
  return deadlineMs;
}

/** Prevents the deadline's stopwatch from being reused before the deadline. */
export function reserveClock(deadlineMs: number, workingSet: ClockState): void {
  const clock = findClock(deadlineMs);
  if (clock !== CALENDAR) reserveStopwatch(workingSet, STOPWATCHES.indexOf(clock), -deadlineMs - clock.first);
}

/**
 * Converts a deadline to a date; undefined for a time to live. A deadline on a stopwatch can only
 * be converted with `now`, since clock corrections move its date.
 */
export function dateOfDeadline(deadlineMs: number, now?: ClusterTime): number | undefined {
  if (deadlineMs >= 0) return undefined;
  const clock = findClock(deadlineMs);
  return clock === CALENDAR ? -deadlineMs : now && Math.max(1, -deadlineMs - offsetOfClock(clock, now));
}

/** In whole ms: 0 once the deadline has passed, and undefined if there is none. */
export function timeLeftMs(deadlineMs: number, now: ClusterTime): number | undefined {
  if (deadlineMs === 0) return undefined;
  const leftMs =
    deadlineMs < 0 ? -deadlineMs - readClock(findClock(deadlineMs), now) : deadlineMs - now.logTimeMs;
  return Math.max(0, Math.ceil(leftMs));
}

export function hasPassed(deadlineMs: number, now: ClusterTime): boolean {
  return timeLeftMs(deadlineMs, now) === 0;
}

/** Narrows one clock's range of the deadline index to the rows whose deadlines have passed. */
export function dueRows({ gte }: RowBounds, now: ClusterTime): RowBounds {
  const deadlineMs = gte === TTL_ROWS.gte ? now.logTimeMs : -readClock(findClock(deadlineOfRow(gte)), now);
  return { gte, lt: rowsUnder(expiryRow(deadlineMs, '')).lt };
}

/** Orders keys by their deadline. */
export function expiryRow(deadlineMs: number, key: string, order = BYTE_ORDER): Row {
  return EXPIRY_ROWS.gte + encodeTime(deadlineMs).toString('latin1') + order.encodeKey(key);
}

export function keyOfExpiryRow(row: Row, order = BYTE_ORDER): string {
  return order.decodeKey(row.slice(1 + INTEGER_BYTES));
}

/** Works for rows of both deadline indexes: the keys' and the leases'. */
export function deadlineOfRow(row: Row): number {
  return decodeTime(Buffer.from(row.slice(1, 1 + INTEGER_BYTES), 'latin1'));
}
