/** Lists entries and folders page by page, and counts keys. */

import { LIST_LIMIT_MAX } from '../../../api/limits.js';
import { PATHS } from '../../../api/paths.js';
import { stopError } from '../../calls/call.js';
import type { Namespace } from '../../namespace.js';
import type { CountOptions, ListOptions, PageOptions } from '../../options.js';
import { checkOptions, checkCount, checkFlag } from '../../settings.js';
import { isRecord, type ResponseBody } from '../../transport/response.js';
import type { KVFolder, KVKey, ListPage } from '../../types.js';
import { checkRevision, entryOf, fullKey, innerKey, keyOf, consistencyQuery, routeOf } from '../encoding.js';

type WithKeysOnly<Options> = Options & { readonly keysOnly?: boolean };

export async function* listEntries<V>(
  namespace: Namespace<V>,
  options: WithKeysOnly<ListOptions>,
): AsyncGenerator<KVKey, void> {
  checkOptions('list', options);
  const { signal } = options;
  for await (const { entries } of listPages(namespace, options))
    for (const entry of entries) {
      if (signal?.aborted === true) throw stopError({ signal, closed: [] });
      yield entry;
    }
}

export async function* listPages<V>(
  namespace: Namespace<V>,
  options: WithKeysOnly<PageOptions>,
): AsyncGenerator<ListPage<KVKey>, void> {
  checkOptions('listPages', options);
  const { delimiter } = options;
  const query = encodeRange(namespace, options);
  for (const flag of ['reverse', 'verbose', 'keysOnly'] as const)
    if (checkFlag(flag, options[flag], false)) query.set(flag, 'true');
  if (delimiter !== undefined) query.set('delimiter', fullKey('', delimiter, 'delimiter'));
  const pageSize = Math.min(checkCount('pageSize', options.pageSize) ?? Infinity, LIST_LIMIT_MAX);
  let remaining = checkCount('limit', options.limit) ?? Infinity;
  let cursor = options.cursor ?? null;
  let preferred: string | undefined;
  do {
    query.set('limit', String(Math.min(remaining, pageSize)));
    if (typeof cursor === 'string') query.set('cursor', cursor);
    const page: ListPage<KVKey> = await namespace.call(
      {
        isWrite: false,
        isSlow: delimiter !== undefined,
        method: 'GET',
        route: routeOf(namespace.consistencyFor(options)),
        preferred,
        path: `${PATHS.kv}?${query.toString()}`,
        read: (body, origin) => {
          preferred = origin;
          return decodePage(namespace, body, options.keysOnly === true);
        },
      },
      options,
    );
    ({ cursor } = page);
    remaining -= page.entries.length + page.folders.length;
    yield page;
  } while (cursor !== null && remaining > 0);
}

export async function countKeys<V>(namespace: Namespace<V>, options: CountOptions): Promise<number> {
  checkOptions('count', options);
  const query = encodeRange(namespace, options);
  query.set('countOnly', 'true');
  const read = ({ count }: ResponseBody): number => {
    if (typeof count !== 'number') throw new Error('the count is missing');
    return count;
  };
  const route = routeOf(namespace.consistencyFor(options));
  const path = `${PATHS.kv}?${query.toString()}`;
  return namespace.call({ isWrite: false, isSlow: true, method: 'GET', route, path, read }, options);
}

function encodeRange<V>(namespace: Namespace<V>, options: CountOptions): URLSearchParams {
  const { prefix, start, end, revision } = options;
  checkRevision(revision, 'revision');
  const query = new URLSearchParams({
    ...consistencyQuery(namespace.consistencyFor(options)),
    ...(namespace.prefix !== '' && { prefix: namespace.prefix }),
    ...(revision !== undefined && { revision }),
  });
  for (const [name, bound] of Object.entries({ prefix, start, end }))
    if (bound !== undefined && bound !== '') query.set(name, fullKey(namespace.prefix, bound, name));
  return query;
}

function decodePage<V>(namespace: Namespace<V>, body: ResponseBody, isKeysOnly: boolean): ListPage<KVKey> {
  const { entries, folders = [], cursor, revision } = body;
  if (!Array.isArray(entries) || !Array.isArray(folders)) throw new Error('the entries are missing');
  if (cursor !== null && typeof cursor !== 'string') throw new Error('the cursor is missing');
  if (typeof revision !== 'string') throw new Error('the revision is missing');
  return {
    entries: entries.map((entry) =>
      isKeysOnly ? keyOf(namespace.prefix, entry) : entryOf(namespace, entry),
    ),
    folders: folders.map((folder) => decodeFolder(namespace.prefix, folder)),
    cursor,
    revision,
  };
}

function decodeFolder(namespace: string, folder: unknown): KVFolder {
  const { prefix, count, bytes } = isRecord(folder) ? folder : {};
  if (typeof count !== 'number' || typeof bytes !== 'number') throw new Error('a folder lacks its count');
  return { prefix: innerKey(namespace, prefix), count, bytes };
}
