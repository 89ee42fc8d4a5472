/**
 * Sessions (thesis §6.3): the results of a client's pending writes, kept in the state, so that a
 * write that arrives again, through whichever leader, gets its first result and changes nothing.
 *
 * A session is one row for itself, and further ones for its results (`session-rows.ts`).
 */

import { absorb, absorbNumber, absorbText, type ChainState } from '../hash-chain.js';
import { encodeCommand } from '../codec/commands.js';
import type { CommandResult, SessionTag, Update, UpdateResult, Write } from '../command.js';
import { SESSION_WINDOW } from '../command.js';
import { partOf, resultsRow, type Session } from './session-rows.js';
import type { WorkingSet } from '../working-set.js';

export function hasExpired(session: Session, logTimeMs: number): boolean {
  return logTimeMs - session.lastActiveMs > session.ttlMs;
}

/**
 * Applies a tagged update exactly once: if it comes again, it gets its first result. Results below
 * the lowest pending number are forgotten, since the client has them.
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
  const kept = set.keptResult(clientId, seq);
  if (kept !== undefined)
    return kept.fingerprint === fingerprint ? kept.result : { status: 'session-conflict' };
  const result = apply();
  if (lowestPending > session.lowestPending) forgetParts(set, clientId, session, partOf(lowestPending) - 1);
  set.keepResult(clientId, seq, { fingerprint, result });
  const highest = Math.max(session.highest, seq);
  const lastActiveMs = Math.max(session.lastActiveMs, logTimeMs);
  set.putSession(clientId, { ttlMs: session.ttlMs, lastActiveMs, lowestPending, highest });
  return result;
}

/** Ends a session; returns whether there was one that had expired. */
export function endExpired(set: WorkingSet, clientId: number): boolean {
  const session = set.session(clientId);
  if (session === undefined || !hasExpired(session, set.logTimeMs)) return false;
  forgetParts(set, clientId, session, Infinity);
  set.putSession(clientId, undefined);
  return true;
}

/** Deletes the rows of results that a session may have, up to that of part `last`. */
function forgetParts(
  set: WorkingSet,
  clientId: number,
  { lowestPending, highest }: Session,
  last: number,
): void {
  const end = Math.min(last, partOf(highest));
  for (let part = partOf(lowestPending); part <= end; part += 1) set.delete(resultsRow(clientId, part));
}

/**
 * Distinguishes two updates that a client sent under the same number by mistake: 53 bits of a hash
 * over everything but session and stamp, which differ between attempts. It is no defence against
 * malice: whoever may use a session may write in its name anyway.
 */
function fingerprintOf(update: Update): number {
  const hash: ChainState = { a: 0, b: 0 };
  if (update.op === 'set' || update.op === 'delete') absorbWrite(hash, update);
  else absorbOther(hash, update);
  return (hash.a >>> 11) * 2 ** 32 + (hash.b >>> 0);
}

/** Field by field; as the fingerprint is part of the state, this can't change. */
function absorbWrite(hash: ChainState, write: Write): void {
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
  absorbNumber(hash, fields);
  if (ifRevision !== undefined) absorbNumber(hash, ifRevision);
  if (ttlMs !== undefined) absorbNumber(hash, ttlMs);
  if (lease !== undefined) absorbNumber(hash, lease);
  absorbText(hash, key);
  if (write.op === 'set') absorb(hash, write.value);
}

function absorbOther(hash: ChainState, update: Update): void {
  const { session, ...bare } = update;
  absorb(hash, encodeCommand(bare));
}
