/** Lists entries page by page. */

import { LIST_LIMIT_MAX } from '../../api/limits.js';
import { PATHS } from '../../api/paths.js';
import { stopError } from '../calls/call.js';
import type { Namespace } from '../namespace.js';
import type { ListOptions } from '../options.js';
import { checkOptions, checkCount, checkFlag } from '../settings.js';
import type { KVKey } from '../types.js';
import { checkRevision, entryOf, fullKey, keyOf, consistencyQuery, routeOf } from './encoding.js';

export async function* listEntries<V>(
  namespace: Namespace<V>,
  options: ListOptions & { readonly keysOnly?: boolean },
): AsyncGenerator<KVKey, void> {
  checkOptions('list', options);
  const { prefix, start, end, revision, signal } = options;
  checkRevision(revision, 'revision');
  const consistency = namespace.consistencyFor(options);
  const isKeysOnly = checkFlag('keysOnly', options.keysOnly, false);
  const query = new URLSearchParams({
    ...consistencyQuery(consistency),
    ...(namespace.prefix !== '' && { prefix: namespace.prefix }),
    ...(revision !== undefined && { revision }),
    ...(checkFlag('reverse', options.reverse, false) && { reverse: 'true' }),
    ...(checkFlag('verbose', options.verbose, false) && { verbose: 'true' }),
    ...(isKeysOnly && { keysOnly: 'true' }),
  });
  for (const [name, bound] of Object.entries({ prefix, start, end }))
    if (bound !== undefined && bound !== '') query.set(name, fullKey(namespace.prefix, bound, name));
  const read = (entry: unknown): KVKey =>
    isKeysOnly ? keyOf(namespace.prefix, entry) : entryOf(namespace, entry);
  let remaining = checkCount('limit', options.limit) ?? Infinity;
  let cursor: unknown = options.cursor ?? null;
  let preferred: string | undefined;
  do {
    query.set('limit', String(Math.min(remaining, LIST_LIMIT_MAX)));
    if (typeof cursor === 'string') query.set('cursor', cursor);
    const entries: readonly KVKey[] = await namespace.call(
      {
        isWrite: false,
        method: 'GET',
        route: routeOf(consistency),
        preferred,
        path: `${PATHS.kv}?${query.toString()}`,
        read: (body, origin) => {
          if (!Array.isArray(body['entries'])) throw new Error('the entries are missing');
          ({ cursor } = body);
          if (cursor !== null && typeof cursor !== 'string') throw new Error('the cursor is missing');
          preferred = origin;
          return body['entries'].map(read);
        },
      },
      options,
    );
    for (const entry of entries) {
      if (signal?.aborted === true) throw stopError({ signal, closed: [] });
      yield entry;
    }
    remaining -= entries.length;
  } while (cursor !== null && remaining > 0);
}
