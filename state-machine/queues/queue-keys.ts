/** The keys of a queue. Each method fetches what it lacks; `fetch` only batches those reads. */

import { findKey, purgeKey, putKey, removeKey, valueOf, type KeyState } from '../kv/keys/keys.js';
import { fetchKeys, fetchValues } from '../kv/keys/reads.js';
import { timeOfDayMs, type Expiry } from '../kv/layout/deadlines.js';
import { leaseOf } from '../kv/layout/records.js';
import type { Reading } from '../kv/reading.js';
import type { WorkingSet } from '../kv/working-set.js';
import { keyIn, type Folder } from './layout.js';
import { batchOf } from './queue-batch.js';
import type { FoundSteps } from './steps/step-records.js';

const EMPTY = Buffer.alloc(0);

const hasLease = (record: Buffer | undefined): boolean => record !== undefined && leaseOf(record) !== 0;

export type Deadline = Expiry & { readonly keepTtl?: boolean };

export class QueueKeys {
  readonly set: WorkingSet;
  readonly key: string;

  constructor(set: WorkingSet, key: string) {
    this.set = set;
    this.key = key;
  }

  get format(): number {
    return this.set.format;
  }

  get foundSteps(): FoundSteps {
    return batchOf(this.set).foundSteps;
  }

  /** The time of day of the entry, which is the same on every node. */
  get nowMs(): number {
    return Math.floor(timeOfDayMs(this.set));
  }

  keyIn(folder: Folder, name: string): string {
    return keyIn(this.key, folder, name);
  }

  fetch(keys: readonly string[]): Reading {
    return fetchKeys(this.set, keys.map(this.set.order.keyRow));
  }

  *find(key: string): Reading<KeyState> {
    const row = this.set.order.keyRow(key);
    // It may have been fetched for a later command of the batch, which has not purged it yet.
    // A scan leaves a key in the working set without the row of its lease.
    if (this.set.has(row) && !hasLease(this.set.get(row))) purgeKey(this.set, row);
    else yield* this.fetch([key]);
    return findKey(this.set, key, row);
  }

  *has(key: string): Reading<boolean> {
    return (yield* this.find(key)).header !== undefined;
  }

  *valueOf({ row }: KeyState): Reading<Buffer> {
    yield* fetchValues(this.set, [row]);
    return valueOf(this.set, row);
  }

  /** Undefined if the key is missing, or its value is longer. */
  *read(key: string, bytesMax: number): Reading<Buffer | undefined> {
    const found = yield* this.find(key);
    return found.header === undefined || found.header.valueBytes > bytesMax
      ? undefined
      : yield* this.valueOf(found);
  }

  *put(key: string, value: Uint8Array, deadline?: Deadline): Reading {
    putKey(this.set, yield* this.find(key), { value, ...deadline });
  }

  *remove(key: string): Reading {
    removeKey(this.set, yield* this.find(key));
  }

  /** Makes the queue appear in listings. */
  *create(): Reading {
    if (!(yield* this.has(this.key))) yield* this.put(this.key, EMPTY);
  }
}
