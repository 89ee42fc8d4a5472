/**
 * When a key expires. Its record has one number for that: 0 for never, a positive log time for a
 * time to live, or a negated time of day for a date. The bytes of floats sort by sign and then by
 * magnitude, so the index by deadline has one range for each kind, with the earliest first.
 */

import { INTEGER_BYTES } from '../codec/integers.js';
import { BYTE_ORDER } from '../key-order.js';
import { EXPIRY_ROWS, rowsUnder, decodeTime, encodeTime, type RowBounds, type Row } from '../rows.js';

/** One moment, by both clocks of the cluster. */
export interface ClusterTime {
  readonly logTimeMs: number;
  /** The time of day minus log time. */
  readonly wallClockOffsetMs: number;
}

/** With both, the date counts. */
export interface Expiry {
  readonly ttlMs?: number | undefined;
  /** In ms since 1970. */
  readonly expiresAt?: number | undefined;
}

export const TTL_ROWS: RowBounds = { gte: EXPIRY_ROWS.gte, lt: expiryRow(-0, '') };
export const DATE_ROWS: RowBounds = { gte: TTL_ROWS.lt, lt: EXPIRY_ROWS.lt };

/** In ms since 1970. */
export function timeOfDayMs(now: ClusterTime): number {
  return now.logTimeMs + now.wallClockOffsetMs;
}

export function toDeadline({ ttlMs, expiresAt }: Expiry, logTimeMs: number): number {
  // The date 0 has passed, too, and must not mean never.
  if (expiresAt !== undefined) return -Math.max(1, expiresAt);
  return ttlMs === undefined ? 0 : logTimeMs + ttlMs;
}

/** Undefined unless the deadline is a date. */
export function dateOfDeadline(deadlineMs: number): number | undefined {
  return deadlineMs < 0 ? -deadlineMs : undefined;
}

/** In whole ms: 0 once the deadline has passed, and undefined if there is none. */
export function timeLeftMs(deadlineMs: number, now: ClusterTime): number | undefined {
  if (deadlineMs === 0) return undefined;
  const leftMs = deadlineMs < 0 ? -deadlineMs - timeOfDayMs(now) : deadlineMs - now.logTimeMs;
  return Math.max(0, Math.ceil(leftMs));
}

/** The part of `TTL_ROWS` or of `DATE_ROWS` whose deadlines have passed. */
export function dueRows({ gte }: RowBounds, now: ClusterTime): RowBounds {
  const deadlineMs = gte === DATE_ROWS.gte ? -timeOfDayMs(now) : now.logTimeMs;
  return { gte, lt: rowsUnder(expiryRow(deadlineMs, '')).lt };
}

/** Orders keys by their deadline. */
export function expiryRow(deadlineMs: number, key: string, order = BYTE_ORDER): Row {
  return EXPIRY_ROWS.gte + encodeTime(deadlineMs).toString('latin1') + order.encodeKey(key);
}

export function keyOfExpiryRow(row: Row, order = BYTE_ORDER): string {
  return order.decodeKey(row.slice(1 + INTEGER_BYTES));
}

/** For a row of an index by deadline: that of keys, or that of leases. */
export function deadlineOfRow(row: Row): number {
  return decodeTime(Buffer.from(row.slice(1, 1 + INTEGER_BYTES), 'latin1'));
}
