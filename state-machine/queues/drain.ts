/** `drain`: removes the next waiting jobs, and perhaps delayed ones. */

import { scanCurrent } from '../kv/keys/reads.js';
import type { RowReads } from '../kv/row-reads.js';
import type { WorkingSet } from '../kv/working-set.js';
import type { DrainCommand, SettleResult } from './command.js';
import { decodeListed, listRows } from './indexes/index-rows.js';
import { updateJobIndexes } from './indexes/job-indexes.js';
import { convertNextJobs } from './older-formats/conversion.js';
import { QueueKeys } from './queue-keys.js';
import { applySettle } from './settle.js';

/** The jobs that one entry takes from each list. Part of the format. */
const DRAIN_JOBS_MAX = 250;

export function* applyDrain(
  workingSet: WorkingSet,
  { queue: key, delayed }: DrainCommand,
): RowReads<SettleResult> {
  const queue = new QueueKeys(workingSet, key);
  yield* convertNextJobs(queue);
  yield* updateJobIndexes(workingSet);
  const rows = yield* scanCurrent(workingSet, listRows(key, 'waiting'), DRAIN_JOBS_MAX, true);
  if (delayed === true)
    rows.push(...(yield* scanCurrent(workingSet, listRows(key, 'delayed'), DRAIN_JOBS_MAX, true)));
  const jobs = rows.map(([, record]) => ({ action: 'remove', id: decodeListed(record).id }) as const);
  yield* queue.fetch(jobs.map(({ id }) => queue.keyIn('records', id)));
  const result = yield* applySettle(workingSet, { op: 'settle', key, jobs });
  // The jobs of a pending delete are missing. Reading has purged them, and others may follow.
  return workingSet.purged.length > 0
    ? result
    : { ...result, jobs: result.jobs.filter(({ state }) => state !== 'missing') };
}
