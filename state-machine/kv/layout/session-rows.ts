/**
 * The rows of sessions (`sessions.ts`), under `s`, and of their results, under `r`.
 *
 * Results are grouped into buckets of `RESULTS_PER_ROW` sequence numbers, one row each, since a
 * client with many writes in flight has them applied, stored and dropped many at a time. Layout of
 * a result: its index in the bucket (1), the fingerprint of its update (8), its length (4), and the
 * result itself (`state-machine/codec/results.ts`). From state format 5 on, a large result has its
 * own row and the length 0 in its bucket, because the bucket is rewritten with every new result.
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
  /** The log time of the session's last write, or of its registration. */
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

/**
 * The session results in one bucket. They stay encoded, because every batch that adds a result
 * rewrites the whole row, and only a retry needs to decode one.
 */
export class ResultBucket {
  readonly #firstSeq: number;
  /** The encoded results. No result is split across parts. */
  #parts: Buffer[];

  constructor(bucket: number, record: Buffer | undefined) {
    this.#firstSeq = bucket * RESULTS_PER_ROW;
    this.#parts = record === undefined ? [] : [record];
  }

  get(seq: number): StoredResult | undefined {
    for (const part of this.#parts)
      for (let at = 0; at < part.length; at = endOfResult(part, at)) {
        if (part[at] !== seq - this.#firstSeq) continue;
        const result = part.subarray(at + RESULT_HEADER_BYTES, endOfResult(part, at));
        return { fingerprint: part.readDoubleBE(at + 1), result };
      }
    return undefined;
  }

  /** Adds the result for `seq`, which the bucket must not have yet. Returns the added bytes. */
  add(seq: number, { fingerprint, result }: StoredResult): Buffer {
    const part = Buffer.allocUnsafe(RESULT_HEADER_BYTES + result.length);
    const at = part.writeDoubleBE(fingerprint, part.writeUInt8(seq - this.#firstSeq, 0));
    part.set(result, part.writeUInt32BE(result.length, at));
    this.#parts.push(part);
    return part;
  }

  /** Drops the results below `lowest`, and returns the record; undefined if none is left. */
  encodeFrom(lowest: number): Buffer | undefined {
    const record = Buffer.concat(this.#parts);
    let length = 0;
    for (let at = 0, end; at < record.length; at = end) {
      end = endOfResult(record, at);
      if (this.#firstSeq + record.readUInt8(at) < lowest) continue;
      if (length < at) record.copyWithin(length, at, end);
      length += end - at;
    }
    this.#parts = length === 0 ? [] : [record.subarray(0, length)];
    return this.#parts[0];
  }
}

function endOfResult(record: Buffer, at: number): number {
  return at + RESULT_HEADER_BYTES + record.readUInt32BE(at + 1 + INTEGER_BYTES);
}
