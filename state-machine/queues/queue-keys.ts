/** The keys of a queue. Each method fetches what it lacks; `fetch` only batches those reads. */

import { findKey, purgeKey, putKey, removeKey, valueOf, type KeyState } from '../kv/keys/keys.js';
import { fetchKeys, fetchValues } from '../kv/keys/reads.js';
import { timeOfDayMs, type Expiry } from '../kv/layout/deadlines.js';
import { leaseOf } from '../kv/layout/records.js';
import type { RowReads } from '../kv/row-reads.js';
import type { WorkingSet } from '../kv/working-set.js';
import { keyIn, type Folder } from './layout.js';
import { batchOf } from './queue-batch.js';
import type { FoundSteps } from './steps/step-records.js';

const EMPTY = Buffer.alloc(0);

const hasLease = (record: Buffer | undefined): boolean => record !== undefined && leaseOf(record) !== 0;

export type Deadline = Expiry & { readonly keepTtl?: boolean };

export class QueueKeys {
  readonly workingSet: WorkingSet;
  readonly key: string;

  constructor(workingSet: WorkingSet, key: string) {
    this.workingSet = workingSet;
    this.key = key;
  }

  get format(): number {
    return this.workingSet.format;
  }

  get foundSteps(): FoundSteps {
    return batchOf(this.workingSet).foundSteps;
  }

  /** The time of day of the entry, which is the same on every node. */
  get nowMs(): number {
    return Math.floor(timeOfDayMs(this.workingSet));
  }

  keyIn(folder: Folder, name: string): string {
    return keyIn(this.key, folder, name);
  }

  fetch(keys: readonly string[]): RowReads {
    return fetchKeys(this.workingSet, keys.map(this.workingSet.order.keyRow));
  }

  *find(key: string): RowReads<KeyState> {
    const row = this.workingSet.order.keyRow(key);
    // It may have been fetched for a later command of the batch, which has not purged it yet.
    // A scan leaves a key in the working set without the row of its lease.
    if (this.workingSet.has(row) && !hasLease(this.workingSet.get(row))) purgeKey(this.workingSet, row);
    else yield* this.fetch([key]);
    return findKey(this.workingSet, key, row);
  }

  *has(key: string): RowReads<boolean> {
    return (yield* this.find(key)).header !== undefined;
  }

  *valueOf({ row }: KeyState): RowReads<Buffer> {
    yield* fetchValues(this.workingSet, [row]);
    return valueOf(this.workingSet, row);
  }

  /** Undefined if the key is missing, or its value is longer. */
  *read(key: string, bytesMax: number): RowReads<Buffer | undefined> {
    const found = yield* this.find(key);
    return found.header === undefined || found.header.valueBytes > bytesMax
      ? undefined
      : yield* this.valueOf(found);
  }

  *put(key: string, value: Uint8Array, deadline?: Deadline): RowReads {
    putKey(this.workingSet, yield* this.find(key), { value, ...deadline });
  }

  *remove(key: string): RowReads {
    removeKey(this.workingSet, yield* this.find(key));
  }

  /** Makes the queue appear in listings. */
  *create(): RowReads {
    if (!(yield* this.has(this.key))) yield* this.put(this.key, EMPTY);
  }
}
