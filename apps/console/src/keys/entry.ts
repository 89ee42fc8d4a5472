/** Reads and writes one key. Writes are conditional, so that changes by others are kept. */

import type { GetResponse, SetRequest, WireValue } from '../../../../api/types.js';
import { ApiError, call } from '../api.js';

const CHANGED = 'Another client has changed this key';

export type Entry = GetResponse & {
  /** When it expires, by `performance.now()`; undefined if it has no time to live. */
  readonly expiresAtMs: number | undefined;
};

export async function readEntry(key: string, signal: AbortSignal): Promise<Entry | 'missing'> {
  try {
    const stored = await call<GetResponse>('get', { query: { key, verbose: true }, signal });
    return {
      ...stored,
      expiresAtMs: stored.ttlMs === undefined ? undefined : performance.now() + stored.ttlMs,
    };
  } catch (error) {
    if (error instanceof ApiError && error.code === 'key-not-found') return 'missing';
    throw error;
  }
}

export type KeyExpiry = Pick<SetRequest, 'ttlMs' | 'expiresAt'>;

/** What keeps the time at which the entry expires. */
export function keepExpiry(entry: Entry | undefined): KeyExpiry {
  if (entry?.expiresAtMs === undefined) return {};
  if (entry.expiresAt !== undefined) return { expiresAt: entry.expiresAt };
  return { ttlMs: Math.max(1, Math.round(entry.expiresAtMs - performance.now())) };
}

/** An existing key stays on its lease, unless the replacement `isPermanent`. */
export type Replacement = WireValue &
  KeyExpiry &
  Pick<SetRequest, 'lease'> & { readonly key: string; readonly isPermanent?: true };

/** @param seen the entry as the user has seen it; undefined if the key was missing */
export async function replaceEntry(
  seen: Entry | undefined,
  { isPermanent, ...write }: Replacement,
): Promise<void> {
  const body: SetRequest = {
    ...write,
    // A set without it would take the key off its lease.
    ...(seen?.lease !== undefined && isPermanent !== true && { lease: seen.lease }),
    ...(seen === undefined ? { ifAbsent: true } : { ifRevision: seen.revision }),
  };
  const reason = seen === undefined ? 'This key already exists' : CHANGED;
  await explainMismatch(call('set', { method: 'POST', body }), `${reason}: nothing was written.`);
}

export async function deleteEntry({ key, revision }: Entry): Promise<void> {
  const deleting = call('delete', { method: 'DELETE', query: { key, ifRevision: revision } });
  await explainMismatch(deleting, `${CHANGED}: nothing was deleted.`);
}

async function explainMismatch(write: Promise<unknown>, message: string): Promise<void> {
  try {
    await write;
  } catch (error) {
    const isMismatch = error instanceof ApiError && error.code === 'revision-mismatch';
    throw isMismatch ? new ApiError(error.code, message) : error;
  }
}
