/** Splits a job's result, errors and progress into parts if they make a transaction too large. */

import type { JobProgress } from 'bullmq';
import { encodeNumber, type JobRef, keys } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { countParts, splitText } from '../store/parts.js';

type Reader = Pick<Draft, 'get'>;

const FIELDS = ['returnvalue', 'failedReason', 'stacktrace'] as const;

/** What this file needs of a job's document. */
interface Job extends JobRef, Partial<Record<(typeof FIELDS)[number], string | undefined>> {
  progress?: JobProgress | undefined;
  hasParts?: boolean | undefined;
}

const INLINE_LENGTH_MAX = 1024;

/**
 * Returns the text, or a placeholder if it was split. The parts are deleted with the `owner` job.
 */
export function storeText(draft: Draft, owner: Job, name: string, text: string | undefined) {
  if (draft.texts === 'whole' || text === undefined || text.length <= INLINE_LENGTH_MAX) return text;
  const { note, parts } = splitText(text);
  for (const [at, part] of parts.entries()) draft.set(keys.parts(owner, name) + encodeNumber(at), part);
  owner.hasParts = true;
  return note;
}

export async function loadText(reader: Reader, owner: JobRef, name: string, stored: string | undefined) {
  const length = countParts(stored);
  if (length === 0) return stored;
  const parts = await Promise.all(
    Array.from({ length }, (_, at) => reader.get<string>(keys.parts(owner, name) + encodeNumber(at))),
  );
  return parts.includes(undefined) ? stored : parts.join('');
}

export function storeFields(draft: Draft, job: Job): void {
  for (const name of FIELDS) job[name] = storeText(draft, job, name, job[name]);
  const progress = storeText(draft, job, 'progress', JSON.stringify(job.progress));
  if (countParts(progress) > 0) job.progress = progress;
}

export async function loadFields(reader: Reader, job: Job): Promise<Partial<Job>> {
  const fields: Partial<Job> = {};
  for (const name of FIELDS) fields[name] = await loadText(reader, job, name, job[name]);
  const { progress } = job;
  if (typeof progress === 'string' && countParts(progress) > 0)
    fields.progress = JSON.parse((await loadText(reader, job, 'progress', progress)) ?? progress) as object;
  return fields;
}
