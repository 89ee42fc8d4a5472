/** Key names can be personal data, so they stay on the nodes, which can encrypt their files. */

import type { ClusterEvent } from './observability.js';
import { HIDDEN } from './secrets.js';

export const DELETE_EVENT = 'prefix-deleted';

const KEY_FIELDS = ['prefix', 'start', 'end'];

/** Masks the prefix or range of a delete. The event keeps all its fields. */
export function hideKeyNames<Event extends Pick<ClusterEvent, 'type' | 'message' | 'details'>>(
  event: Event,
): Event {
  if (event.type !== DELETE_EVENT) return event;
  const details = { ...event.details };
  for (const field of KEY_FIELDS) if (details[field] !== undefined) details[field] = HIDDEN;
  const { count, revision } = details;
  const message = `deleted ${String(count)} ${count === 1 ? 'key' : 'keys'} at revision ${String(revision)}`;
  return { ...event, message, details };
}
