/**
 * `lock` and `unlock`. A permit is a key with a deadline, whose value names its holder. A lock has
 * one permit, and a semaphore several. These commands take a permit only if its key is missing, so
 * they interoperate with clients that take the lock with a plain `set` and `ifAbsent`.
 */

import { keyError } from '../../../api/limits.js';
import {
  HOLDER_LENGTH_MAX,
  LOCK_ID,
  PERMITS_MAX,
  PLACE_MS_MAX,
  WAITERS_MAX,
  decodeLockHolder,
  encodeLockValue,
  permitKey,
  permitKeys,
  type LockTarget,
} from '../../../api/types/locks.js';
import { haveRightsChanged } from './auth-rows.js';
import { FLAG_SESSION, SESSION } from './bodies.js';
import { CommandFormatError } from '../codec/cursor.js';
import { BOUND, KEY, PRESENT, TTL_MS, UINT16, struct, type Field } from '../codec/fields.js';
import type { LockCommand, LockResult, UnlockCommand, UnlockResult } from './command.js';
import { findKey, putKey, removeKey } from '../keys/keys.js';
import { findRoom } from '../keys/quotas.js';
import { decodeHeader, decodeMetadata, inlineValue } from '../layout/records.js';
import { Waiter, decodeWaiters, encodeWaiters, startsWith, waitersRow } from '../layout/waiters.js';
import type { Access } from '../operations/access.js';
import type { KnownKeys, PlannedOp } from '../operations/plan.js';
import type { Row } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

/**
 * Takes a free permit, unless other clients are waiting for it. Otherwise the caller joins the
 * queue, or keeps its place. If the caller already holds a permit, its time to live restarts.
 */
export function applyLock(workingSet: WorkingSet, command: LockCommand): LockResult {
  const { id, holder, ttlMs, wait = false } = command;
  const { revision, logTimeMs } = workingSet;
  const keys = permitKeys(command);
  const value = Buffer.from(encodeLockValue(id, holder));
  const head = Buffer.from(encodeLockValue(id));
  const held = findPermit(workingSet, keys, head);
  if (held !== undefined) {
    putKey(workingSet, findKey(workingSet, held.key), { value, ttlMs });
    return { status: 'locked', revision, key: held.key, token: held.token };
  }
  const deadlineMs = logTimeMs + Math.min(ttlMs, PLACE_MS_MAX);
  const own = Waiter.create({ permits: keys.length, deadlineMs, revision, value });
  const waiters = decodeWaiters(workingSet.get(queueRow(command)), logTimeMs);
  const place = waiters.findIndex((waiter) => waiter.valueStartsWith(head));
  waiters[place < 0 ? waiters.length : place] = own;
  const key = handOver(workingSet, keys, waiters, { own, ttlMs });
  const position = waiters.indexOf(own) + 1;
  const records = keys.map((one) => findKey(workingSet, one).record);
  const holdsData = supports(workingSet.format, 'lockOnData') && records.every(isData);
  // Don't queue behind data that never expires. Data that does expire may be a lock that another
  // client took with a plain `set`, so it is worth waiting for.
  const isQueued = wait && position <= WAITERS_MAX && !(holdsData && records.every(isPermanent));
  storeWaiters(workingSet, command, isQueued ? waiters : waiters.filter((waiter) => waiter !== own));
  if (key !== undefined) return { status: 'locked', revision, key, token: revision };
  const currentRevision = findKey(workingSet, permitKey(command, 0)).header?.revision ?? 0;
  const status = holdsData ? 'holds-data' : 'not-locked';
  return { status, revision, position: isQueued ? position : 0, currentRevision };
}

function isData(record: Buffer | undefined): boolean {
  return record !== undefined && decodeLockHolder(inlineValue(record).toString()) === undefined;
}

function isPermanent(record: Buffer | undefined): boolean {
  return record !== undefined && decodeHeader(record).deadlineMs === 0 && decodeMetadata(record).lease === 0;
}

/** Gives up a permit or a place in the queue. The next waiter gets the permit in the same entry. */
export function applyUnlock(workingSet: WorkingSet, command: UnlockCommand): UnlockResult {
  const keys = permitKeys(command);
  const head = command.id === undefined ? undefined : Buffer.from(encodeLockValue(command.id));
  const held = head && findPermit(workingSet, keys, head);
  // Delete the key instead of overwriting it: the next holder's token is the key's create revision.
  if (held !== undefined) removeKey(workingSet, findKey(workingSet, held.key));
  const waiters = decodeWaiters(workingSet.get(queueRow(command)), workingSet.logTimeMs);
  const others = waiters.filter((waiter) => head === undefined || !waiter.valueStartsWith(head));
  handOver(workingSet, keys, others);
  storeWaiters(workingSet, command, others);
  return { status: 'unlocked', revision: workingSet.revision, isReleased: held !== undefined };
}

/**
 * Gives the free permits to the first waiters, and removes those waiters from the list. A waiter's
 * permit expires when its place in the queue would have, so several dead waiters together delay the
 * queue by only one such period.
 *
 * @param caller the waiter that sent this command, and so is known to be alive
 * @returns the key of the permit that the caller got, if any
 */
function handOver(
  workingSet: WorkingSet,
  keys: readonly string[],
  waiters: Waiter[],
  caller?: { readonly own: Waiter; readonly ttlMs: number },
): string | undefined {
  let ownKey: string | undefined;
  for (const [permit, key] of keys.entries()) {
    const found = findKey(workingSet, key);
    if (found.record !== undefined) continue;
    const next = waiters.find(({ permits }) => permit < permits);
    // A waiter that may have lost its rights keeps its place, but must ask again to get the permit.
    if (next === undefined || haveRightsChanged(workingSet, next.revision)) break;
    // A waiter whose value doesn't fit in a quota must ask again too, and then gets the quota
    // error.
    const room = findRoom(workingSet, key);
    if (room.keys < 1 || room.bytes < Buffer.byteLength(key) + next.value.length) break;
    waiters.splice(waiters.indexOf(next), 1);
    const isCaller = next === caller?.own;
    putKey(workingSet, found, {
      value: next.value,
      ttlMs: isCaller ? caller.ttlMs : next.deadlineMs - workingSet.logTimeMs,
    });
    if (isCaller) ownKey = key;
  }
  return ownKey;
}

/** @param head the prefix of every lock value with the caller's id */
function findPermit(workingSet: WorkingSet, keys: readonly string[], head: Uint8Array) {
  for (const key of keys) {
    const { record } = findKey(workingSet, key);
    if (record !== undefined && startsWith(inlineValue(record), head))
      return { key, token: decodeMetadata(record).created.revision };
  }
  return undefined;
}

function queueRow(target: LockTarget): Row {
  return waitersRow(permitKey(target, 0));
}

function storeWaiters(workingSet: WorkingSet, target: LockTarget, waiters: readonly Waiter[]): void {
  const row = queueRow(target);
  if (waiters.length > 0) workingSet.put(row, encodeWaiters(waiters));
  else if (workingSet.get(row) !== undefined) workingSet.delete(row);
}

const LONGEST_VALUE = Buffer.from(encodeLockValue('x'.repeat(64), '€'.repeat(HOLDER_LENGTH_MAX)));

/**
 * Both commands may hand any permit to a waiter. The leader doesn't know the waiter's value, so the
 * plan assumes the longest possible value.
 */
export function planHandovers(target: LockTarget): PlannedOp[] {
  return permitKeys(target).map((key) => ({ op: 'set', key, value: LONGEST_VALUE, ifRoom: true }));
}

/** A `lock` needs room for at most one permit: the caller's own, or the first that may be free. */
export function planLock(command: LockCommand, known: KnownKeys | undefined): PlannedOp[] {
  const permits = permitKeys(command).map((key) => ({ key, held: known?.valueOf(key) }));
  const head = Buffer.from(encodeLockValue(command.id));
  const own =
    permits.find(({ held }) => held !== undefined && startsWith(held, head)) ??
    permits.find(({ held }) => held === undefined);
  const value = Buffer.from(encodeLockValue(command.id, command.holder));
  const handovers = planHandovers(command);
  return own === undefined ? handovers : [{ op: 'set', key: own.key, value, isOptional: true }, ...handovers];
}

/** The fields that `lock` and `unlock` share in the table of commands. */
export const LOCK_TRAITS = {
  keys: permitKeys,
  inspects: (target: LockTarget, format: number) =>
    supports(format, 'liveRanges') ? permitKeys(target).map((key) => ({ key })) : [],
  rows: (target: LockTarget): Row[] => [queueRow(target)],
  access: (target: LockTarget): Access => ({
    keys: permitKeys(target).map((key) => ({ right: 'write', keys: { key } })),
    leases: [],
  }),
};

/** Wraps a codec so that decoding rejects a command that would create an invalid key or value. */
function checked<T extends Omit<UnlockCommand, 'op'> & { readonly holder?: string }>(
  field: Field<T>,
): Field<T> {
  return {
    write: (command, out) => field.write(command, out),
    read(cursor) {
      const command = field.read(cursor);
      const { id = 'none', holder = '', permits = 1 } = command;
      if (!LOCK_ID.test(id) || holder.length > HOLDER_LENGTH_MAX || permits < 1 || permits > PERMITS_MAX)
        throw new CommandFormatError('a lock has an invalid id, holder or number of permits');
      const fault = keyError(permitKey(command, permits - 1));
      if (fault !== undefined) throw new CommandFormatError(`the key of a permit ${fault}`);
      return command;
    },
  };
}

export const LOCK = checked<Omit<LockCommand, 'op'>>(
  struct({
    session: [FLAG_SESSION, SESSION],
    wait: [1, PRESENT],
    permits: [2, UINT16],
    holder: [8, BOUND],
    ttlMs: TTL_MS,
    id: KEY,
    key: KEY,
  }),
);

export const UNLOCK = checked<Omit<UnlockCommand, 'op'>>(
  struct({ session: [FLAG_SESSION, SESSION], id: [1, KEY], permits: [2, UINT16], key: KEY }),
);
