/**
 * The event for a deleted prefix or range. Unlike most events it has no line in the node's log,
 * which is not encrypted, and which an application's frequent deletes would flood.
 */

import { DELETE_EVENT } from '../../api/hide-key-names.js';
import { rangeOfPrefix } from '../../state-machine/kv/key-order.js';
import type { Author } from '../../state-machine/kv/layout/kept-rows.js';
import type { DeletedRange } from '../service/writes/deleted-ranges.js';
import type { NewEvent } from './event-log.js';

/** Two such keys fit into an event's details, even if JSON escapes every character. */
const KEY_CHARS_MAX = 256;

/** Deletes of one kind are recorded up to this many at once, and then one per interval. */
const BURST_EVENTS = 20;
const INTERVAL_MS = 3_600_000;

/**
 * Returns a function that records deletes, unless they are routine. An application may clear a
 * user's cache 20 times per second, and an administrator still has to find the one delete of a
 * million keys. So each user has a separate budget for deletes of 1 to 9 keys, 10 to 99, and so on.
 */
export function createDeleteRecorder(
  record: (event: NewEvent) => void,
  nowMs: () => number,
): (deleted: DeletedRange, author: Author | undefined) => void {
  /** When each budget that has been used will be full again. */
  const fullAtMs = new Map<string, number>();
  return (deleted, author) => {
    const atMs = nowMs();
    const kind = `${String(deleted.count).length}/${author?.user ?? ''}`;
    const usedMs = Math.max(0, (fullAtMs.get(kind) ?? 0) - atMs) + INTERVAL_MS;
    if (usedMs > BURST_EVENTS * INTERVAL_MS) return;
    for (const [other, ms] of fullAtMs) if (ms <= atMs) fullAtMs.delete(other);
    fullAtMs.set(kind, atMs + usedMs);
    record(createDeleteEvent(deleted, author));
  };
}

function createDeleteEvent({ range, count, revision }: DeletedRange, author: Author | undefined): NewEvent {
  const isPrefix = rangeOfPrefix(range.start ?? '').end === range.end;
  const start = shorten(range.start ?? '');
  const end = range.end === undefined ? undefined : shorten(range.end);
  const where = isPrefix
    ? `with the prefix ${JSON.stringify(start)}`
    : `from ${JSON.stringify(start)} up to ${end === undefined ? 'the end' : JSON.stringify(end)}`;
  return {
    type: DELETE_EVENT,
    level: 'info',
    message: `deleted ${count} ${count === 1 ? 'key' : 'keys'} ${where} at revision ${revision}`,
    ...(author && {
      client: { ...(author.user !== undefined && { name: author.user }), address: author.address ?? '' },
    }),
    details: { ...(isPrefix ? { prefix: start } : { start, end }), count, revision: String(revision) },
  };
}

function shorten(key: string): string {
  const characters = Array.from(key);
  return characters.length > KEY_CHARS_MAX ? `${characters.slice(0, KEY_CHARS_MAX).join('')}…` : key;
}
