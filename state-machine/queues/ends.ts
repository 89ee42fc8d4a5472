/**
 * The record of a job may be deleted or reused as soon as the job ends. So each entry writes the
 * ends that it has caused to a key of their queue, and deletes that key again. Watches and the
 * history then have them in order, and nothing is left that counts against a quota.
 */

import { endsKey } from '../../api/queues.js';
import type { JobEnd } from '../../api/types/queues.js';
import type { Reading } from '../kv/reading.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { encodeJson } from './checks.js';
import { batchOf } from './queue-batch.js';
import { QueueKeys } from './queue-keys.js';

export function noteEnd({ set, key }: QueueKeys, end: JobEnd): void {
  if (!supports(set.format, 'jobEnds')) return;
  const ends = batchOf(set).ends.get(key) ?? [];
  ends.push(end);
  batchOf(set).ends.set(key, ends);
}

export function* announceEnds(set: WorkingSet): Reading {
  for (const [key, ends] of batchOf(set).ends) {
    const queue = new QueueKeys(set, key);
    yield* queue.put(endsKey(key), encodeJson(ends));
    yield* queue.remove(endsKey(key));
  }
  batchOf(set).ends.clear();
}
