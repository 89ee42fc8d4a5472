/** Finds queues, and counts their jobs. */

import { isFailing } from '../../api/queue-trouble.js';
import { JOBS_MAX, JOB_STATES } from '../../api/queues.js';
import type { QueueMinute, QueueStats } from '../../api/types.js';
import { keyRow, prefixRows } from '../../state-machine/kv/key-order.js';
import {
  decodeListed,
  minutesRow,
  readyRows,
  summaryRow,
  ageRows,
} from '../../state-machine/queues/indexes/index-rows.js';
import { queueOfRow, queueRow, queueRows } from '../../state-machine/queues/indexes/indexes.js';
import { folderPrefix, type Folder } from '../../state-machine/queues/layout.js';
import {
  countJobs,
  decodeMinutes,
  decodeSummary,
  findCapacity,
  findUnpurged,
  isLow,
  listMinutes,
  type QueueSummary,
} from '../../state-machine/queues/indexes/summary.js';
import type { RowBounds } from '../../state-machine/kv/rows.js';
import type { StoreHost } from '../host.js';
import type { QueuePage, QueuePageQuery, Supply } from '../queries.js';
import type { Reader } from '../reads/reader.js';
import { listOlderJobs } from './older-jobs.js';

/** How often to recount during a purge, which changes what can be claimed without any key event. */
const PURGE_RECOUNT_MS = 250;
const QUEUES_AT_ONCE = 16;

export async function readSummary({ state }: Reader, queue: string): Promise<QueueSummary> {
  const [record, ownKey] = await state.get([summaryRow(queue), keyRow(queue)]);
  const summary = decodeSummary(record);
  // After a large delete, the summary stays until it is purged, so check that the queue's key
  // exists.
  return summary.hasKey && ownKey === undefined ? decodeSummary(undefined) : summary;
}

/** Also tells the store where the folder begins, so that later scans skip its deleted rows. */
async function countUpTo({ state }: Reader, prefix: string, limit: number): Promise<number> {
  return (await state.scan({ ...prefixRows(prefix), limit, bytesMax: Infinity })).entries.length;
}

async function countKeys(reader: Reader, queue: string, folder: Folder): Promise<number> {
  const prefix = folderPrefix(queue, folder);
  if ((await countUpTo(reader, prefix, 1)) === 0) return 0;
  const page = await reader.list({
    prefix,
    limit: 0,
    count: true,
    reverse: false,
    keysOnly: true,
    bytesMax: 1,
  });
  return page.count ?? 0;
}

export async function readSupply(reader: Reader, queue: string): Promise<Supply> {
  const { store } = reader;
  const summary = await readSummary(reader, queue);
  const counts = countJobs(summary, queue, store.pendingDeletes);
  const older = summary.hasOlderKeys ? await countUpTo(reader, folderPrefix(queue, 'waiting'), JOBS_MAX) : 0;
  counts.waiting += older;
  const { count, waitMs } = findCapacity(
    { ...summary, counts, ready: [...summary.ready, [0, older]] },
    store.now().logTimeMs,
  );
  const isPurging = store.pendingDeletes.length > 0 && counts.waiting > 0;
  return { count, growsInMs: isPurging ? PURGE_RECOUNT_MS : waitMs };
}

export async function readStats(reader: Reader, host: StoreHost, key: string): Promise<QueueStats> {
  const { store } = reader;
  const summary = await readSummary(reader, key);
  const { completed, failed, settings, hasOlderKeys } = summary;
  const counts = countJobs(summary, key, store.pendingDeletes);
  if (hasOlderKeys) for (const state of JOB_STATES) counts[state] += await countKeys(reader, key, state);
  const needRoom = Math.min(summary.needRoom ?? 0, counts.active);
  const mayBeFailing = failed > 0 && counts.waiting + counts.delayed + counts.active > 0;
  const [minutes] = mayBeFailing ? await reader.state.get([minutesRow(key)]) : [];
  const queuedAt = await findOldest(reader, key, summary);
  return {
    key,
    ...counts,
    schedules: await countKeys(reader, key, 'schedules'),
    oldestAgeMs:
      queuedAt === Infinity ? null : Math.max(0, Math.round((await host.readTimeOfDay()) - queuedAt)),
    completed,
    failed,
    ...(needRoom > 0 && { needRoom }),
    ...(mayBeFailing && isFailing(decodeMinutes(summary, minutes)) && { failing: true }),
    ...settings,
  };
}

/**
 * The lists to check for the oldest ready job, which is at the head of one of them. The age index
 * lacks jobs from before state format 8, so the lowest priority, where jobs wait longest, is always
 * checked too.
 */
function listHeads({ store }: Reader, key: string, summary: QueueSummary): RowBounds[] {
  const after = findUnpurged(summary, key, store.pendingDeletes)?.lastSequence;
  const { ready } = summary;
  const hasManyPriorities = ready.length > 2 || ready.some(([level]) => isLow(summary, level));
  const usesIndex = hasManyPriorities && after === undefined;
  const levels = usesIndex
    ? ready.filter(([priority], at) => priority === 0 || at === ready.length - 1)
    : ready;
  return [
    ...levels.map(([priority]) => readyRows(key, summary, priority, after)),
    ...(usesIndex ? [ageRows(key)] : []),
  ];
}

/** The time at which the oldest ready job began to wait. */
async function findOldest(reader: Reader, key: string, summary: QueueSummary): Promise<number> {
  let queuedAt = Infinity;
  for (const rows of listHeads(reader, key, summary)) {
    const range = { ...rows, limit: 1, bytesMax: 1, isHead: true };
    const [first] = (await reader.state.scan(range)).entries;
    if (first !== undefined) queuedAt = Math.min(queuedAt, decodeListed(first[1]).queuedAt);
  }
  if (!summary.hasOlderKeys) return queuedAt;
  const { listed } = await listOlderJobs(reader, { key, state: 'waiting', limit: 1 });
  return Math.min(queuedAt, listed[0]?.job?.queuedAt ?? Infinity);
}

export async function readMinutes(reader: Reader, host: StoreHost, key: string): Promise<QueueMinute[]> {
  const summary = await readSummary(reader, key);
  const [record] = summary.minute === null ? [] : await reader.state.get([minutesRow(key)]);
  return listMinutes(summary, record, await host.readTimeOfDay());
}

export async function readQueuePage(
  reader: Reader,
  host: StoreHost,
  { prefix, limit, after, isVisible = () => true }: QueuePageQuery,
): Promise<QueuePage> {
  const { state } = reader;
  const keys: string[] = [];
  let from = after === undefined ? {} : { gt: queueRow(after) };
  while (keys.length <= limit) {
    const { entries, more } = await state.scan({
      ...queueRows(prefix),
      ...from,
      limit: 1000,
      bytesMax: Infinity,
    });
    const visible = entries.map(([row]) => queueOfRow(row)).filter(isVisible);
    // After a large delete, the index lists a queue until it is purged, so check that its key
    // exists.
    const records = await state.get(visible.map(keyRow));
    keys.push(...visible.filter((_, at) => records[at] !== undefined));
    const last = entries.at(-1);
    if (!more || last === undefined) break;
    from = { gt: last[0] };
  }
  const queues: QueueStats[] = [];
  for (let at = 0; at < limit && at < keys.length; at += QUEUES_AT_ONCE) {
    const some = keys.slice(at, Math.min(at + QUEUES_AT_ONCE, limit));
    queues.push(...(await Promise.all(some.map((key) => readStats(reader, host, key)))));
  }
  return { queues, more: keys.length > limit };
}
