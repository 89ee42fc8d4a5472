/**
 * Derives the table `j` (`index-rows.ts`) from the changes of keys, whichever command has made
 * them. So the indexes are right after an import or a delete, too. Like all derived rows, they have
 * no history and are not in the hash chain.
 */

import { JOB_PRIORITY_MAX } from '../../../api/queues.js';
import { DATE_MS_MAX } from '../../../api/write-options.js';
import { invariant } from '../../kv/invariant.js';
import { fetchRows, readRows, scanCurrent } from '../../kv/keys/reads.js';
import { blobRowOf, decodeHeader, inlineValue } from '../../kv/layout/records.js';
import type { RowReads } from '../../kv/row-reads.js';
import type { Row } from '../../kv/rows.js';
import { supports } from '../../kv/state-format.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { encodeJson } from '../checks.js';
import { updateLinks } from '../children/links.js';
import { isHold } from '../holds.js';
import { dropNewerFields } from '../older-formats/newer-fields.js';
import { batchOf, type QueueChange } from '../queue-batch.js';
import { JOB_RECORD_BYTES_MAX, decodeSettings, decodeStoredJob, type StoredJob } from '../records.js';
import {
  encodeListed,
  groupRow,
  listRow,
  memberRow,
  memberRows,
  minutesRow,
  readyRow,
  summaryRow,
  ageRow,
  endedRow,
  type IndexedJob,
  type Turn,
} from './index-rows.js';
import { conversionRow } from './indexes.js';
import {
  addReady,
  decodeSummary,
  hasJobs,
  joinLowLevels,
  checkSummary,
  type QueueSummary,
} from './summary.js';

/** The summary may be changed, until the next `updateJobIndexes`. */
export function* loadSummary(workingSet: WorkingSet, queue: string): RowReads<QueueSummary> {
  const { summaries, used } = batchOf(workingSet);
  let summary = summaries.get(queue);
  if (summary === undefined) {
    const row = summaryRow(queue);
    if (!workingSet.has(row)) yield* readRows(workingSet, [row]);
    summary = decodeSummary(workingSet.get(row), workingSet.revision);
    summaries.set(queue, summary);
  }
  used.set(queue, summary);
  return summary;
}

/** Call at the end of a batch. */
export function storeSummaries(workingSet: WorkingSet): void {
  for (const [queue, summary] of batchOf(workingSet).summaries)
    workingSet.putUnchained(summaryRow(queue), encodeJson(summary));
}

/** The job in a record that its key has, or has had in this batch. */
export function* readStoredJob(
  workingSet: WorkingSet,
  id: string,
  record: Buffer,
): RowReads<StoredJob | undefined> {
  const known = batchOf(workingSet).jobs.get(record);
  if (known !== undefined) return known;
  const header = decodeHeader(record);
  if (header.valueBytes > JOB_RECORD_BYTES_MAX) return undefined;
  const blobRow = blobRowOf(header);
  if (blobRow !== undefined) yield* fetchRows(workingSet, [blobRow]);
  const bytes = blobRow === undefined ? inlineValue(record) : workingSet.get(blobRow);
  let job =
    bytes &&
    decodeStoredJob(id, supports(workingSet.format, 'checkedRecords') ? bytes : dropNewerFields(bytes));
  if (job?.rank !== undefined && !supports(workingSet.format, 'lowPriorities'))
    job = { ...job, rank: undefined };
  if (
    job !== undefined &&
    (job.hasReplacement ?? job.usesSpareKey) === true &&
    !supports(workingSet.format, 'replacements')
  )
    job = { ...job, hasReplacement: undefined, usesSpareKey: undefined };
  batchOf(workingSet).jobs.set(record, job);
  return job;
}

export function* updateJobIndexes(workingSet: WorkingSet): RowReads {
  const { changes, summaries, used, reportedLinks } = batchOf(workingSet);
  const indexes = new Map<string, QueueIndex>();
  for (const change of changes.splice(0)) {
    const { queue } = change;
    const index =
      indexes.get(queue) ?? new QueueIndex(workingSet, queue, yield* loadSummary(workingSet, queue));
    indexes.set(queue, index);
    yield* index.follow(change);
  }
  for (const index of indexes.values()) yield* index.writeRows();
  for (const [queue, summary] of used) {
    checkSummary(summary);
    if (summary.deleted !== null && !hasJobs(summary.deleted.counts)) summary.deleted = null;
    if (summary.hasKey || summary.hasOlderKeys || hasJobs(summary.counts)) continue;
    summaries.delete(queue);
    // A claim on a queue that does not exist writes nothing.
    if (workingSet.get(summaryRow(queue)) !== undefined || workingSet.has(minutesRow(queue)))
      for (const row of [summaryRow(queue), minutesRow(queue)]) workingSet.putUnchained(row, undefined);
  }
  used.clear();
  if (reportedLinks.size > 0) reportedLinks.clear();
}

interface Group {
  readonly size: number;
  /** Its active jobs. Only an import can make another one than its head active. */
  readonly active: number;
  readonly head: IndexedJob;
  /** When its last head has left, or has joined the queue again. So groups take turns. */
  readonly turn: Turn | undefined;
}

/** A job enters the indexes, or leaves them. */
type Move = readonly [job: IndexedJob, sign: 1 | -1];

class QueueIndex {
  readonly #workingSet: WorkingSet;
  readonly #queue: string;
  readonly #summary: QueueSummary;
  readonly #moves: Move[] = [];
  readonly #movesByGroup = new Map<string, Move[]>();

  constructor(workingSet: WorkingSet, queue: string, summary: QueueSummary) {
    this.#workingSet = workingSet;
    this.#queue = queue;
    this.#summary = summary;
    if (summary.lowSince === undefined && supports(workingSet.format, 'lowPriorities'))
      joinLowLevels(summary, workingSet.revision);
  }

  *follow({ kind, name, before, after }: QueueChange): RowReads {
    if (kind === 'queue') this.#followQueueKey(after);
    else if (kind === 'older') {
      this.#summary.hasOlderKeys = true;
      this.#workingSet.putUnchained(conversionRow(this.#queue), encodeJson({}));
    } else {
      const old = before && (yield* readStoredJob(this.#workingSet, name, before));
      const job = after && (yield* readStoredJob(this.#workingSet, name, after));
      if (before !== undefined) this.#move(old, before, -1);
      if (after !== undefined) this.#move(job, after, 1);
      if ((old?.calls ?? old?.parent ?? job?.parent) !== undefined)
        updateLinks(this.#workingSet, this.#queue, old, job);
    }
  }

  #followQueueKey(record: Buffer | undefined): void {
    const summary = this.#summary;
    summary.hasKey = record !== undefined;
    summary.settings = decodeSettings(record && inlineValue(record));
    if (summary.settings.rate === undefined) summary.starts = [];
    if (summary.hasKey) return;
    const { lastSequence, counts } = summary;
    summary.deleted = { revision: this.#workingSet.revision, lastSequence, counts: { ...counts } };
    Object.assign(summary, { completed: 0, failed: 0, minute: null });
    this.#workingSet.putUnchained(minutesRow(this.#queue), undefined);
  }

  #move(stored: StoredJob | undefined, record: Buffer, sign: Move[1]): void {
    const summary = this.#summary;
    const { revision, deadlineMs } = decodeHeader(record);
    const job = stored && toIndexed(stored, deadlineMs, revision >= (summary.lowSince ?? Infinity));
    if (stored !== undefined && job === undefined) this.#listEnded(stored, sign);
    if (job === undefined || revision < summary.since) return;
    summary.counts[job.state] += sign;
    if (stored?.needsRoom === true) summary.needRoom = (summary.needRoom ?? 0) + sign;
    summary.lastSequence = Math.max(summary.lastSequence, job.sequence, job.delaySequence ?? 0);
    if (summary.deleted !== null && revision < summary.deleted.revision)
      summary.deleted.counts[job.state] += sign;
    this.#moves.push([job, sign]);
    if (job.group === undefined) return;
    const moves = this.#movesByGroup.get(job.group) ?? [];
    moves.push([job, sign]);
    this.#movesByGroup.set(job.group, moves);
  }

  /**
   * A job may have the same row in a list before and after it changes its group. So the heads of
   * the groups are blocked first, then all jobs move in order, and the new heads are unblocked
   * last.
   */
  *writeRows(): RowReads {
    const names = [...this.#movesByGroup.keys()];
    if (names.length > 0)
      yield* fetchRows(
        this.#workingSet,
        names.map((name) => groupRow(this.#queue, name)),
      );
    const groups = new Map(names.map((name) => [name, this.#readGroup(name)]));
    for (const group of groups.values()) if (group !== undefined) this.#unblockHead(group, -1);
    for (const [job, sign] of this.#moves)
      if (job.state === 'waiting' && job.group === undefined) this.#listReady([job, sign]);
      else this.#list([job, sign]);
    for (const [name, moves] of this.#movesByGroup) {
      const after = yield* this.#reorder(name, groups.get(name), moves);
      if (after !== undefined) this.#unblockHead(after, 1);
      this.#workingSet.putUnchained(groupRow(this.#queue, name), after && encodeJson(after));
    }
  }

  #readGroup(name: string): Group | undefined {
    const record = this.#workingSet.get(groupRow(this.#queue, name));
    return record && (JSON.parse(record.toString()) as Group);
  }

  /** Returns undefined if the group is empty then. It scans only if its head has left. */
  *#reorder(name: string, before: Group | undefined, moves: Move[]): RowReads<Group | undefined> {
    const workingSet = this.#workingSet;
    const members = memberRows(this.#queue, name);
    const headRow = before && memberRow(members, before.head);
    let { size = 0, active = 0, head, turn } = before ?? {};
    let firstRow = headRow ?? members.lt;
    let isNextTurn = false;
    for (const [job, sign] of moves) {
      const row = memberRow(members, job);
      this.#write(row, sign > 0 ? encodeJson(job) : undefined);
      if (job.state === 'active') active += sign;
      size += sign;
      if (row <= firstRow) [firstRow, head] = [row, sign > 0 ? job : undefined];
      if (row === headRow) isNextTurn = sign < 0 || job.queuedAt !== before?.head.queuedAt;
    }
    if (head === undefined && size > 0) {
      const [first] = yield* scanCurrent(workingSet, { gte: `${firstRow}\0`, lt: members.lt }, 1);
      head = first && (JSON.parse(first[1].toString()) as IndexedJob);
    }
    invariant(active >= 0 && active <= size, 'a group has miscounted its active jobs');
    invariant((head === undefined) === (size === 0), 'a group has members without a head, or the reverse');
    if (isNextTurn) turn = { sequence: this.#summary.lastSequence, revision: workingSet.revision };
    return head && { size, active, head, turn };
  }

  /** Moves the head from the blocked jobs to the ready ones if it may run, or with -1 back. */
  #unblockHead({ head, active, turn }: Group, sign: Move[1]): void {
    if (head.state !== 'waiting' || active > 0) return;
    this.#list([head, sign > 0 ? -1 : 1]);
    this.#listReady([head, sign], turn);
  }

  #listEnded(job: StoredJob, sign: Move[1]): void {
    const { id, enqueuedAt: queuedAt, keepResultMs = 0 } = job;
    if (keepResultMs > 0 && supports(this.#workingSet.format, 'jobEnds'))
      this.#write(endedRow(this.#queue, job), sign > 0 ? encodeListed({ id, queuedAt }) : undefined);
  }

  #list([job, sign]: Move): void {
    this.#write(listRow(this.#queue, job), sign > 0 ? encodeListed(job) : undefined);
  }

  #listReady([job, sign]: Move, turn?: Turn): void {
    const record = sign > 0 ? encodeListed(job) : undefined;
    this.#write(readyRow(this.#queue, job, turn), record);
    if (job.priority !== 0 && supports(this.#workingSet.format, 'ageIndex'))
      this.#write(ageRow(this.#queue, job), record);
    addReady(this.#summary, job.priority, sign);
  }

  /**
   * The store has a row that is added only if this batch has deleted it. A row that is known to be
   * new leaves no tombstone if it is deleted soon.
   */
  #write(row: Row, record: Buffer | undefined): void {
    if (record !== undefined && !this.#workingSet.has(row)) this.#workingSet.addFetched(row, undefined);
    this.#workingSet.putUnchained(row, record);
  }
}

/** A job that has ended has no place, and is not counted. */
function toIndexed(job: StoredJob, deadlineMs: number, heedsRank: boolean): IndexedJob | undefined {
  const priority = heedsRank && job.rank !== undefined ? -JOB_PRIORITY_MAX - job.rank : (job.priority ?? 0);
  const { id, sequence = 0, queuedAt = job.enqueuedAt, delaySequence } = job;
  const state = isHold(job) ? 'active' : job.state;
  if (state === 'completed' || state === 'cancelled') return undefined;
  const hasPlace = state === 'delayed' ? job.sequence !== undefined : state !== 'dead';
  const endMs = job.suspension?.deadline ?? deadlineMs;
  const reading = endMs < 0 ? -endMs : DATE_MS_MAX;
  const runAt = state === 'delayed' ? reading : 0;
  return {
    id,
    state,
    priority,
    sequence,
    queuedAt,
    runAt,
    delaySequence,
    group: hasPlace ? job.group : undefined,
  };
}
