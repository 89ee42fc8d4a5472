/**
 * The keys of a queue. They all begin with its own key, such as `queues/mail/`:
 *
 * - nothing more: its settings, or an empty value. The queue is listed by this key.
 * - `records/<id>`: a job, with its value, result and steps if these are short; or a hold
 * - `jobs/<id>` and `results/<id>`: a longer value or result, which is written once
 * - `jobs/<id>%next`: the job that will replace one under way (`replacements.ts`)
 * - `jobs/<id>%spare`: a longer value that was written while `jobs/<id>` was in use
 * - `failures/<id>`: the latest failed attempts of a job
 * - `steps/p<number>-<id>` and `steps/i<number>-<id>`: the pages and the index of its journal
 * - `dedupe/<key>`: the id of the latest job with that key
 * - `schedules/<name>` and `schedule-values/<name>`: a schedule, and the value of its jobs
 */

import { queueKeyError } from '../../api/queues.js';
import type { JobState } from '../../api/types.js';
import type { KeyAccess, Access } from '../kv/operations/access.js';

/** Those of state format 6 (`older-formats/queues/`). */
type OlderFolder = JobState | 'done';

export type Folder =
  | 'records'
  | 'jobs'
  | 'results'
  | 'failures'
  | 'steps'
  | 'dedupe'
  | 'schedules'
  | 'schedule-values'
  | OlderFolder;

export function folderPrefix(queue: string, folder: Folder): string {
  return `${queue}${folder}/`;
}

/** The name is escaped, so that a key of one queue never looks like a key of another. */
export function keyIn(queue: string, folder: Folder, name: string): string {
  return (
    folderPrefix(queue, folder) +
    (/[%/]/.test(name) ? name.replaceAll('%', '%25').replaceAll('/', '%2F') : name)
  );
}

/** The key of a long value. No escaped id contains `%s` or `%n`, so no other job has these keys. */
export function valueKey(
  queue: string,
  { id, usesSpareKey }: { readonly id: string; readonly usesSpareKey?: boolean | undefined },
): string {
  return keyIn(queue, 'jobs', id) + (usesSpareKey === true ? '%spare' : '');
}

export function replacementKey(queue: string, id: string): string {
  return `${keyIn(queue, 'jobs', id)}%next`;
}

export interface KeyParts {
  readonly queue: string;
  readonly folder: string;
  readonly name: string;
}

/** The inverse of `keyIn`; undefined for a key that is in no folder of a queue. */
export function splitKey(key: string): KeyParts | undefined {
  const nameAt = key.lastIndexOf('/') + 1;
  const folderAt = key.lastIndexOf('/', nameAt - 2) + 1;
  const queue = key.slice(0, folderAt);
  if (!isQueueKey(queue)) return undefined;
  const escaped = key.slice(nameAt);
  const name = escaped.includes('%') ? escaped.replaceAll('%2F', '/').replaceAll('%25', '%') : escaped;
  return { queue, folder: key.slice(folderAt, nameAt - 1), name };
}

export function isQueueKey(key: string): boolean {
  return key.endsWith('/') && queueKeyError(key) === undefined;
}

export const CHOSEN_ID_PREFIX = '@';

/** The id of a job that comes without one, from its revision and its number within that entry. */
export function chooseId(revision: number, number: number): string {
  return `${CHOSEN_ID_PREFIX}${revision}-${String(number).padStart(4, '0')}`;
}

/** What an operation does to a queue depends on its keys, and may concern any of them. */
export function accessOfQueue(key: string, rights: readonly KeyAccess['right'][] = ['write']): Access {
  return { keys: rights.map((right) => ({ right, prefix: key })), leases: [] };
}
