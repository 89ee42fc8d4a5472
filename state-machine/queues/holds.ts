/**
 * A handler takes a while to stop when its job is cancelled. Meanwhile a hold keeps the job's place
 * in its group, and counts as active. It is a record of its own, since the job's id is free at
 * once. It ends when the worker gives the job up, or when the claim would have run out.
 */

import { hashString } from '../kv/hash-chain.js';
import type { ClaimRef } from './command.js';
import { CHOSEN_ID_PREFIX } from './layout.js';
import type { JobRecord } from './records.js';

/** Above the size of a hold with the longest group. */
export const HOLD_BYTES = 1024;

export function chooseHoldId({ id, claim }: ClaimRef): string {
  const hash = { a: 0, b: 0 };
  hashString(hash, id);
  return `${CHOSEN_ID_PREFIX}${claim}-${(hash.a >>> 0).toString(36)}-${(hash.b >>> 0).toString(36)}`;
}

export function isHold({ state, claim }: JobRecord): boolean {
  return state === 'cancelled' && claim !== undefined;
}
