/**
 * The rows of sessions (`sessions.ts`), under `s`, and of their results, under `r`.
 *
 * Results are grouped into buckets of `RESULTS_PER_ROW` sequence numbers, one row each, since a
 * client with many writes in flight has them applied, stored and dropped many at a time. Layout of
 * a result: its index in the bucket (1), the fingerprint of its update (8), its length (4), and the
 * result itself (`codec/results.ts`). From state format 5 on, a large result has a row of its own,
 * and the length 0 in its bucket, which is rewritten with every further result.
 */

import { INTEGER_BYTES, integerFromLatin1, integerToLatin1 } from '../codec/integers.js';
import { rowsUnder, type Row, type RowBounds } from '../rows.js';

const SESSION_PREFIX = 's';
const RESULT_PREFIX = 'r';

/** Holds the number of sessions. */
export const SESSION_COUNT_ROW: Row = 'msessions';

export const SESSION_ROWS: RowBounds = rowsUnder(SESSION_PREFIX);

/**
 * Keeps an update from being applied twice (thesis §6.3): retries with the same session and
 * sequence number get the first result.
 */
export interface SessionTag {
  /** The id that `register` returned. */
  readonly clientId: number;
  /** The sequence number of this update in its session; never reused. */
  readonly seq: number;
  /** The client has the results of all lower sequence numbers, and will not retry them. */
  readonly lowestPending: number;
}

export interface Session {
  readonly ttlMs: number;
  /** Log time of its last write, or of its registration. */
  readonly lastActiveMs: number;
  /**
   * The client has the results of all lower sequence numbers, so they are not stored. Invariant:
   * never decreases.
   */
  readonly lowestPending: number;
  /**
   * The highest sequence number that was applied, even if its result was dropped; -1 if none.
   * Invariant: below `lowestPending + SESSION_WINDOW`.
   */
  readonly highest: number;
  /** The sequence numbers whose results have rows of their own. */
  readonly largeResults?: readonly number[];
}

export function sessionRow(clientId: number): Row {
  return SESSION_PREFIX + integerToLatin1(clientId);
}

export function clientIdOfRow(row: Row): number {
  return integerFromLatin1(row, 1);
}

export function isResultsRow(row: Row): boolean {
  return row.startsWith(RESULT_PREFIX);
}

/** The bucket that holds the result of `seq`, from 0. */
export function resultBucketOf(seq: number): number {
  return Math.floor(seq / RESULTS_PER_ROW);
}

export function resultsRow(clientId: number, bucket: number): Row {
  return RESULT_PREFIX + integerToLatin1(clientId) + integerToLatin1(bucket);
}

export function largeResultRow(clientId: number, seq: number): Row {
  return resultsRow(clientId, resultBucketOf(seq)) + String.fromCharCode(seq % RESULTS_PER_ROW);
}

const SESSION_BYTES = 4 * INTEGER_BYTES;

export function encodeSession(session: Session): Buffer {
  const { ttlMs, lastActiveMs, lowestPending, highest, largeResults = [] } = session;
  const record = Buffer.allocUnsafe(SESSION_BYTES + largeResults.length * INTEGER_BYTES);
  record.writeDoubleBE(ttlMs, 0);
  record.writeDoubleBE(lastActiveMs, INTEGER_BYTES);
  record.writeDoubleBE(lowestPending, 2 * INTEGER_BYTES);
  record.writeDoubleBE(highest, 3 * INTEGER_BYTES);
  largeResults.forEach((seq, at) => record.writeDoubleBE(seq, SESSION_BYTES + at * INTEGER_BYTES));
  return record;
}

export function decodeSession(record: Buffer): Session {
  const largeResults: number[] = [];
  for (let at = SESSION_BYTES; at < record.length; at += INTEGER_BYTES)
    largeResults.push(record.readDoubleBE(at));
  return {
    ttlMs: record.readDoubleBE(0),
    lastActiveMs: record.readDoubleBE(INTEGER_BYTES),
    lowestPending: record.readDoubleBE(2 * INTEGER_BYTES),
    highest: record.readDoubleBE(3 * INTEGER_BYTES),
    ...(largeResults.length > 0 && { largeResults }),
  };
}

/** The size of a bucket. Part of the format. */
export const RESULTS_PER_ROW = 64;

const RESULT_HEADER_BYTES = 1 + INTEGER_BYTES + 4;

export interface StoredResult {
  /** The fingerprint of the update. */
  readonly fingerprint: number;
  /** Encoded. */
  readonly result: Buffer;
}

/** The results in one bucket, by sequence number. */
export type ResultBucket = Map<number, StoredResult>;

/** Encodes the results from sequence number `lowest` on; undefined if there are none. */
export function encodeBucket(results: ResultBucket, lowest: number): Buffer | undefined {
  const parts: Buffer[] = [];
  for (const [seq, { fingerprint, result }] of results) {
    if (seq < lowest) continue;
    const header = Buffer.allocUnsafe(RESULT_HEADER_BYTES);
    const at = header.writeDoubleBE(fingerprint, header.writeUInt8(seq % RESULTS_PER_ROW, 0));
    header.writeUInt32BE(result.length, at);
    parts.push(header, result);
  }
  return parts.length === 0 ? undefined : Buffer.concat(parts);
}

/** Decodes the bucket that starts at sequence number `first`. */
export function decodeBucket(record: Buffer, first: number): ResultBucket {
  const results: ResultBucket = new Map();
  let at = 0;
  while (at < record.length) {
    const seq = first + record.readUInt8(at);
    const start = at + RESULT_HEADER_BYTES;
    const end = start + record.readUInt32BE(start - 4);
    const result = record.subarray(start, end);
    results.set(seq, { fingerprint: record.readDoubleBE(at + 1), result });
    at = end;
  }
  return results;
}
