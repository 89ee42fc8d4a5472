/** Writes keys that expire at a date. A cluster that has no dates yet gets the time until then. */

import { TTL_MS_MAX } from '../../api/limits.js';
import { DATE_MS_MAX } from '../../api/write-options.js';
import { KVError } from '../errors.js';

type Expiry = { readonly expiresAt: Date } | { readonly ttlMs: number };

/** @param dateMs in milliseconds since 1970 */
export async function writeDated<T>(dateMs: number, send: (expiry: Expiry) => Promise<T>): Promise<T> {
  try {
    return await send({ expiresAt: new Date(clamp(dateMs, DATE_MS_MAX)) });
  } catch (error) {
    const lacksDates = error instanceof KVError && error.code === 'upgrade-pending';
    if (!lacksDates || error.outcome !== 'not-applied') throw error;
    return send({ ttlMs: clamp(dateMs - Date.now(), TTL_MS_MAX) });
  }
}

function clamp(ms: number, maxMs: number): number {
  return Math.min(Math.max(1, Math.ceil(ms)), maxMs);
}
