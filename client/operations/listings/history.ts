/** Lists the kept versions of a key page by page, and compacts the history. */

import { LIST_LIMIT_MAX } from '../../../api/limits.js';
import type { CompactResponse } from '../../../api/types/history.js';
import { stopError } from '../../calls/stop-error.js';
import { createOperation } from '../../calls/operation.js';
import { codecs } from '../../codec.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions, HistoryOptions } from '../../options.js';
import { checkCount, checkOptions } from '../../settings.js';
import { fieldOf, type ResponseBody } from '../../transport/response.js';
import type { KVVersion } from '../../types.js';
import { checkRevision, entryOf, fullKey, keyOf, tryDecode } from '../encoding.js';
import { isRecord } from '../../json.js';

interface HistoryPage<V> {
  readonly versions: readonly KVVersion<V>[];
  readonly cursor: string | null;
}

export async function* listVersions<V>(
  namespace: Namespace<V>,
  key: string,
  options: HistoryOptions,
): AsyncGenerator<KVVersion<V>, void> {
  checkOptions('history', options);
  const { signal } = options;
  const consistency = namespace.consistencyFor(options);
  const full = fullKey(namespace.prefix, key);
  const raw = namespace.withCodec(codecs.bytes).pinned();
  let cursor: string | undefined;
  let remaining = checkCount('limit', options.limit) ?? Infinity;
  // Nodes may keep different amounts of history, so all pages come from one.
  let preferred: string | undefined;
  const read = (body: ResponseBody, origin: string): HistoryPage<Uint8Array> => {
    preferred = origin;
    return decodePage(raw, body);
  };
  while (remaining > 0) {
    const query = { key: full, consistency, limit: String(Math.min(remaining, LIST_LIMIT_MAX)), cursor };
    const claims = cursor === undefined ? ([{ access: 'follow', key: full }] as const) : undefined;
    const page = await raw.call(createOperation('history', { query, preferred, claims }, read), options);
    for (const version of page.versions) {
      if (signal?.aborted === true) throw stopError({ signal, closed: [] });
      if (version.type === 'put') {
        const decoded = tryDecode(namespace.codec, key, version.value, options.onDecodeError);
        if (decoded === undefined) continue;
        yield { ...version, ...decoded };
      } else yield version;
      remaining -= 1;
    }
    if (page.cursor === null) return;
    ({ cursor } = page);
  }
}

function decodePage<V>(namespace: Namespace<V>, { versions, cursor }: ResponseBody): HistoryPage<V> {
  if (!Array.isArray(versions)) throw new Error('the versions are missing');
  if (cursor !== null && typeof cursor !== 'string') throw new Error('the cursor is missing');
  return { versions: versions.map((version) => decodeVersion(namespace, version)), cursor };
}

function decodeVersion<V>(namespace: Namespace<V>, body: unknown): KVVersion<V> {
  if (!isRecord(body)) throw new Error('a version is missing');
  const { type, time, reason, ...entry } = body;
  const when = typeof time === 'string' ? { time: new Date(time) } : {};
  if (type === 'put') return { type, ...entryOf(namespace, entry), ...when };
  const { key, revision } = keyOf(namespace.prefix, entry);
  return { type: 'delete', key, revision, ...(reason === 'expired' && { reason }), ...when };
}

export async function compact<V>(
  namespace: Namespace<V>,
  revision: string,
  options?: CallOptions,
): Promise<{ oldestRevision: string }> {
  checkRevision(revision, 'revision', true);
  const read = fieldOf<CompactResponse, 'oldestRevision'>('oldestRevision');
  return { oldestRevision: await namespace.request('compact', { query: { revision } }, read, options) };
}
