/** Reads and writes one key. Writes are conditional, so that changes by others are kept. */

import type { GetResponse, SetRequest, WireValue } from '../../../../api/types.js';
import { newDateError } from '../../../../api/write-options.js';
import { ApiError, apiErrorOf, call, isInDoubt, TIMEOUT_MS } from '../api.js';

const CHANGED = 'Another client has changed this key';
const GONE = 'This key has expired or was deleted';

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

export async function hasLeaseEnded(id: string, signal: AbortSignal): Promise<boolean> {
  return call(`leases/${id}`, { signal }).then(
    () => false,
    (error: unknown) => apiErrorOf(error).code === 'lease-not-found',
  );
}

export type KeyExpiry = Pick<SetRequest, 'ttlMs' | 'pauseTtl' | 'expiresAt' | 'keepTtl'>;

/** What keeps the time at which the entry expires. */
export function keepExpiry(entry: Entry | undefined): KeyExpiry {
  if (entry?.expiresAtMs === undefined) return {};
  // The browser's clock can't tell for how long the TTL has paused since the entry was read.
  if (entry.pauseTtl === true) return { keepTtl: true };
  const { expiresAt } = entry;
  // A node refuses some dates that are already stored, such as one in microseconds.
  if (expiresAt !== undefined)
    return newDateError(expiresAt) === undefined ? { expiresAt } : { keepTtl: true };
  return { ttlMs: Math.max(1, Math.round(entry.expiresAtMs - performance.now())) };
}

/** An existing key stays on its lease, unless the replacement `isPermanent`. */
export type Replacement = WireValue &
  KeyExpiry &
  Pick<SetRequest, 'lease'> & { readonly key: string; readonly isPermanent?: true };

/**
 * If the response is lost or the browser repeats the request, the key shows if it has the value.
 * That resolves with `found`, since another client may have written the same value.
 *
 * @param seen the entry as the user has seen it; undefined if the key was missing
 */
export async function replaceEntry(
  seen: Entry | undefined,
  { isPermanent, ...write }: Replacement,
): Promise<'written' | 'found'> {
  const body: SetRequest = {
    ...write,
    // A set without it would take the key off its lease.
    ...(seen?.lease !== undefined && isPermanent !== true && { lease: seen.lease }),
    ...(seen === undefined ? { ifAbsent: true } : { ifRevision: seen.revision }),
  };
  const reason = seen === undefined ? 'This key already exists' : CHANGED;
  const sentAtMs = performance.now();
  try {
    await explainMismatch(call('set', { method: 'POST', body }), reason, 'written');
    return 'written';
  } catch (error) {
    if (!isInDoubt(error) && !isMismatch(error)) throw error;
    const now = await readEntry(body.key, AbortSignal.timeout(TIMEOUT_MS)).catch(() => 'missing' as const);
    const keptMs = body.expiresAt !== undefined || body.keepTtl === true ? seen?.expiresAtMs : undefined;
    const expiresAtMs = body.ttlMs === undefined ? keptMs : sentAtMs + body.ttlMs;
    if (now === 'missing' || now.revision === seen?.revision || !matches(now, body, expiresAtMs)) throw error;
    return 'found';
  }
}

/** A time to live starts when its write is applied, which may take as long as a request. */
function matches(entry: Entry, write: SetRequest, expiresAtMs = 0): boolean {
  const isSame =
    entry.value === write.value && entry.valueBase64 === write.valueBase64 && entry.lease === write.lease;
  return isSame && Math.abs((entry.expiresAtMs ?? 0) - expiresAtMs) <= (expiresAtMs === 0 ? 0 : TIMEOUT_MS);
}

export async function deleteEntry({ key, revision }: Entry): Promise<void> {
  const deleting = call('delete', { method: 'DELETE', query: { key, ifRevision: revision } });
  await explainMismatch(deleting, CHANGED, 'deleted');
}

export const isMismatch = (error: unknown): error is ApiError =>
  error instanceof ApiError && error.code === 'revision-mismatch';

/** @param reason applies if the key exists */
async function explainMismatch(
  write: Promise<unknown>,
  reason: string,
  effect: 'written' | 'deleted',
): Promise<void> {
  try {
    await write;
  } catch (error) {
    if (!isMismatch(error)) throw error;
    const { code, problem } = error;
    const message = `${problem?.currentRevision === null ? GONE : reason}: nothing was ${effect}.`;
    throw new ApiError(code, message, problem);
  }
}
