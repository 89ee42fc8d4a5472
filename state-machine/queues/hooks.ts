/** Where the store calls the queues (`state-machine/kv/hooks.ts`). */

import { isTimedJobKey, isUsedByQueue } from '../../api/queues.js';
import type { Hooks, NewValue } from '../kv/hooks.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { chooseQueues } from './by-format.js';
import { reportChildEnds } from './children/reports.js';
import { announceEnds } from './ends.js';
import { moveJob } from './expiry.js';
import { updateQueueIndexes } from './indexes/indexes.js';
import { updateJobIndexes, storeSummaries } from './indexes/job-indexes.js';
import { beginConversion } from './older-formats/conversion.js';
import { keepJobDeadline } from './plain-writes.js';
import { type QueueBatch, QueueBatchHolder } from './queue-batch.js';

export class QueueHooks extends QueueBatchHolder implements Hooks {
  readonly #workingSet: WorkingSet;

  constructor(workingSet: WorkingSet) {
    super();
    this.#workingSet = workingSet;
  }

  beforeWrite(key: string, write: NewValue): NewValue {
    return keepJobDeadline(this.#workingSet, key, write);
  }

  afterChange(key: string, before: Buffer | undefined, after: Buffer | undefined): void {
    updateQueueIndexes(this.#workingSet, key, before, after);
  }

  mayKeepChanges(key: string): boolean {
    return !isUsedByQueue(key);
  }

  endsAtDeadline(key: string): boolean {
    return !supports(this.#workingSet.format, 'jobRecords') || !isTimedJobKey(key);
  }

  beforeExpiry(keys: readonly string[]): ReturnType<Hooks['beforeExpiry']> {
    return chooseQueues(this.#workingSet.format).moveJobsFirst(this.#workingSet, keys);
  }

  expire(key: string): RowReads<boolean> {
    return moveJob(this.#workingSet, key);
  }

  *afterUpgrade(before: number): RowReads {
    const hadOlderJobs = supports(before, 'queues') && !supports(before, 'jobRecords');
    if (hadOlderJobs && supports(this.#workingSet.format, 'jobRecords'))
      yield* beginConversion(this.#workingSet);
  }

  afterCommand(): RowReads | undefined {
    const { batch } = this;
    return batch && (batch.childEnds.length > 0 || batch.isChanged) ? this.#followCommand(batch) : undefined;
  }

  *#followCommand(batch: QueueBatch): RowReads {
    if (batch.childEnds.length > 0) yield* reportChildEnds(this.#workingSet);
    if (batch.isChanged) yield* updateJobIndexes(this.#workingSet);
  }

  afterEntry(): RowReads | undefined {
    return (this.batch?.ends.size ?? 0) > 0 ? announceEnds(this.#workingSet) : undefined;
  }

  afterBatch(): void {
    if (this.batch !== undefined) storeSummaries(this.#workingSet);
  }
}
