/**
 * A read that meets an expired key has it deleted, and reads again. Merely hiding the key would let
 * two nodes disagree about it, since their log times differ a little. A stale read waits for no
 * leader, so it returns such a key, with no time left.
 */

import { isTimedJobKey } from '../../api/queues.js';
import { deadlineAfter } from '../../server/common/deadline.js';
import { planExpiry } from '../maintenance/sweeper.js';
import { ServiceError } from '../../api/service-error.js';
import { propose, type ProposerParts } from '../../server/service/writes/proposer.js';
import type { ListQuery, ListResult, ReadResult, StoredEntry } from '../queries.js';
import type { Reader } from './reader.js';

type Parts = ProposerParts & { readonly reader: Reader };

/** A page in the midst of a backlog would fill with further expired keys for a long time. */
const LISTINGS_MAX = 3;

/** A delayed or claimed job does not end at its deadline: the sweeper moves it on, in its turn. */
export function isExpired(entry: StoredEntry | undefined): entry is StoredEntry {
  return entry?.ttlMs === 0 && !isTimedJobKey(entry.key);
}

/** What the second read still finds was alive at some moment of the request, or written since. */
export async function readWithoutExpired(
  parts: Parts,
  keys: readonly string[],
  { entries }: ReadResult,
): Promise<ReadResult> {
  await deleteExpired(parts, entries.filter(isExpired));
  return parts.reader.get(keys);
}

/** A page that can't be read again, as that of a cursor with its revision, gets shorter instead. */
export async function listWithoutExpired(parts: Parts, query: ListQuery): Promise<ListResult> {
  for (let listings = 1; ; listings += 1) {
    const page = await parts.reader.list(query);
    const expired = page.entries.filter(isExpired);
    if (expired.length === 0) return page;
    await deleteExpired(parts, expired);
    if (query.preferredRevision === undefined && listings < LISTINGS_MAX) continue;
    // A key may have got a later deadline since the revision of the page.
    const current = await parts.reader.get(expired.map(({ key }) => key));
    const gone = new Set(expired.filter((_, at) => current.entries[at] === undefined));
    const entries = page.entries.filter((entry) => !gone.has(entry));
    return { ...page, entries, count: page.count && page.count - gone.size };
  }
}

async function deleteExpired(parts: Parts, entries: readonly StoredEntry[]): Promise<void> {
  const commands = planExpiry(entries.map(({ key, revision }) => ({ key, revision })));
  const deadline = deadlineAfter(parts.clock, parts.requestTimeoutMs);
  const cause = (await propose(parts, commands, deadline)).find((one) => one instanceof ServiceError);
  if (cause === undefined) return;
  // The client has sent no write, so it must not hear that one may have been applied.
  if (cause.outcome === 'not-applied') throw cause;
  throw new ServiceError('no-quorum', 'no majority confirmed in time that a key has expired', { cause });
}
