/**
 * The event for a deleted prefix or range. Unlike most events it has no line in the node's log,
 * which is not encrypted, and which an application's frequent deletes would flood.
 */

import { rangeOfPrefix } from '../../state-machine/kv/key-order.js';
import type { Author } from '../../state-machine/kv/layout/kept-rows.js';
import type { DeletedRange } from '../service/writes/deleted-ranges.js';
import { DELETE_EVENT, type NewEvent } from './event-log.js';

/** Two such keys fit into an event's details, even if JSON escapes every character. */
const KEY_CHARS_MAX = 256;

export function createDeleteEvent(
  { range, count, revision }: DeletedRange,
  author: Author | undefined,
): NewEvent {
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
