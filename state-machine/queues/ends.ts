/**
 * The record of a job may be deleted or reused as soon as the job ends. So each entry writes the
 * ends that it has caused to a key of their queue, and deletes that key again. Watches and the
 * history then have them in order, and nothing is left that counts against a quota.
 */

import { endsKey } from '../../api/queues.js';
import type { JobEnd } from '../../api/types/queues.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { encodeJson } from './checks.js';
import { batchOf } from './queue-batch.js';
import { QueueKeys } from './queue-keys.js';

export function noteEnd({ workingSet, key }: QueueKeys, end: JobEnd): void {
  if (!supports(workingSet.format, 'jobEnds')) return;
  const ends = batchOf(workingSet).ends.get(key) ?? [];
  ends.push(end);
  batchOf(workingSet).ends.set(key, ends);
}

export function* announceEnds(workingSet: WorkingSet): RowReads {
  for (const [key, ends] of batchOf(workingSet).ends) {
    const queue = new QueueKeys(workingSet, key);
    yield* queue.put(endsKey(key), encodeJson(ends));
    yield* queue.remove(endsKey(key));
  }
  batchOf(workingSet).ends.clear();
}
