/**
 * The header `KV-Timeout` says for how many milliseconds the caller waits for the answer, as
 * `grpc-timeout` does in etcd's API. A node then holds the call for no longer than that.
 */

import { HEADERS } from './types.js';

/** As Node.js names it. */
export const TIMEOUT_HEADER = HEADERS.timeout.toLowerCase();

/** Infinity without the header, and undefined if it is malformed. */
export function parseCallerTimeout(value: string | readonly string[] | undefined): number | undefined {
  if (value === undefined) return Infinity;
  return typeof value === 'string' && /^\d{1,15}$/.test(value) ? Number(value) : undefined;
}

export function formatCallerTimeout(ms: number): string {
  return String(Math.max(0, Math.floor(ms)));
}
