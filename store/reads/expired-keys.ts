/**
 * A read that meets an expired key has it deleted, and reads again. Merely hiding the key would let
 * two nodes disagree about it, since their log times differ a little. A stale read waits for no
 * leader, so it returns such a key, with no time left.
 */

import { KEY_BYTES_MAX } from '../../api/limits.js';
import { isTimedJobKey } from '../../api/queues.js';
import { EXPIRE_KEYS_MAX, type Check, type Command } from '../../kv/command.js';
import type { ListQuery, ListResult, ReadResult, StoredEntry } from '../queries.js';
import type { Expire, Store } from '../store.js';

type KeyReader = Pick<Store, 'get' | 'list'>;

const ENTRY_BYTES_MAX = 256 * 1024;

/** A page in the midst of a backlog would fill with further expired keys for a long time. */
const LISTINGS_MAX = 3;

/** A delayed or claimed job does not end at its deadline: the sweeper moves it on, in its turn. */
export function isExpired(entry: StoredEntry | undefined): entry is StoredEntry {
  return entry?.ttlMs === 0 && !isTimedJobKey(entry.key);
}

/** What the second read still finds was alive at some moment of the request, or written since. */
export async function readWithoutExpired(
  reader: KeyReader,
  expire: Expire,
  keys: readonly string[],
  { entries }: ReadResult,
): Promise<ReadResult> {
  await expire(planExpiry(entries.filter(isExpired)));
  return reader.get(keys);
}

/** A page that can't be read again, as that of a cursor with its revision, gets shorter instead. */
export async function listWithoutExpired(
  reader: KeyReader,
  expire: Expire,
  query: ListQuery,
): Promise<ListResult> {
  for (let listings = 1; ; listings += 1) {
    const page = await reader.list(query);
    const expired = page.entries.filter(isExpired);
    if (expired.length === 0) return page;
    await expire(planExpiry(expired));
    if (query.preferredRevision === undefined && listings < LISTINGS_MAX) continue;
    // A key may have got a later deadline since the revision of the page.
    const current = await reader.get(expired.map(({ key }) => key));
    const gone = new Set(expired.filter((_, at) => current.entries[at] === undefined));
    const entries = page.entries.filter((entry) => !gone.has(entry));
    return { ...page, entries, count: page.count && page.count - gone.size };
  }
}

/** Entries stay far below the size of a message, even with the longest keys. */
export function planExpiry(expired: readonly Check[]): Command[] {
  const keys = expired.map(({ key, revision }) => ({ key, revision }));
  const commands: Command[] = [];
  const perEntry = Math.min(EXPIRE_KEYS_MAX, Math.floor(ENTRY_BYTES_MAX / KEY_BYTES_MAX));
  for (let from = 0; from < keys.length; from += perEntry)
    commands.push({ op: 'expire-keys', keys: keys.slice(from, from + perEntry) });
  return commands;
}
