/**
 * The queue of a lock. Its row, `w` + the key of the first permit, has all waiters in order, and is
 * absent without any. Waiters aren't keys, so watches, listings and the history see only holders.
 *
 * Layout of a waiter: its length (2), permits (2), deadline (8), revision (8), value (the rest).
 * Every command of a lock reads the whole queue, so waiters stay encoded.
 */

import { readInteger, writeInteger } from '../codec/integers.js';
import { decodeKey, encodeKey } from '../key-order.js';
import { rowsUnder, type Row, type RowBounds } from '../rows.js';

const WAITERS_PREFIX = 'w';

export const WAITERS_ROWS: RowBounds = rowsUnder(WAITERS_PREFIX);

export function waitersRow(key: string): Row {
  return WAITERS_PREFIX + encodeKey(key);
}

export function keyOfWaitersRow(row: Row): string {
  return decodeKey(row.slice(1));
}

const PERMITS_AT = 2;
const DEADLINE_AT = 4;
const REVISION_AT = 12;
const VALUE_AT = 20;

/** A view of one encoded waiter within a queue's record. */
export class Waiter {
  readonly record: Buffer;
  readonly start: number;
  readonly end: number;

  constructor(record: Buffer, start: number) {
    this.record = record;
    this.start = start;
    this.end = start + record.readUInt16BE(start);
  }

  static create(fields: Pick<Waiter, 'permits' | 'deadlineMs' | 'revision' | 'value'>): Waiter {
    const record = Buffer.allocUnsafe(VALUE_AT + fields.value.length);
    record.writeUInt16BE(record.length, 0);
    record.writeUInt16BE(fields.permits, PERMITS_AT);
    record.writeDoubleBE(fields.deadlineMs, DEADLINE_AT);
    writeInteger(record, fields.revision, REVISION_AT);
    record.set(fields.value, VALUE_AT);
    return new Waiter(record, 0);
  }

  /** The waiter's number of permits. It only accepts a permit whose index is below this number. */
  get permits(): number {
    return this.record.readUInt16BE(this.start + PERMITS_AT);
  }

  /** The log time at which the waiter loses its place. */
  get deadlineMs(): number {
    return this.record.readDoubleBE(this.start + DEADLINE_AT);
  }

  /** The revision of the waiter's latest request, at which its rights were still valid. */
  get revision(): number {
    return readInteger(this.record, this.start + REVISION_AT);
  }

  /** The value to write to the permit's key when the waiter gets the lock. */
  get value(): Buffer {
    return this.record.subarray(this.start + VALUE_AT, this.end);
  }

  valueStartsWith(head: Uint8Array): boolean {
    return startsWith(this.record, head, this.start + VALUE_AT, this.end);
  }
}

/** Compares backwards from the end of `head`, since that is where the values of locks differ. */
export function startsWith(bytes: Uint8Array, head: Uint8Array, start = 0, end = bytes.length): boolean {
  if (end - start < head.length) return false;
  for (let at = head.length - 1; at >= 0; at -= 1) if (bytes[start + at] !== head[at]) return false;
  return true;
}

/** The waiters that still have their place at this log time. */
export function decodeWaiters(record: Buffer | undefined, logTimeMs: number): Waiter[] {
  const waiters: Waiter[] = [];
  for (let at = 0; record !== undefined && at < record.length;) {
    const waiter = new Waiter(record, at);
    if (logTimeMs < waiter.deadlineMs) waiters.push(waiter);
    at = waiter.end;
  }
  return waiters;
}

/** Encodes a queue. Waiters that are adjacent in the same record are copied as one slice. */
export function encodeWaiters(waiters: readonly Waiter[]): Buffer {
  const runs: { record: Buffer; start: number; end: number }[] = [];
  for (const { record, start, end } of waiters) {
    const last = runs.at(-1);
    if (last?.record === record && last.end === start) last.end = end;
    else runs.push({ record, start, end });
  }
  return Buffer.concat(runs.map(({ record, start, end }) => record.subarray(start, end)));
}
