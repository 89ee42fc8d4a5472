/** What watches and mirrors need from a cluster, whatever the requests for it are. */

import type { RequestProgress } from '../../calls/streams/subscription.js';
import type { TimeLimit } from '../../calls/time-limit.js';
import type { Clock } from '../../clock.js';
import type { Codec } from '../../codec.js';
import { invalidArgument, type KVError } from '../../errors.js';
import { isRecord } from '../../json.js';
import type { CallOptions, ReadOptions, WatchOptions } from '../../options.js';
import { fromBase64, toBase64 } from '../../platform.js';
import { checkKnownOptions } from '../../settings.js';
import type { KVEntry, ListPage, WatchEvent } from '../../types.js';
import { checkRevision, fullKey } from '../encoding.js';

/** A key, or all keys with a prefix; an empty prefix means all keys. */
export type WatchTarget = { readonly key: string } | { readonly prefix: string };

/** All events up to and including this revision have been delivered. */
export interface StreamProgress {
  readonly type: 'progress';
  readonly revision: bigint;
}

export type StreamItem =
  | WatchEvent<Uint8Array>
  | StreamProgress
  /** The stream is about to skip a write whose value was erased. */
  | { readonly type: 'erased' }
  | { readonly type: 'connected'; readonly requestProgress: RequestProgress }
  /** An attempt has failed, or a connection has ended. The stream tries again. */
  | { readonly type: 'disconnected'; readonly error: KVError };

export interface StreamOptions {
  readonly fromRevision: bigint;
  /** How many events of that revision to skip. Default: 0. */
  readonly seen?: number;
  readonly previous: boolean;
  /** Yield progress as `ProgressOptions` describes, instead of only when a node reports it. */
  readonly progress?: boolean;
  readonly signal: AbortSignal;
  /** The time limit of the first connection. */
  readonly timeoutMs: number | undefined;
}

export interface PageQuery {
  readonly prefix: string;
  readonly start?: string | undefined;
  readonly limit?: number | undefined;
  readonly cursor?: string | undefined;
  /** Default: the latest one. */
  readonly revision?: string | undefined;
  /** It does not wait for the earlier writes of its client. */
  readonly isUnordered?: boolean;
}

/** Without a `consistency`, a page is read linearizably, whatever the client's default is. */
type PageLimits = Omit<ReadOptions, 'revision'>;

export type RawPage = Omit<ListPage<KVEntry<Uint8Array>>, 'folders'>;

/** Enough about the keys with a prefix to tell whether they have changed since a revision. */
export interface Summary {
  /** The revision of the store, read linearizably. */
  readonly revision: bigint;
  /** Whether one of the keys was written after the given revision. */
  readonly hasNewer: boolean;
  /** The number of keys, unless `hasNewer` is true. */
  readonly count: number;
}

/** Delivers raw bytes, so that each caller decides how to handle a value it can't decode. */
export interface WatchSource<V> {
  readonly codec: Codec<V>;
  /** The prefix of its namespace. Targets and results are relative to it. */
  readonly prefix: string;
  readonly literalPrefixes: boolean;
  readonly endpoints: readonly string[];
  /** Aborted when the client or the namespace is closed. */
  readonly closed: readonly AbortSignal[];
  readonly clock: Clock;
  /** The default time limit of a call. */
  readonly timeoutMs: number;
  /** Starts the time limit of a method with several calls. */
  startTimeLimit(ms: number, isDefault: boolean): TimeLimit;
  /**
   * A source that stays with one cluster. Its streams end with that cluster's history.
   *
   * @param onRightsChange is called when a listing or a stream shows that the set of keys that the
   * client may read has changed since the source's first listing or stream
   */
  pinned(onRightsChange?: () => void): WatchSource<V>;
  /** The id of its cluster, once a node has named it. */
  clusterId(): string | undefined;
  /** Pins a cursor's cluster. Throws a `CompactedError` if the client uses another one. */
  requireCluster(id: string, target: WatchTarget, limits: CallOptions): Promise<void>;
  /** The first revision that a watch returns if it starts now. */
  nextRevision(target: WatchTarget, limits: CallOptions): Promise<bigint>;
  /**
   * Makes the client's later writes wait for the read that starts a stream. That read must not wait
   * for other calls, or it would deadlock with an earlier `update` whose write is held back.
   */
  holdWrites<T>(read: Promise<T>, signal?: AbortSignal): Promise<T>;
  readPage(query: PageQuery, limits: PageLimits): Promise<RawPage>;
  summarize(prefix: string, since: bigint, limits: CallOptions): Promise<Summary>;
  /** Has no gaps or duplicates. It never ends, but throws when aborted or refused for good. */
  stream(target: WatchTarget, options: StreamOptions): AsyncIterable<StreamItem>;
  /** Waits before the next attempt after this number of failures, or until it is aborted. */
  backOff(failures: number, signal: AbortSignal): Promise<void>;
}

/** The target with the prefix of its namespace. Throws an `InvalidArgumentError`. */
export function fullTarget(namespace: string, target: WatchTarget): WatchTarget {
  const { key, prefix }: { key?: unknown; prefix?: unknown } = isRecord(target) ? target : {};
  if ((key === undefined) === (prefix === undefined))
    throw invalidArgument(
      'key',
      "a watch needs either one key or one prefix, as in { key: 'a' } or { prefix: 'a/' }",
    );
  checkKnownOptions(target, ['key', 'prefix'], '');
  if (key !== undefined) return { key: fullKey(namespace, key) };
  return { prefix: prefix === '' ? namespace : fullKey(namespace, prefix, 'prefix') };
}

/**
 * An event's cluster, if known, its revision, its number there and, if it is initial, its key:
 * either unchanged after a dot, or in base64url after a tilde.
 */
const CURSOR = /^(?:([^.:]+):)?([1-9]\d{0,18})\.(\d{1,9})(?:\.(.*)|~([\w-]+))?$/su;

/** Where a stream resumes. */
export interface Position extends Required<Pick<StreamOptions, 'fromRevision' | 'seen'>> {
  /** The last initial entry that was seen. The entries are those just before `fromRevision`. */
  readonly lastKey?: string | undefined;
  readonly clusterId?: string | undefined;
}

/** Undefined if the options name no position. Throws an `InvalidArgumentError`. */
export function parsePosition(options: Pick<WatchOptions, 'after' | 'fromRevision'>): Position | undefined {
  const { after, fromRevision } = options;
  checkRevision(fromRevision, 'fromRevision');
  if (after === undefined || after === null)
    return fromRevision === undefined ? undefined : { fromRevision: BigInt(fromRevision), seen: 0 };
  const [, clusterId, revision, seen, plain, encoded] =
    (typeof after === 'string' && CURSOR.exec(after)) || [];
  const lastKey = encoded === undefined ? plain : decodeKey(encoded);
  if (revision === undefined || (encoded !== undefined && lastKey === undefined))
    throw invalidArgument('after', 'after must be the cursor of an event; pass a revision as fromRevision');
  return { fromRevision: BigInt(revision), seen: Number(seen), lastKey, clusterId };
}

export function formatCursor(clusterId: string | undefined, position: string): string {
  return clusterId === undefined ? position : `${clusterId}:${position}`;
}

/**
 * The position of an initial entry, in printable ASCII, so that it fits into a header or an event's
 * id. An SDK that doesn't know the tilde rejects the cursor, instead of resuming at another key.
 */
export function formatEntryPosition(fromRevision: bigint, key: string): string {
  if (/^[!-~]*$/.test(key)) return `${fromRevision}.0.${key}`;
  const base64 = toBase64(new TextEncoder().encode(key));
  return `${fromRevision}.0~${base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`;
}

/** Undefined if the text is not the base64url of UTF-8. */
function decodeKey(encoded: string): string | undefined {
  try {
    const bytes = fromBase64(encoded.replaceAll('-', '+').replaceAll('_', '/'));
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** The first page of the current entries of a target, whose revision the others share. */
export async function readFirstPage(
  source: WatchSource<unknown>,
  target: WatchTarget,
  limits: PageLimits,
  query: Pick<PageQuery, 'isUnordered' | 'start' | 'revision'> = {},
): Promise<RawPage> {
  if ('prefix' in target) return source.readPage({ ...target, ...query }, limits);
  // Unlike the read of a key, a listing tells the revision of the store.
  const page = await source.readPage({ prefix: target.key, limit: 1, ...query }, limits);
  return { ...page, entries: page.entries.filter(({ key }) => key === target.key), cursor: null };
}

/**
 * The current entries of a target, in at least one page. All pages have the revision of the first;
 * if the history loses that, it throws a `CompactedError`.
 */
export async function* readCurrent(
  source: WatchSource<unknown>,
  target: WatchTarget,
  limits: PageLimits,
  first?: RawPage,
): AsyncGenerator<RawPage, void> {
  let page = first ?? (await readFirstPage(source, target, limits));
  const { revision } = page;
  yield page;
  while (page.cursor !== null && 'prefix' in target) {
    page = await source.readPage({ ...target, revision, cursor: page.cursor }, limits);
    yield { ...page, revision };
  }
}
