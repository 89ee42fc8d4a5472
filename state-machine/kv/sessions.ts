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
import type { Reading } from './reading.js';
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

export function openSession(set: WorkingSet, ttlMs: number, sessionsMax: number): RegisterResult {
  if (set.getCounter(SESSION_COUNT_ROW) >= sessionsMax) return { status: 'sessions-full' };
  set.openSession({ ttlMs, lastActiveMs: set.logTimeMs, lowestPending: 0, highest: -1 });
  set.count(SESSION_COUNT_ROW, 1);
  return { status: 'registered', clientId: set.revision };
}

/**
 * The answer to a tagged update that must not be applied: its first result, encoded, or why the
 * session refuses it. Undefined for a new update, whose result is then passed to `recordResult`.
 */
export function findAnswer(
  set: WorkingSet,
  tag: SessionTag,
  fingerprint: number,
): SessionRefusal | Reading<Buffer> | undefined {
  const { clientId, seq } = tag;
  const session = set.session(clientId);
  if (session === undefined || hasExpired(session, set.logTimeMs)) return { status: 'session-expired' };
  const lowestPending = Math.max(session.lowestPending, tag.lowestPending);
  if (seq < lowestPending) return { status: 'session-expired' };
  if (seq >= lowestPending + SESSION_WINDOW) return { status: 'session-conflict' };
  const stored = seq > session.highest ? undefined : set.getResult(clientId, seq);
  if (stored === undefined) return undefined;
  if (stored.fingerprint !== fingerprint) return { status: 'session-conflict' };
  return readResult(set, tag, stored.result);
}

function* readResult(set: WorkingSet, { clientId, seq }: SessionTag, inBucket: Buffer): Reading<Buffer> {
  if (inBucket.length > 0) return inBucket;
  const row = largeResultRow(clientId, seq);
  yield* fetchRows(set, [row]);
  const record = set.get(row);
  invariant(record !== undefined, 'a result of a session is missing');
  return record;
}

/** Results below `lowestPending` are dropped, since the client has them. */
export function recordResult(set: WorkingSet, tag: SessionTag, fingerprint: number, encoded: Buffer): void {
  const { clientId, seq } = tag;
  const session = set.session(clientId);
  invariant(session !== undefined, 'a session ended while its update was applied');
  const lowestPending = Math.max(session.lowestPending, tag.lowestPending);
  if (lowestPending > session.lowestPending)
    deleteBuckets(set, clientId, session, resultBucketOf(lowestPending) - 1);
  const largeResults = dropLargeResults(set, clientId, session, lowestPending);
  const isLarge = supports(set.format, 'largeReads') && encoded.length > BUCKET_RESULT_BYTES_MAX;
  if (isLarge) {
    set.put(largeResultRow(clientId, seq), encoded);
    largeResults.push(seq);
  }
  const result = isLarge ? Buffer.alloc(0) : encoded;
  set.putResult(clientId, seq, { fingerprint, result }, lowestPending);
  const highest = Math.max(session.highest, seq);
  const lastActiveMs = Math.max(session.lastActiveMs, set.logTimeMs);
  set.putSession(clientId, { ttlMs: session.ttlMs, lastActiveMs, lowestPending, highest, largeResults });
}

/** Deletes the large results below `lowest`, and returns the numbers of the others. */
function dropLargeResults(set: WorkingSet, clientId: number, session: Session, lowest: number): number[] {
  const kept: number[] = [];
  for (const seq of session.largeResults ?? []) {
    if (seq < lowest) set.delete(largeResultRow(clientId, seq));
    else kept.push(seq);
  }
  return kept;
}

/** Deletes those of the sessions that have expired. */
export function expireSessions(set: WorkingSet, clientIds: readonly number[]): RemovalResult {
  let count = 0;
  for (const clientId of clientIds) {
    const session = set.session(clientId);
    if (session === undefined || !hasExpired(session, set.logTimeMs)) continue;
    deleteSession(set, clientId, session);
    count += 1;
  }
  set.count(SESSION_COUNT_ROW, -count);
  return { status: 'expired', count };
}

/** Ends a session early. Its id is never used again, so its late writes are refused. */
export function closeSession(set: WorkingSet, clientId: number): RemovalResult {
  const session = set.session(clientId);
  if (session === undefined) return { status: 'expired', count: 0 };
  deleteSession(set, clientId, session);
  set.count(SESSION_COUNT_ROW, -1);
  return { status: 'expired', count: 1 };
}

function deleteSession(set: WorkingSet, clientId: number, session: Session): void {
  deleteBuckets(set, clientId, session, Infinity);
  dropLargeResults(set, clientId, session, Infinity);
  set.putSession(clientId, undefined);
}

/** Deletes the session's buckets of results, up to and including `last`. */
function deleteBuckets(
  set: WorkingSet,
  clientId: number,
  { lowestPending, highest }: Session,
  last: number,
): void {
  const end = Math.min(last, resultBucketOf(highest));
  for (let bucket = resultBucketOf(lowestPending); bucket <= end; bucket += 1)
    set.deleteResults(clientId, bucket);
}
