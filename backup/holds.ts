/**
 * A hold tells retention to keep the archive from an index onward while a restore reads it. A hold
 * is an empty object in `full/`, so that a restore creates no folder owned by its own user.
 */

import { randomBytes } from 'node:crypto';
import type { Index } from '../raft/entry.js';
import { FULL_FOLDER, holdName, parseHold, type Hold } from './names.js';
import type { Target, TargetCall } from './targets/target.js';

/**
 * A hold is renamed at this interval, which proves that its restore is alive without a shared
 * clock.
 */
const RENEW_MS = 60_000;
/** A hold that keeps its name for this long was left behind by a killed restore. */
export const HOLD_MS_MAX = 10 * RENEW_MS;
const CALL_MS_MAX = 5000;

/**
 * Runs `work` under a hold, or without one if the target refuses the write: restores may be
 * read-only.
 */
export async function withHold<T>(target: Target, index: Index, work: () => Promise<T>): Promise<T> {
  const call = (): TargetCall => ({ signal: AbortSignal.timeout(CALL_MS_MAX) });
  let held: string[] = [];
  const release = async (): Promise<void> => {
    if (held.length > 0) await target.delete(held, call()).catch(() => undefined);
  };
  const renew = async (): Promise<void> => {
    const name = holdName(index, randomBytes(8).toString('hex'));
    await target.put(name, Buffer.alloc(0), call());
    await release();
    held = [name];
  };
  let renewing = renew().catch(() => undefined);
  await renewing;
  const timer = setInterval(() => void (renewing = renew().catch(() => undefined)), RENEW_MS).unref();
  try {
    return await work();
  } finally {
    clearInterval(timer);
    await renewing;
    await release();
  }
}

/** The lowest index first. */
export async function listHolds(target: Target, call?: TargetCall): Promise<Hold[]> {
  const holds: Hold[] = [];
  for await (const { name } of target.list(FULL_FOLDER, { ...call, namesOnly: true })) {
    const hold = parseHold(name);
    if (hold !== undefined) holds.push(hold);
  }
  return holds;
}
