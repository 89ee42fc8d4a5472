/**
 * The rows of sessions (`sessions.ts`) in the state, under `s`, and of their results, under `r`.
 *
 * The results of a session lie together in parts, a row each, with `RESULTS_PER_ROW` numbers: a
 * client with many writes under way has them applied, kept and forgotten many at a time. Of each
 * result: its place in the row (1), the fingerprint of its update (8), the length of the result
 * (4), and that (`results.ts`).
 */

import type { UpdateResult } from '../command.js';
import { INTEGER_BYTES, integerIn, integerText } from '../codec/integers.js';
import { decodeResult, encodeResult } from '../codec/results.js';
import { rowsUnder, type Row, type Rows } from '../rows.js';

const SESSION_PREFIX = 's';
const RESULT_PREFIX = 'r';

/** Holds the number of sessions. */
export const SESSION_COUNT_ROW: Row = 'msessions';

export const SESSION_ROWS: Rows = rowsUnder(SESSION_PREFIX);

export interface Session {
  readonly ttlMs: number;
  /** Log time of its last write, or of its registration. */
  readonly lastActiveMs: number;
  /**
   * The client has the answers of all numbers below, and no result of theirs is kept. Invariant:
   * never goes back.
   */
  readonly lowestPending: number;
  /**
   * The highest number that was applied, whether its result is still kept or not; -1: none was.
   * Invariant: below `lowestPending + SESSION_WINDOW`.
   */
  readonly highest: number;
}

export function sessionRow(clientId: number): Row {
  return SESSION_PREFIX + integerText(clientId);
}

export function clientIdOfRow(row: Row): number {
  return integerIn(row, 1);
}

export function isResultsRow(row: Row): boolean {
  return row.startsWith(RESULT_PREFIX);
}

/** Which part the result of number `seq` is in, from 0. */
export function partOf(seq: number): number {
  return Math.floor(seq / RESULTS_PER_ROW);
}

export function resultsRow(clientId: number, part: number): Row {
  return RESULT_PREFIX + integerText(clientId) + integerText(part);
}

export function encodeSession({ ttlMs, lastActiveMs, lowestPending, highest }: Session): Buffer {
  const record = Buffer.allocUnsafe(4 * INTEGER_BYTES);
  record.writeDoubleBE(ttlMs, 0);
  record.writeDoubleBE(lastActiveMs, INTEGER_BYTES);
  record.writeDoubleBE(lowestPending, 2 * INTEGER_BYTES);
  record.writeDoubleBE(highest, 3 * INTEGER_BYTES);
  return record;
}

export function decodeSession(record: Buffer): Session {
  return {
    ttlMs: record.readDoubleBE(0),
    lastActiveMs: record.readDoubleBE(INTEGER_BYTES),
    lowestPending: record.readDoubleBE(2 * INTEGER_BYTES),
    highest: record.readDoubleBE(3 * INTEGER_BYTES),
  };
}

/** Numbers whose results share a row. A part of the format. */
export const RESULTS_PER_ROW = 64;

const HEAD_BYTES = 1 + INTEGER_BYTES + 4;

export interface KeptResult {
  /** Of the update that it is the result of. */
  readonly fingerprint: number;
  readonly result: UpdateResult;
}

/** Those of one row, by their numbers. */
export type KeptResults = Map<number, KeptResult>;

/** The row of the results from number `lowest` on; undefined where there are none. */
export function encodeKept(results: KeptResults, lowest: number): Buffer | undefined {
  const parts: Buffer[] = [];
  for (const [seq, { fingerprint, result }] of results) {
    if (seq < lowest) continue;
    const encoded = encodeResult(result);
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    const at = head.writeDoubleBE(fingerprint, head.writeUInt8(seq % RESULTS_PER_ROW, 0));
    head.writeUInt32BE(encoded.length, at);
    parts.push(head, encoded);
  }
  return parts.length === 0 ? undefined : Buffer.concat(parts);
}

/** What `encodeKept` gave, of the row that begins with number `first`. */
export function decodeKept(record: Buffer, first: number): KeptResults {
  const results: KeptResults = new Map();
  let at = 0;
  while (at < record.length) {
    const seq = first + record.readUInt8(at);
    const start = at + HEAD_BYTES;
    const end = start + record.readUInt32BE(start - 4);
    const result = decodeResult(record.subarray(start, end));
    results.set(seq, { fingerprint: record.readDoubleBE(at + 1), result });
    at = end;
  }
  return results;
}
