/**
 * A queue of state format 6, as one command changes it. A job changes its state by moving its
 * record to another folder (`records.ts`). Frozen, like the commands that use it.
 */

import type { JobState } from '../../../api/types.js';
import { timeLeftMs, type Expiry } from '../../kv/layout/deadlines.js';
import type { RowReads } from '../../kv/row-reads.js';
import type { WorkingSet } from '../../kv/working-set.js';
import type { ClaimRef, Failure } from '../command.js';
import { QueueKeys } from '../queue-keys.js';
import { JOB_RECORD_BYTES_MAX, decodeJob, encodeJob, slotAt, type JobRecord, type Slot } from './records.js';

const EMPTY = Buffer.alloc(0);

/** Beyond it, every backoff is at its maximum. */
const DOUBLINGS_MAX = 53;

export class Queue extends QueueKeys {
  /** The slots that this command has taken or passed over. */
  #slotCount = 0;

  /** Fetches these keys, and those of the next slots. */
  prefetch(keys: readonly string[], slots = 0): RowReads {
    const slotKeys = Array.from({ length: slots }, (_, at) =>
      this.#keysOfSlot(slotAt(this.workingSet.revision, this.#slotCount + at)),
    );
    return this.fetch([...keys, ...slotKeys.flat()]);
  }

  /** Undefined if the key is missing, or holds something else. */
  *readJob(key: string): RowReads<JobRecord | undefined> {
    const found = yield* this.find(key);
    const isReadable = found.header !== undefined && found.header.valueBytes <= JOB_RECORD_BYTES_MAX;
    return isReadable ? decodeJob(yield* this.valueOf(found)) : undefined;
  }

  *findJob(state: Exclude<JobState, 'waiting'>, id: string): RowReads<JobRecord | undefined> {
    const job = yield* this.readJob(this.keyIn(state, id));
    return job?.id === id ? job : undefined;
  }

  /** The job, if the claim still holds. It does until the job has moved, even past its deadline. */
  *findClaimed({ id, claim }: ClaimRef): RowReads<JobRecord | undefined> {
    const job = yield* this.findJob('active', id);
    return job?.claim === claim ? job : undefined;
  }

  *isIdTaken(id: string): RowReads<boolean> {
    if ((yield* this.find(this.keyIn('jobs', id))).header !== undefined) return true;
    const { header } = yield* this.find(this.keyIn('done', id));
    return header !== undefined && timeLeftMs(header.deadlineMs, this.workingSet) !== 0;
  }

  /** Passes over slots that are in use: imported jobs have the revisions of another cluster. */
  *takeSlot(): RowReads<Slot> {
    for (;;) {
      const slot = slotAt(this.workingSet.revision, this.#slotCount);
      this.#slotCount += 1;
      let isFree = true;
      for (const key of this.#keysOfSlot(slot)) isFree &&= (yield* this.find(key)).header === undefined;
      if (isFree) return slot;
    }
  }

  #keysOfSlot({ position, id }: Slot): string[] {
    return [this.keyIn('waiting', position), this.keyIn('jobs', id)];
  }

  /** Puts a job at the end of the queue, now or after a delay. It must have no other record. */
  *append(job: JobRecord, delayMs = 0, slot?: Slot): RowReads<JobState> {
    if (delayMs > 0) return yield* this.#putJob('delayed', job.id, job, { ttlMs: delayMs });
    const { position } = slot ?? (yield* this.takeSlot());
    return yield* this.#putJob('waiting', position, { ...job, position, queuedAt: this.nowMs });
  }

  /** Puts a job back to where it was claimed from, which is usually the front. */
  *putBack(job: JobRecord): RowReads<JobState> {
    const { position } = job;
    if (position === undefined || (yield* this.find(this.keyIn('waiting', position))).header !== undefined)
      return yield* this.append(job);
    return yield* this.#putJob('waiting', position, job);
  }

  /** After a failed attempt, the job is dead or waits for its backoff. */
  *fail(job: JobRecord, { error, delayMs, isFinal = false }: Failure): RowReads<JobState> {
    const failed = { ...job, error, failedAt: this.nowMs };
    if (isFinal || job.attempt >= job.maxAttempts) return yield* this.#putJob('dead', job.id, failed);
    const backoffMs = job.backoffMs * 2 ** Math.min(Math.max(0, job.attempt - 1), DOUBLINGS_MAX);
    return yield* this.append(failed, delayMs ?? Math.min(backoffMs, job.backoffMaxMs));
  }

  /** Deletes an active job, and keeps its id for a while. */
  *complete({ id, keepIdMs }: JobRecord): RowReads {
    yield* this.remove(this.keyIn('active', id));
    yield* this.remove(this.keyIn('jobs', id));
    if (keepIdMs > 0) yield* this.put(this.keyIn('done', id), EMPTY, { ttlMs: keepIdMs });
  }

  *#putJob(
    state: Exclude<JobState, 'active'>,
    name: string,
    job: JobRecord,
    expiry?: Expiry,
  ): RowReads<JobState> {
    const value = encodeJob({ ...job, claim: undefined });
    yield* this.put(this.keyIn(state, name), value, expiry);
    return state;
  }
}

/** The queues that one command changes. Each must exist once, since it numbers its slots. */
export class Queues {
  readonly #workingSet: WorkingSet;
  readonly #byKey = new Map<string, Queue>();

  constructor(workingSet: WorkingSet) {
    this.#workingSet = workingSet;
  }

  get(key: string): Queue {
    const queue = this.#byKey.get(key) ?? new Queue(this.#workingSet, key);
    this.#byKey.set(key, queue);
    return queue;
  }
}
