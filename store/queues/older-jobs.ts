/** Reads the jobs in the layout of state format 6, until the leader has converted them. */

import type { JobState } from '../../api/types.js';
import { folderPrefix, keyIn } from '../../state-machine/queues/layout.js';
import { decodeJob } from '../../state-machine/queues/records.js';
import type { FoundJob, JobPageQuery } from '../queries.js';
import type { Reader } from '../reads/reader.js';

export interface Listed {
  /** Undefined if it has left the list meanwhile. */
  readonly job: FoundJob | undefined;
  /** The cursor that continues the listing after this job. */
  readonly next: string;
}

export async function listOlderJobs(reader: Reader, { key, state, limit, after }: JobPageQuery) {
  if (state === 'completed' || state === 'cancelled') return { listed: [], more: false };
  const page = { prefix: folderPrefix(key, state), after, limit, bytesMax: 1024 * 1024 };
  const { entries, more } = await reader.list({ ...page, reverse: false, keysOnly: false });
  const listed = entries.map(({ key: next, value, ttlMs, expiresAt }): Listed => {
    const record = decodeJob(value);
    return { job: record && { ...record, state, ttlMs, expiresAt, hasValueKey: true }, next };
  });
  return { listed, more };
}

export function isOlderCursor(queue: string, state: JobState, cursor: string): boolean {
  return cursor.startsWith(folderPrefix(queue, state));
}

export async function readOlderClaims(reader: Reader, queue: string, ids: readonly string[]) {
  const { entries } = await reader.get(ids.map((id) => keyIn(queue, 'active', id)));
  return entries.map((entry) => entry && decodeJob(entry.value)?.claim);
}
