/** One row for each queue, with all that a claim or a reader must know of it as a whole. */

import { ACTIVITY_MINUTES, JOB_STATES } from '../../../api/queues.js';
import type { JobState, QueueMinute, QueueSettings } from '../../../api/types/queues.js';
import { invariant } from '../../kv/invariant.js';
import { prefixRows } from '../../kv/key-order.js';
import { overlaps, type PendingDelete } from '../../kv/layout/pending-deletes.js';
import { folderPrefix } from '../layout.js';

export type JobCounts = Record<JobState, number>;

/** The queue as it was when its own key was deleted, for as long as some of those jobs are left. */
interface DeletedQueue {
  readonly revision: number;
  readonly lastSequence: number;
  readonly counts: JobCounts;
}

export interface QueueSummary {
  /** The revision that has created this row. No older record is in the indexes. */
  readonly since: number;
  /** Whether the queue's own key exists, and what it holds. */
  hasKey: boolean;
  settings: QueueSettings;
  /** It may have jobs in the layout of state format 6, which are not counted here. */
  hasOlderKeys: boolean;
  lastSequence: number;
  readonly counts: JobCounts;
  /** The active jobs that wait for room; absent if none ever has. */
  needRoom?: number;
  /** The number of ready jobs of each level that has some, the highest first. See `toLevel`. */
  readonly ready: [priority: number, count: number][];
  /** Its first change in state format 10. The ranks of older records don't count. */
  lowSince?: number;
  /** The claims that count against its rate, the oldest first. */
  starts: [logTimeMs: number, count: number][];
  /** Completed jobs and failed attempts: in all, and in the latest minute that had any. */
  completed: number;
  failed: number;
  minute: QueueMinute | null;
  deleted: DeletedQueue | null;
}

export const MINUTE_MS = 60_000;

/** The starts within such a part of `perMs` count as made at the latest of them. */
const RATE_SLICES = 64;

export function decodeSummary(record: Buffer | undefined, revision = 0): QueueSummary {
  if (record !== undefined) return JSON.parse(record.toString()) as QueueSummary;
  return {
    since: revision,
    hasKey: false,
    settings: {},
    hasOlderKeys: false,
    lastSequence: 0,
    counts: { waiting: 0, delayed: 0, active: 0, dead: 0 },
    ready: [],
    starts: [],
    completed: 0,
    failed: 0,
    minute: null,
    deleted: null,
  };
}

export function hasJobs(counts: JobCounts): boolean {
  return JOB_STATES.some((state) => counts[state] > 0);
}

/** What the indexes still have of a deleted queue, whose jobs are being purged. */
export function findUnpurged(
  { deleted }: QueueSummary,
  queue: string,
  pending: readonly PendingDelete[],
): DeletedQueue | undefined {
  if (deleted === null) return undefined;
  const records = prefixRows(folderPrefix(queue, 'records'));
  return pending.some((one) => one.revision <= deleted.revision && overlaps(one, records))
    ? deleted
    : undefined;
}

/**
 * The jobs in each state. A large delete may not have reached the summary yet: if that has `hasKey`
 * while the queue's key is gone, there are no jobs.
 */
export function countJobs(
  summary: QueueSummary,
  queue: string,
  pending: readonly PendingDelete[],
): JobCounts {
  const counts = { ...summary.counts };
  const unpurged = findUnpurged(summary, queue, pending);
  for (const state of JOB_STATES) counts[state] = Math.max(0, counts[state] - (unpurged?.counts[state] ?? 0));
  return counts;
}

/** What holds between two commands, whatever clients have written below the queue. */
export function checkSummary({ counts, ready, needRoom = 0 }: QueueSummary): void {
  invariant(needRoom >= 0 && JOB_STATES.every((state) => counts[state] >= 0), 'a job count is negative');
  invariant(
    ready.every(([priority, count], at) => count > 0 && priority < (ready[at - 1]?.[0] ?? Infinity)),
    'a priority is empty or out of order',
  );
  invariant(sumCounts(ready) <= counts.waiting, 'more jobs are ready than are waiting');
}

/** The priorities from here downwards are one level, so thousands of them cost no more than one. */
const LOW_LEVEL = -16;

export const isLow = ({ lowSince }: QueueSummary, priority: number): boolean =>
  lowSince !== undefined && priority <= LOW_LEVEL;

/** A level is a priority, or all the low ones. */
export const toLevel = (summary: QueueSummary, priority: number): number =>
  isLow(summary, priority) ? LOW_LEVEL : priority;

export function joinLowLevels(summary: QueueSummary, revision: number): void {
  summary.lowSince = revision;
  for (const [priority, count] of summary.ready.splice(0)) addReady(summary, priority, count);
}

export function addReady(summary: QueueSummary, given: number, change: number): void {
  const [{ ready }, priority] = [summary, toLevel(summary, given)];
  const found = ready.findIndex(([other]) => other <= priority);
  const at = found < 0 ? ready.length : found;
  const level = ready[at];
  if (level?.[0] !== priority) ready.splice(at, 0, [priority, change]);
  else if ((level[1] += change) === 0) ready.splice(at, 1);
}

export interface Capacity {
  /** The jobs that can be claimed now. */
  readonly count: number;
  /** If only the rate stands in the way: the log time after which to ask again. */
  readonly waitMs?: number;
}

const sumCounts = (pairs: readonly (readonly [number, number])[]): number =>
  pairs.reduce((sum, [, count]) => sum + count, 0);

export function findCapacity({ settings, counts, ready, starts }: QueueSummary, logTimeMs: number): Capacity {
  const { paused, concurrency = Infinity, rate } = settings;
  const count =
    paused === true
      ? 0
      : Math.max(0, Math.min(sumCounts(ready), counts.waiting, concurrency - counts.active));
  if (rate === undefined || count === 0) return { count };
  const recent = starts.filter(([atMs]) => atMs + rate.perMs > logTimeMs);
  const left = rate.max - sumCounts(recent);
  if (left > 0) return { count: Math.min(count, left) };
  return { count: 0, waitMs: Math.ceil((recent[0]?.[0] ?? logTimeMs) + rate.perMs - logTimeMs) };
}

export function addStarts(summary: QueueSummary, logTimeMs: number, count: number): void {
  const perMs = summary.settings.rate?.perMs;
  if (perMs === undefined || count === 0) return;
  const toSlice = (atMs: number): number => Math.floor((atMs * RATE_SLICES) / perMs);
  const isCurrent = ([atMs]: readonly [number, number]): boolean => toSlice(atMs) === toSlice(logTimeMs);
  const recent = summary.starts.filter(([atMs]) => atMs + perMs > logTimeMs);
  summary.starts = [
    ...recent.filter((one) => !isCurrent(one)),
    [logTimeMs, count + sumCounts(recent.filter(isCurrent))],
  ];
}

/** The minutes in which jobs have completed or failed. `record` is that of `minutesRow`. */
export function decodeMinutes({ minute }: QueueSummary, record: Buffer | undefined): QueueMinute[] {
  const earlier = record === undefined ? [] : (JSON.parse(record.toString()) as QueueMinute[]);
  return minute === null ? earlier : [...earlier, minute].slice(-ACTIVITY_MINUTES);
}

/** Each of the last minutes, up to that of the time of day `nowMs`. */
export function listMinutes(summary: QueueSummary, record: Buffer | undefined, nowMs: number): QueueMinute[] {
  const known = decodeMinutes(summary, record);
  return Array.from({ length: ACTIVITY_MINUTES }, (_, number) => {
    const at = (Math.floor(nowMs / MINUTE_MS) - ACTIVITY_MINUTES + 1 + number) * MINUTE_MS;
    return known.findLast((minute) => minute.at === at) ?? { at, completed: 0, failed: 0 };
  });
}
