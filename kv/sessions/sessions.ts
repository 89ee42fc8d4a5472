/**
 * Sessions (thesis §6.3) store the results of a client's pending writes in the state. A retried
 * write gets its first result from any leader, and changes nothing.
 *
 * A session has one row of its own, and further ones for its results (`session-rows.ts`).
 */

import { hashBytes, hashNumber, hashString, type ChainState } from '../hash-chain.js';
import { encodeCommand } from '../codec/commands.js';
import type { CommandResult, SessionTag, Update, UpdateResult, Write } from '../command.js';
import { SESSION_WINDOW } from '../command.js';
import { resultBucketOf, resultsRow, type Session } from './session-rows.js';
import type { WorkingSet } from '../working-set.js';

export function hasExpired(session: Session, logTimeMs: number): boolean {
  return logTimeMs - session.lastActiveMs > session.ttlMs;
}

/**
 * Applies a tagged update exactly once; a retry gets the first result. Results below
 * `lowestPending` are dropped, since the client has them.
 */
export function applyOnce(
  set: WorkingSet,
  update: Update,
  tag: SessionTag,
  apply: () => UpdateResult,
): CommandResult {
  const { clientId, seq } = tag;
  const { logTimeMs } = set;
  const session = set.session(clientId);
  if (session === undefined || hasExpired(session, logTimeMs)) return { status: 'session-expired' };
  const lowestPending = Math.max(session.lowestPending, tag.lowestPending);
  if (seq < lowestPending) return { status: 'session-expired' };
  if (seq >= lowestPending + SESSION_WINDOW) return { status: 'session-conflict' };
  const fingerprint = fingerprintOf(update);
  const stored = set.getResult(clientId, seq);
  if (stored !== undefined)
    return stored.fingerprint === fingerprint ? stored.result : { status: 'session-conflict' };
  const result = apply();
  if (lowestPending > session.lowestPending)
    deleteBuckets(set, clientId, session, resultBucketOf(lowestPending) - 1);
  set.putResult(clientId, seq, { fingerprint, result });
  const highest = Math.max(session.highest, seq);
  const lastActiveMs = Math.max(session.lastActiveMs, logTimeMs);
  set.putSession(clientId, { ttlMs: session.ttlMs, lastActiveMs, lowestPending, highest });
  return result;
}

/** Deletes the session if it has expired, and returns whether it did. */
export function deleteIfExpired(set: WorkingSet, clientId: number): boolean {
  const session = set.session(clientId);
  if (session === undefined || !hasExpired(session, set.logTimeMs)) return false;
  deleteBuckets(set, clientId, session, Infinity);
  set.putSession(clientId, undefined);
  return true;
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
    set.delete(resultsRow(clientId, bucket));
}

/**
 * Distinguishes two updates that a client sent under the same number by mistake: 53 bits of a hash
 * over everything but session and stamp, which differ between attempts. It is no defence against
 * malice: anyone who can use a session can write in its name anyway.
 */
function fingerprintOf(update: Update): number {
  const hash: ChainState = { a: 0, b: 0 };
  if (update.op === 'set' || update.op === 'delete') hashWrite(hash, update);
  else {
    const { session, ...untagged } = update;
    hashBytes(hash, encodeCommand(untagged));
  }
  return (hash.a >>> 11) * 2 ** 32 + (hash.b >>> 0);
}

/** Field by field; as the fingerprint is part of the state, this can't change. */
function hashWrite(hash: ChainState, write: Write): void {
  const { key, ifRevision, ifPresent } = write;
  const ttlMs = write.op === 'set' ? write.ttlMs : undefined;
  const lease = write.op === 'set' ? write.lease : undefined;
  const ifAbsent = write.op === 'set' && write.ifAbsent === true;
  const fields =
    (write.op === 'set' ? 1 : 0) |
    (ifRevision === undefined ? 0 : 2) |
    (ttlMs === undefined ? 0 : 4) |
    (ifAbsent ? 8 : 0) |
    (ifPresent === true ? 16 : 0) |
    (lease === undefined ? 0 : 32);
  hashNumber(hash, fields);
  if (ifRevision !== undefined) hashNumber(hash, ifRevision);
  if (ttlMs !== undefined) hashNumber(hash, ttlMs);
  if (lease !== undefined) hashNumber(hash, lease);
  hashString(hash, key);
  if (write.op === 'set') hashBytes(hash, write.value);
}
