/** `claim`: makes the first waiting jobs active, and returns them. It scans, so it runs alone. */

import { CLAIM_BYTES_MAX, JOB_ERROR_LENGTH_MAX } from '../../../api/queues.js';
import { keepKey, scanHead } from '../../kv/keys/reads.js';
import type { RowReads } from '../../kv/row-reads.js';
import type { WorkingSet } from '../../kv/working-set.js';
import type { ClaimCommand, ClaimResult } from '../command.js';
import { folderPrefix } from '../layout.js';
import { Queue } from './queue.js';
import { encodeJob, type JobRecord } from './records.js';

const NO_VALUE = 'the value of this job was missing when its turn came';

interface Waiting {
  readonly key: string;
  /** Undefined if somebody has written something else there. */
  readonly job: JobRecord | undefined;
}

export function* applyClaim(
  workingSet: WorkingSet,
  { key, limit, ttlMs }: ClaimCommand,
): RowReads<ClaimResult> {
  const { revision } = workingSet;
  const queue = new Queue(workingSet, key);
  const { waiting, more } = yield* readHead(workingSet, queue, limit);
  const jobs: ClaimResult['jobs'][number][] = [];
  let bytes = 0;
  for (const [at, { key: waitingKey, job }] of waiting.entries()) {
    const source = yield* queue.find(job === undefined ? waitingKey : queue.keyIn('jobs', job.id));
    bytes += source.header?.valueBytes ?? 0;
    if (at > 0 && bytes > CLAIM_BYTES_MAX) return { status: 'claimed', revision, more: true, jobs };
    const value = source.header && (yield* queue.valueOf(source));
    yield* queue.remove(waitingKey);
    if (value === undefined) {
      // An import may have yet to bring the value.
      if (job !== undefined) yield* queue.fail(job, { error: NO_VALUE, isFinal: true });
    } else if (job === undefined) yield* keepAsDead(queue, waitingKey, value);
    // A second record of an active job is dropped.
    else if ((yield* queue.findJob('active', job.id)) === undefined) {
      const attempt = Math.min(job.attempt + 1, Number.MAX_SAFE_INTEGER);
      const record = encodeJob({ ...job, attempt, claim: revision });
      yield* queue.put(queue.keyIn('active', job.id), record, { ttlMs });
      jobs.push({ record, value });
    }
  }
  return { status: 'claimed', revision, more, jobs };
}

function* readHead(
  workingSet: WorkingSet,
  queue: Queue,
  limit: number,
): RowReads<{ readonly waiting: readonly Waiting[]; readonly more: boolean }> {
  const { entries, more } = yield* scanHead(
    workingSet,
    workingSet.order.prefixRows(folderPrefix(queue.key, 'waiting')),
    limit,
  );
  for (const [row, record] of entries) keepKey(workingSet, row, record);
  const keys = entries.map(([row]) => workingSet.order.keyOfRow(row));
  // For the leases that these keys may have.
  yield* queue.prefetch(keys);
  const waiting: Waiting[] = [];
  for (const key of keys) waiting.push({ key, job: yield* queue.readJob(key) });
  const ids = waiting.flatMap(({ job }) => job?.id ?? []);
  yield* queue.prefetch(ids.flatMap((id) => [queue.keyIn('jobs', id), queue.keyIn('active', id)]));
  return { waiting, more };
}

/** What is no job must not block the queue, nor get lost. It becomes the value of a dead job. */
function* keepAsDead(queue: Queue, key: string, value: Buffer): RowReads {
  const { id } = yield* queue.takeSlot();
  const error = `this was no job, but the value of the key ${key}`;
  const options = { maxAttempts: 1, backoffMs: 0, backoffMaxMs: 0, keepIdMs: 0 };
  yield* queue.put(queue.keyIn('jobs', id), value);
  yield* queue.fail(
    { id, attempt: 0, enqueuedAt: queue.nowMs, ...options },
    { error: error.slice(0, JOB_ERROR_LENGTH_MAX).toWellFormed(), isFinal: true },
  );
}
