/**
 * Sessions (thesis §6.3) store the results of a client's pending writes in the state. A retried
 * write gets its first result from any leader, and changes nothing.
 *
 * A session has one row of its own, and further ones for its results (`layout/session-rows.ts`).
 */

import { SESSION_WINDOW } from '../../api/limits.js';
import { invariant } from './invariant.js';
import type { RemovalResult } from './keys/expiry.js';
import { fetchRows } from './keys/reads.js';
import {
  SESSION_COUNT_ROW,
  largeResultRow,
  resultBucketOf,
  type Session,
  type SessionTag,
} from './layout/session-rows.js';
import type { RowReads } from './row-reads.js';
import { supports } from './state-format.js';
import type { WorkingSet } from './working-set.js';

/** Longer results have rows of their own. Part of the format. */
const BUCKET_RESULT_BYTES_MAX = 4096;

export type SessionRefusal =
  /** The session is unknown or has expired, or the client has already acknowledged this result. */
  | { readonly status: 'session-expired' }
  /** The sequence number was used for another update, or is too far ahead of `lowestPending`. */
  | { readonly status: 'session-conflict' };

export type RegisterResult =
  | { readonly status: 'registered'; readonly clientId: number }
  | { readonly status: 'sessions-full' };

export function hasExpired(session: Session, logTimeMs: number): boolean {
  return logTimeMs - session.lastActiveMs > session.ttlMs;
}

export function openSession(workingSet: WorkingSet, ttlMs: number, sessionsMax: number): RegisterResult {
  if (workingSet.getCounter(SESSION_COUNT_ROW) >= sessionsMax) return { status: 'sessions-full' };
  workingSet.openSession({ ttlMs, lastActiveMs: workingSet.logTimeMs, lowestPending: 0, highest: -1 });
  workingSet.count(SESSION_COUNT_ROW, 1);
  return { status: 'registered', clientId: workingSet.revision };
}

/**
 * Looks up an update in its session. Returns the encoded first result if the update is a retry, or
 * the session's refusal. Returns undefined for a new update, whose result the caller must then pass
 * to `recordResult`.
 */
export function findAnswer(
  workingSet: WorkingSet,
  tag: SessionTag,
  fingerprint: number,
): SessionRefusal | RowReads<Buffer> | undefined {
  const { clientId, seq } = tag;
  const session = workingSet.session(clientId);
  if (session === undefined || hasExpired(session, workingSet.logTimeMs))
    return { status: 'session-expired' };
  const lowestPending = Math.max(session.lowestPending, tag.lowestPending);
  if (seq < lowestPending) return { status: 'session-expired' };
  if (seq >= lowestPending + SESSION_WINDOW) return { status: 'session-conflict' };
  const stored = seq > session.highest ? undefined : workingSet.getResult(clientId, seq);
  if (stored === undefined) return undefined;
  if (stored.fingerprint !== fingerprint) return { status: 'session-conflict' };
  return readResult(workingSet, tag, stored.result);
}

function* readResult(
  workingSet: WorkingSet,
  { clientId, seq }: SessionTag,
  inBucket: Buffer,
): RowReads<Buffer> {
  if (inBucket.length > 0) return inBucket;
  const row = largeResultRow(clientId, seq);
  yield* fetchRows(workingSet, [row]);
  const record = workingSet.get(row);
  invariant(record !== undefined, 'a session result is missing');
  return record;
}

/** Results below `lowestPending` are dropped, since the client has them. */
export function recordResult(
  workingSet: WorkingSet,
  tag: SessionTag,
  fingerprint: number,
  encoded: Buffer,
): void {
  const { clientId, seq } = tag;
  const session = workingSet.session(clientId);
  invariant(session !== undefined, 'a session ended while its update was being applied');
  const lowestPending = Math.max(session.lowestPending, tag.lowestPending);
  if (lowestPending > session.lowestPending)
    deleteBuckets(workingSet, clientId, session, resultBucketOf(lowestPending) - 1);
  const largeResults = dropLargeResults(workingSet, clientId, session, lowestPending);
  const isLarge = supports(workingSet.format, 'largeReads') && encoded.length > BUCKET_RESULT_BYTES_MAX;
  if (isLarge) {
    workingSet.put(largeResultRow(clientId, seq), encoded);
    largeResults.push(seq);
  }
  const result = isLarge ? Buffer.alloc(0) : encoded;
  workingSet.putResult(clientId, seq, { fingerprint, result }, lowestPending);
  const highest = Math.max(session.highest, seq);
  const lastActiveMs = Math.max(session.lastActiveMs, workingSet.logTimeMs);
  workingSet.putSession(clientId, {
    ttlMs: session.ttlMs,
    lastActiveMs,
    lowestPending,
    highest,
    largeResults,
  });
}

/** Deletes the large results below `lowest`, and returns the numbers of the others. */
function dropLargeResults(
  workingSet: WorkingSet,
  clientId: number,
  session: Session,
  lowest: number,
): number[] {
  const kept: number[] = [];
  for (const seq of session.largeResults ?? []) {
    if (seq < lowest) workingSet.delete(largeResultRow(clientId, seq));
    else kept.push(seq);
  }
  return kept;
}

/** Deletes those of the sessions that have expired. */
export function expireSessions(workingSet: WorkingSet, clientIds: readonly number[]): RemovalResult {
  let count = 0;
  for (const clientId of clientIds) {
    const session = workingSet.session(clientId);
    if (session === undefined || !hasExpired(session, workingSet.logTimeMs)) continue;
    deleteSession(workingSet, clientId, session);
    count += 1;
  }
  workingSet.count(SESSION_COUNT_ROW, -count);
  return { status: 'expired', count };
}

/** Ends a session early. Its id is never used again, so its late writes are refused. */
export function closeSession(workingSet: WorkingSet, clientId: number): RemovalResult {
  const session = workingSet.session(clientId);
  if (session === undefined) return { status: 'expired', count: 0 };
  deleteSession(workingSet, clientId, session);
  workingSet.count(SESSION_COUNT_ROW, -1);
  return { status: 'expired', count: 1 };
}

function deleteSession(workingSet: WorkingSet, clientId: number, session: Session): void {
  deleteBuckets(workingSet, clientId, session, Infinity);
  dropLargeResults(workingSet, clientId, session, Infinity);
  workingSet.putSession(clientId, undefined);
}

/** Deletes the session's buckets of results, up to and including `last`. */
function deleteBuckets(
  workingSet: WorkingSet,
  clientId: number,
  { lowestPending, highest }: Session,
  last: number,
): void {
  const end = Math.min(last, resultBucketOf(highest));
  for (let bucket = resultBucketOf(lowestPending); bucket <= end; bucket += 1)
    workingSet.deleteResults(clientId, bucket);
}
