/** Where the store calls the queues (`state-machine/kv/hooks.ts`). */

import { isTimedJobKey, isUsedByQueue } from '../../api/queues.js';
import type { Hooks, NewValue } from '../kv/hooks.js';
import type { Reading } from '../kv/reading.js';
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
import { QueueBatch } from './queue-batch.js';

export class QueueHooks extends QueueBatch implements Hooks {
  readonly #set: WorkingSet;

  constructor(set: WorkingSet) {
    super();
    this.#set = set;
  }

  beforeWrite(key: string, write: NewValue): NewValue {
    return keepJobDeadline(this.#set, key, write);
  }

  afterChange(key: string, before: Buffer | undefined, after: Buffer | undefined): void {
    updateQueueIndexes(this.#set, key, before, after);
  }

  mayKeepChanges(key: string): boolean {
    return !isUsedByQueue(key);
  }

  endsAtDeadline(key: string): boolean {
    return !supports(this.#set.format, 'jobRecords') || !isTimedJobKey(key);
  }

  beforeExpiry(keys: readonly string[]): ReturnType<Hooks['beforeExpiry']> {
    return chooseQueues(this.#set.format).moveJobsFirst(this.#set, keys);
  }

  expire(key: string): Reading<boolean> {
    return moveJob(this.#set, key);
  }

  *afterUpgrade(before: number): Reading {
    const hadOlderJobs = supports(before, 'queues') && !supports(before, 'jobRecords');
    if (hadOlderJobs && supports(this.#set.format, 'jobRecords')) yield* beginConversion(this.#set);
  }

  afterCommand(): Reading | undefined {
    return this.childEnds.length > 0 || this.isChanged ? this.#followCommand() : undefined;
  }

  *#followCommand(): Reading {
    if (this.childEnds.length > 0) yield* reportChildEnds(this.#set);
    if (this.isChanged) yield* updateJobIndexes(this.#set);
  }

  afterEntry(): Reading | undefined {
    return this.ends.size > 0 ? announceEnds(this.#set) : undefined;
  }

  afterBatch(): void {
    storeSummaries(this.#set);
  }
}
