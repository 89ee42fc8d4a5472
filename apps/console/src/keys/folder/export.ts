/** Exports keys as JSON lines, as `kv export` writes and `kv import` reads them. */

import { formatSize } from '../../../../../api/format/format-size.js';
import { LIST_LIMIT_MAX } from '../../../../../api/limits.js';
import type { GetResponse, LeaseResponse, ListResponse } from '../../../../../api/types.js';
import { ApiError, call, withTimeout } from '../../api.js';

/** The browser holds the whole file until it is saved. */
const FILE_BYTES_MAX = 256 * 1024 * 1024;

export interface Export {
  readonly file: Blob;
  readonly keys: number;
}

export async function exportKeys(
  prefix: string,
  signal: AbortSignal,
  onProgress: (keys: number) => void,
): Promise<Export> {
  const findTtlMs = createTtlFinder(signal);
  let revision: string | undefined;
  const parts: Blob[] = [];
  let [keys, size] = [0, 0];
  for (let cursor: string | null = ''; cursor !== null;) {
    const page: ListResponse = await call('kv', {
      query: { prefix, cursor, verbose: true, limit: LIST_LIMIT_MAX },
      signal: withTimeout(signal),
    });
    revision ??= page.revision;
    if (page.revision !== revision)
      throw new ApiError(
        'revision-compacted',
        `Revision ${revision} was compacted during the export, so nothing was saved: try again.`,
      );
    const lines: string[] = [];
    for (const entry of page.entries as readonly GetResponse[]) {
      const { key, value, valueBase64, expiresAt } = entry;
      const ttlMs = await findTtlMs(entry);
      // The key's lease may end before its own expiry, and then the lease's TTL is exported.
      const isOwn = ttlMs === entry.ttlMs;
      const pauseTtl = isOwn ? entry.pauseTtl : undefined;
      const expiry = isOwn && expiresAt !== undefined ? { expiresAt } : { ttlMs, pauseTtl };
      // The key is about to expire, and an import would refuse a `ttlMs` of 0.
      if (expiry.ttlMs !== 0) lines.push(`${JSON.stringify({ key, value, valueBase64, ...expiry })}\n`);
    }
    const part = new Blob(lines);
    parts.push(part);
    size += part.size;
    if (size > FILE_BYTES_MAX)
      throw new ApiError(
        'too-large',
        `The file would exceed ${formatSize(FILE_BYTES_MAX)}: use kv export --prefix.`,
      );
    keys += lines.length;
    onProgress(keys);
    ({ cursor } = page);
  }
  return { file: new Blob(parts, { type: 'application/jsonl' }), keys };
}

/** A key on a lease gets the time that its lease has left, which is asked for once. */
function createTtlFinder(signal: AbortSignal) {
  const timesLeftMs = new Map<string, number>();
  const fetchTimeLeftMs = async (lease: string): Promise<number> => {
    try {
      return (await call<LeaseResponse>(`leases/${lease}`, { signal: withTimeout(signal) })).ttlLeftMs;
    } catch (error) {
      if (error instanceof ApiError && error.code === 'lease-not-found') return 0;
      throw error;
    }
  };
  return async ({ lease, ttlMs }: GetResponse): Promise<number | undefined> => {
    if (lease === undefined) return ttlMs;
    const leftMs = timesLeftMs.get(lease) ?? (await fetchTimeLeftMs(lease));
    timesLeftMs.set(lease, leftMs);
    return Math.min(leftMs, ttlMs ?? Infinity);
  };
}

/** Only characters that are harmless in every file system and shell. */
export function nameFile(prefix: string): string {
  const words = prefix.match(/[\p{L}\p{N}_]+/gu) ?? ['keys'];
  return `${words.join('-').slice(0, 60)}.jsonl`;
}
