import type { ChildEnd, JobEnd, EnqueuedJob } from '../../api/types/queues.js';
import { invariant } from '../kv/invariant.js';
import type { RowReads } from '../kv/row-reads.js';
import type { Row } from '../kv/rows.js';
import type { WorkingSet } from '../kv/working-set.js';
import type { EnqueueOp, CompleteOp } from './command.js';
import type { QueueSummary } from './indexes/summary.js';
import type { Link, StoredJob } from './records.js';
import type { FoundSteps } from './steps/step-records.js';

/** A change of a key that the indexes of its queue have yet to follow. */
export interface QueueChange {
  readonly queue: string;
  /** The queue's own key, the record of a job, or a record of state format 6. */
  readonly kind: 'queue' | 'job' | 'older';
  readonly name: string;
  /** The records of the key; undefined where it is missing. */
  readonly before: Buffer | undefined;
  readonly after: Buffer | undefined;
}

export interface ChildReport extends Link {
  readonly end: ChildEnd;
  /** The result, or the error. */
  readonly value: Uint8Array | undefined;
  /** See `SettleCommand.isFull`. */
  readonly isFull: boolean;
}

/** Executes the operations on jobs of one transaction. */
export interface JobOps {
  enqueue(op: EnqueueOp): RowReads<EnqueuedJob>;
  /** Does nothing if an earlier operation has ended or deleted the job. */
  complete(op: CompleteOp): RowReads;
}

/** What the queues keep in memory during one batch of entries. */
export class QueueBatch {
  /** `updateJobIndexes` empties these two after each command. */
  readonly changes: QueueChange[] = [];
  readonly used = new Map<string, QueueSummary>();
  /** Each is decoded once for the batch, and encoded by `storeSummaries`. */
  readonly summaries = new Map<string, QueueSummary>();
  /** The jobs that the current entry has ended, by queue. `announceEnds` empties it. */
  readonly ends = new Map<string, JobEnd[]>();
  /** The children that the current command has ended. `reportChildEnds` empties it. */
  readonly childEnds: ChildReport[] = [];
  /** The rows of the links of those children. `updateJobIndexes` empties it. */
  readonly reportedLinks = new Set<string>();
  /** Keys at which this batch has written reports of children, which no command has named. */
  readonly reportKeys = new Set<string>();
  /** The decoded jobs, by the records of their keys, so that each is decoded only once. */
  readonly jobs = new Map<Buffer, StoredJob | undefined>();
  /** The ids of claimed jobs, by their records in the result. `condenseClaim` needs them. */
  readonly claimedIds = new Map<Buffer, string>();
  /** The searches in the keys of steps, so that operations which repeat one don't pay again. */
  readonly foundSteps: FoundSteps = new Map();
  /** What `older-formats/step-folder.ts` has listed. The store does not change during a batch. */
  readonly stepFolders = new Map<Row, ReadonlyMap<string, readonly Row[]>>();

  /** The executors of operations on jobs, by the transaction that they belong to. */
  readonly jobOps = new Map<object, JobOps>();

  #chosenIds = { revision: 0, idCount: 0 };

  /** Counts the ids that an entry has chosen, in all queues together. */
  chosenIdsOf(revision: number): { idCount: number } {
    if (this.#chosenIds.revision !== revision) this.#chosenIds = { revision, idCount: 0 };
    return this.#chosenIds;
  }

  get isChanged(): boolean {
    return this.changes.length > 0 || this.used.size > 0;
  }
}

/** The base of the queue hooks. A batch of entries that touches no queue has no `QueueBatch`. */
export class QueueBatchHolder {
  batch: QueueBatch | undefined;
}

export function findBatch({ hooks }: WorkingSet): QueueBatch | undefined {
  return hooks instanceof QueueBatchHolder ? hooks.batch : undefined;
}

export function batchOf({ hooks }: WorkingSet): QueueBatch {
  invariant(hooks instanceof QueueBatchHolder, 'a working set is missing the queue hooks');
  hooks.batch ??= new QueueBatch();
  return hooks.batch;
}
