/** Reads jobs: one by its id, and those in one state. */

import { keyRow } from '../../state-machine/kv/key-order.js';
import { dateOfDeadline, timeLeftMs } from '../../state-machine/kv/layout/deadlines.js';
import { listDelayedParts, takeFirst } from '../../state-machine/queues/indexes/delayed-rows.js';
import { decodeListed, listRows } from '../../state-machine/queues/indexes/index-rows.js';
import { keyIn, valueKey } from '../../state-machine/queues/layout.js';
import { decodeFailures, decodeStoredJob, hasEnded } from '../../state-machine/queues/records.js';
import type {
  StoredEntry,
  FoundJob,
  JobPage,
  JobPageQuery,
  JobQuery,
  JobWithFailures,
  JobProgress,
} from '../queries.js';
import type { Reader } from '../reads/reader.js';
import { ServiceError } from '../../api/service-error.js';
import { isOlderCursor, listOlderJobs, readOlderClaims, type Listed } from './older-jobs.js';
import { readSummary } from './stats.js';

/** A page ends once the values of its jobs have this size. */
const PAGE_BYTES = 1024 * 1024;
/** Keys are read a few at a time, since their sizes are not known before. */
const KEYS_AT_ONCE = 32;

export function decodeFound(
  reader: Reader,
  id: string,
  entry: StoredEntry | undefined,
): FoundJob | undefined {
  const job = entry && decodeStoredJob(id, entry.value);
  if (job === undefined || (hasEnded(job) && entry?.ttlMs === 0)) return undefined;
  if (job.state === 'dead')
    return { revision: entry?.revision, ...job, ttlMs: entry?.ttlMs, expiresAt: entry?.expiresAt };
  const deadline = job.state === 'delayed' ? job.suspension?.deadline : undefined;
  if (deadline === undefined) return { ...job, ttlMs: entry?.ttlMs, expiresAt: entry?.expiresAt };
  const now = reader.store.now();
  return { ...job, ttlMs: timeLeftMs(deadline, now), expiresAt: dateOfDeadline(deadline, now) };
}

async function readRecords(reader: Reader, queue: string, ids: readonly string[]) {
  const { entries } = await reader.get(ids.map((id) => keyIn(queue, 'records', id)));
  return ids.map((id, at) => decodeFound(reader, id, entries[at]));
}

export async function readJob(reader: Reader, { key, id }: JobQuery): Promise<JobWithFailures | undefined> {
  const { hasOlderKeys } = await readSummary(reader, key);
  const keys = (['records', 'jobs', 'results', 'failures'] as const).map((folder) => keyIn(key, folder, id));
  keys.push(valueKey(key, { id, usesSpareKey: true }));
  const [record, value, result, failures, spare] = (await reader.get(keys)).entries;
  if (hasOlderKeys && record === undefined && value !== undefined)
    throw new ServiceError(
      'upgrade-pending',
      'this job was created by an earlier release and has not been converted yet; try again',
    );
  const job = decodeFound(reader, id, record);
  return (
    job && {
      ...job,
      ...(job.hasValueKey === true && { value: (job.usesSpareKey === true ? spare : value)?.value }),
      ...(job.hasResultKey === true && { result: result?.value }),
      failures: job.hasFailures === true ? decodeFailures(failures?.value) : [],
    }
  );
}

export async function readProgress(
  reader: Reader,
  queue: string,
  ids: readonly string[],
): Promise<JobProgress[]> {
  const { hasOlderKeys } = await readSummary(reader, queue);
  const progress: JobProgress[] = [];
  for (let from = 0; from < ids.length; from += KEYS_AT_ONCE) {
    const some = ids.slice(from, from + KEYS_AT_ONCE);
    // Read the old layout first, so that a job converted during this read is still found.
    const claims = hasOlderKeys ? await readOlderClaims(reader, queue, some) : [];
    const values = hasOlderKeys
      ? await reader.state.get(some.map((id) => keyRow(keyIn(queue, 'jobs', id))))
      : [];
    for (const [at, job] of (await readRecords(reader, queue, some)).entries())
      progress.push(
        job === undefined
          ? { claim: claims[at], hasEnded: values[at] === undefined }
          : { claim: job.claim, hasEnded: hasEnded(job) || job.state === 'dead' },
      );
  }
  return progress;
}

/**
 * Lists unconverted jobs first. A job converted meanwhile is never missed, but may be listed twice.
 */
export async function readJobPage(reader: Reader, query: JobPageQuery): Promise<JobPage> {
  const { key, state } = query;
  let { after } = query;
  const isOpen = state !== 'completed' && state !== 'cancelled';
  let isOlder =
    isOpen &&
    (after === undefined ? (await readSummary(reader, key)).hasOlderKeys : isOlderCursor(key, state, after));
  const jobs: FoundJob[] = [];
  for (let [left, bytes] = [query.limit, 0]; left > 0 && bytes < PAGE_BYTES;) {
    const part = { key, state, after, limit: Math.min(left, KEYS_AT_ONCE / 2) };
    const { listed, more } = await (isOlder ? listOlderJobs : listJobs)(reader, part);
    for (const job of await addValues(
      reader,
      key,
      listed.flatMap((one) => one.job ?? []),
    )) {
      jobs.push(job);
      bytes += job.value?.length ?? 0;
    }
    left -= listed.length;
    if (more) after = listed.at(-1)?.next;
    else if (isOpen && isOlder && (await readSummary(reader, key)).counts[state] > 0)
      [isOlder, after] = [false, INDEX_CURSOR];
    else return { jobs, next: undefined };
  }
  return { jobs, next: after };
}

/** A cursor within the index is this mark, and then the end of a row in hexadecimal. */
const INDEX_CURSOR = '#';

async function listJobs(reader: Reader, query: JobPageQuery) {
  const { key, state, after = INDEX_CURSOR } = query;
  const from = Buffer.from(after.slice(INDEX_CURSOR.length), 'hex').toString('latin1');
  const { found, more } = await (state === 'delayed' ? scanDelayed : scanList)(reader, query, from);
  const jobs = await readRecords(
    reader,
    key,
    found.map(({ id }) => id),
  );
  const listed = found.map(({ position }, at): Listed => ({
    job: jobs[at]?.state === state ? jobs[at] : undefined,
    next: INDEX_CURSOR + Buffer.from(position, 'latin1').toString('hex'),
  }));
  return { listed, more };
}

async function scanList(reader: Reader, { key, state, limit }: JobPageQuery, after: string) {
  const rows = listRows(key, state);
  const from = after === '' ? { isHead: true } : { gt: rows.gte + after };
  const { entries, more } = await reader.state.scan({ ...rows, ...from, limit, bytesMax: Infinity });
  const found = entries.map(([row, record]) => ({
    id: decodeListed(record).id,
    position: row.slice(rows.gte.length),
  }));
  return { found, more };
}

async function scanDelayed(reader: Reader, { key, limit }: JobPageQuery, after: string) {
  const pages = await Promise.all(
    listDelayedParts(key, reader.store.now()).map(async (part) => {
      const range = { ...part.rowsAfter(after), isHead: after === '', limit, bytesMax: Infinity };
      const { entries, more } = await reader.state.scan(range);
      return { jobs: entries.map(part.decode), more };
    }),
  );
  const jobs = pages.flatMap((page) => page.jobs);
  return { found: takeFirst(jobs, limit), more: jobs.length > limit || pages.some(({ more }) => more) };
}

/** A dead job whose value is missing is still listed, so that somebody can remove it. */
async function addValues(reader: Reader, queue: string, jobs: readonly FoundJob[]): Promise<FoundJob[]> {
  const large = jobs.filter(({ hasValueKey }) => hasValueKey === true);
  const { entries } = await reader.get(large.map((job) => valueKey(queue, job)));
  return jobs
    .map((job) => ({ ...job, value: job.value ?? entries[large.indexOf(job)]?.value }))
    .filter(({ value, state }) => value !== undefined || state === 'dead');
}
