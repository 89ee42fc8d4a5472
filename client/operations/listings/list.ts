/** Lists entries and folders page by page, and counts keys. */

import { LIST_LIMIT_MAX, PIPELINE_LIST_LIMIT_MAX } from '../../../api/limits.js';
import type { Consistency } from '../../../api/types.js';
import type { ClientContext } from '../../calls/context.js';
import { throwIfStopped } from '../../calls/stop-error.js';
import { orderByRange } from '../../calls/ordering/ordering-keys.js';
import { createOperation, encodeQuery, type Operation } from '../../calls/operation.js';
import { pipelineJson } from '../../calls/pipelined.js';
import { codecs } from '../../codec.js';
import { invalidArgument } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions, CountOptions, ListOptions, ListPageOptions } from '../../options.js';
import { checkOptions, checkCount, checkFlag, checkLimit } from '../../settings.js';
import type { ResponseBody } from '../../transport/response.js';
import type { ResponseHeaders } from '../../transport/transport.js';
import type { KVFolder, KVKey, ListPage } from '../../types.js';
import { checkRange, checkRevision, entryOf, fullKey, innerKey, keyOf, tryDecode } from '../encoding.js';
import { isRecord } from '../../json.js';

/** A value that is a string needs no decoding. */
type RawEntry = KVKey & { readonly value?: Uint8Array | string };

type WithKeysOnly<Options> = Options & { readonly keysOnly?: boolean };

export async function* listEntries<V>(
  namespace: Namespace<V>,
  options: WithKeysOnly<ListOptions>,
): AsyncGenerator<KVKey, void> {
  checkOptions('list', options);
  for await (const { entries } of listPages(namespace, options, { mayBatch: true, isForUser: true }))
    for (const entry of entries) {
      throwIfStopped(options.signal);
      yield entry;
    }
}

export async function listPage<V>(
  namespace: Namespace<V>,
  options: WithKeysOnly<ListPageOptions>,
): Promise<ListPage<KVKey>> {
  // The cursor already includes the offset of the first page.
  const page = typeof options.cursor === 'string' ? { ...options, offset: undefined } : options;
  const first = await listPages(namespace, page, { isForUser: true }).next();
  if (first.done === true) throw new Error('the listing returned no page');
  return first.value;
}

interface ListingTraits {
  /** False for the listings of watches and mirrors, which a callback of `transact` may start. */
  readonly isForUser?: boolean;
  /** The listing does not wait for the earlier writes of its client. */
  readonly isUnordered?: boolean | undefined;
  /** Skips the wildcard check, because the prefix is a whole key, which may end in `*`. */
  readonly isLiteral?: boolean;
  /** The caller doesn't see pages, so the first one may be a short one in a batch. */
  readonly mayBatch?: boolean;
  /** Gets the headers of each page. */
  readonly onHeaders?: (headers: ResponseHeaders | undefined) => void;
}

export async function* listPages<V>(
  namespace: Namespace<V>,
  options: WithKeysOnly<ListPageOptions>,
  traits: ListingTraits = {},
): AsyncGenerator<ListPage<KVKey>, void> {
  const { isForUser = false, isUnordered = false, isLiteral = false, mayBatch = false, onHeaders } = traits;
  checkOptions('listPages', options);
  if (isForUser) namespace.refuseInCallback('list', options);
  if (!isLiteral) checkRange(namespace, options);
  const { delimiter } = options;
  const flag = (name: 'reverse' | 'verbose' | 'keysOnly' | 'latest') =>
    checkFlag(name, options[name], false) ? 'true' : undefined;
  const common = {
    ...encodeRange(namespace, options),
    reverse: flag('reverse'),
    verbose: flag('verbose'),
    keysOnly: flag('keysOnly'),
    latest: flag('latest'),
    delimiter: delimiter === undefined ? undefined : fullKey('', delimiter, 'delimiter'),
  };
  const isLatest = options.latest === true;
  if (isLatest && options.revision !== undefined)
    throw invalidArgument('latest', "latest can't be combined with revision");
  const raw = namespace.withCodec(codecs.bytes).pinned();
  const readEntry = (entry: unknown): RawEntry => {
    if (options.keysOnly === true) return keyOf(raw.prefix, entry);
    return (namespace.codec === codecs.string && readTextEntry(raw.prefix, entry)) || entryOf(raw, entry);
  };
  const isSlow = delimiter !== undefined;
  const pageSize = Math.min(checkCount('pageSize', options.pageSize) ?? Infinity, LIST_LIMIT_MAX);
  let remaining = checkLimit(options.limit);
  let offset = options.offset === 0 ? undefined : checkCount('offset', options.offset)?.toString();
  let cursor = options.cursor ?? null;
  let preferred: string | undefined;
  const read = (body: ResponseBody, origin: string, headers?: ResponseHeaders): ListPage<RawEntry> => {
    onHeaders?.(headers);
    preferred = origin;
    return decodePage(raw.prefix, body, readEntry);
  };
  do {
    const query = {
      ...common,
      offset,
      // Even an empty page needs a revision, and a node returns at least one entry.
      limit: String(Math.min(remaining, pageSize) || 1),
      cursor: cursor ?? undefined,
    };
    // Only a page of the current keys has to wait for this client's earlier writes.
    const claims =
      (cursor === null || isLatest) && !isUnordered ? [orderByRange('follow', common)] : undefined;
    const operation = createOperation('list', { query, isSlow, preferred, claims }, read);
    const isPlain = cursor === null && offset === undefined && !isSlow;
    const page = await (mayBatch && isPlain
      ? callBatched(raw, operation, query, options)
      : raw.call(operation, options));
    if (remaining === 0) {
      yield { ...page, entries: [], folders: [], cursor: null };
      return;
    }
    ({ cursor } = page);
    offset = undefined;
    const entries = page.entries.flatMap((entry): KVKey | [] => {
      if (entry.value === undefined || typeof entry.value === 'string') return entry;
      const decoded = tryDecode(namespace.codec, entry.key, entry.value, options.onDecodeError);
      return decoded === undefined ? [] : Object.assign(entry, decoded);
    });
    remaining -= entries.length + page.folders.length;
    yield { ...page, entries };
  } while (cursor !== null && remaining > 0);
}

/** The clients whose latest listing was too long for a batch. Their next one probably is too. */
const longListers = new WeakSet<ClientContext>();

/**
 * Fetches a page in a batch if it is likely to be short. A long listing would take an extra round
 * trip there, since its page ends early.
 */
export async function callBatched<Page extends ListPage<KVKey>>(
  namespace: Namespace<unknown>,
  operation: Operation<Page>,
  {
    consistency = 'linearizable',
    ...query
  }: Record<string, string | undefined> & { consistency?: Consistency },
  options: CallOptions,
): Promise<Page> {
  const { context, settings } = namespace;
  const mayBeLong = Number(query['limit']) > PIPELINE_LIST_LIMIT_MAX;
  if (settings.autoPipeline && !(mayBeLong && longListers.has(context))) {
    const text = JSON.stringify({ op: 'list', query: encodeQuery(query).slice(1) });
    operation.pipelined = pipelineJson('list', [], text.length, consistency, () => text);
  }
  const page = await namespace.call(operation, options);
  if (!mayBeLong) return page;
  if (page.cursor !== null || page.entries.length > PIPELINE_LIST_LIMIT_MAX) longListers.add(context);
  else longListers.delete(context);
  return page;
}

export async function countKeys<V>(namespace: Namespace<V>, options: CountOptions): Promise<number> {
  checkOptions('count', options);
  namespace.refuseInCallback('count', options);
  checkRange(namespace, options);
  const query = { ...encodeRange(namespace, options), countOnly: 'true' };
  const read = ({ count }: ResponseBody): number => {
    if (typeof count !== 'number') throw new Error('the count is missing');
    return count;
  };
  const claims = [orderByRange('follow', query)];
  return namespace.call(createOperation('list', { query, isSlow: true, claims }, read), options);
}

export function encodeRange<V>(namespace: Namespace<V>, options: CountOptions) {
  const { revision } = options;
  checkRevision(revision, 'revision');
  const bound = (name: 'prefix' | 'start' | 'end'): string | undefined =>
    options[name] === undefined || options[name] === ''
      ? undefined
      : fullKey(namespace.prefix, options[name], name);
  return {
    consistency: namespace.consistencyFor(options),
    prefix: bound('prefix') ?? (namespace.prefix || undefined),
    revision,
    start: bound('start'),
    end: bound('end'),
  };
}

/**
 * The entry itself, if the node has sent its value as text. Converting that to bytes and back would
 * take a third of the time of a listing.
 */
function readTextEntry(namespace: string, entry: unknown): RawEntry | undefined {
  if (!isRecord(entry) || typeof entry['value'] !== 'string' || typeof entry['revision'] !== 'string')
    return undefined;
  return Object.assign(entry as unknown as RawEntry, { key: innerKey(namespace, entry['key']) });
}

export function decodePage(
  namespace: string,
  body: ResponseBody,
  readEntry: (entry: unknown) => RawEntry,
): ListPage<RawEntry> {
  const { entries, folders = [], cursor, revision } = body;
  if (!Array.isArray(entries) || !Array.isArray(folders)) throw new Error('the entries are missing');
  if (cursor !== null && typeof cursor !== 'string') throw new Error('the cursor is missing');
  if (typeof revision !== 'string') throw new Error('the revision is missing');
  return {
    entries: entries.map(readEntry),
    folders: folders.map((folder) => decodeFolder(namespace, folder)),
    cursor,
    revision,
  };
}

function decodeFolder(namespace: string, folder: unknown): KVFolder {
  const { prefix, count, bytes } = isRecord(folder) ? folder : {};
  if (typeof count !== 'number' || typeof bytes !== 'number') throw new Error('a folder has no count');
  return { prefix: innerKey(namespace, prefix), count, bytes };
}
