/**
 * The steps of a job whose first one was stored in state format 7. Those that don't fit into its
 * key are spread over 16 buckets, by the hash of their names. The job keeps them until its end.
 */

import type { RowReads } from '../../kv/row-reads.js';
import { supports } from '../../kv/state-format.js';
import type { QueueKeys } from '../queue-keys.js';
import { INLINE_STEPS_BYTES_MAX, type StoredJob } from '../records.js';
import type { KeyReader } from '../steps/journal.js';
import {
  bucketKey,
  chooseBucket,
  decodeSteps,
  encodeSteps,
  hasBucket,
  isNamed,
  searchOnce,
  type StepRecord,
} from '../steps/step-records.js';

/** Each step may rewrite all others, so `rewrittenBytes` bounds the steps of one transaction. */
export const BUCKET_LIMITS = { steps: 1000, bytes: 1024 * 1024, rewrittenBytes: 16 * 1024 * 1024 };

function* readBucket(queue: KeyReader, job: StoredJob, bucket: number): RowReads<readonly StepRecord[]> {
  if (!hasBucket(job, bucket)) return [];
  const bytes = yield* queue.read(bucketKey(queue.key, job.id, bucket), BUCKET_LIMITS.bytes);
  const recordsMax = supports(queue.format, 'boundedWork') ? BUCKET_LIMITS.steps : Infinity;
  return bytes ? searchOnce(queue.foundSteps, bytes, undefined, () => decodeSteps(bytes, recordsMax)) : [];
}

/**
 * The stored size of the bucket that holds the step `name`. The job's record may count fewer bytes,
 * since a client can write to the bucket directly.
 */
export function* measureBucket(queue: KeyReader, job: StoredJob, name: string): RowReads<number> {
  const bucket = chooseBucket(name);
  if (!hasBucket(job, bucket) || !supports(queue.format, 'boundedWork')) return 0;
  return (yield* queue.read(bucketKey(queue.key, job.id, bucket), BUCKET_LIMITS.bytes))?.length ?? 0;
}

export function* findInBuckets(
  queue: KeyReader,
  job: StoredJob,
  name: string,
  isMessage: boolean,
): RowReads<StepRecord | undefined> {
  const isWanted = isNamed(name, isMessage);
  return (
    decodeSteps(job.inlineSteps).find(isWanted) ??
    (yield* readBucket(queue, job, chooseBucket(name))).find(isWanted)
  );
}

/** Returns the job as it must be saved then. A step that is in a bucket stays there. */
export function* writeToBuckets(
  queue: QueueKeys,
  job: StoredJob,
  step: Omit<StepRecord, 'number'>,
): RowReads<StoredJob> {
  const { id, steps = 0, stepBytes = 0, stepBuckets = 0 } = job;
  const bucket = chooseBucket(step.name);
  const isSame = isNamed(step.name, step.kind === 'message');
  const [inline, inBucket] = [decodeSteps(job.inlineSteps), yield* readBucket(queue, job, bucket)];
  const before = inline.find(isSame) ?? inBucket.find(isSame);
  const added = encodeSteps([{ ...step, number: before?.number ?? steps }]);
  const encodeOthers = (all: readonly StepRecord[]): Buffer =>
    encodeSteps(all.filter((one) => one !== before));
  const kept = (before === undefined ? job.inlineSteps : undefined) ?? encodeOthers(inline);
  const counted = {
    ...job,
    steps: steps + Number(before === undefined),
    stepBytes: Math.max(
      0,
      stepBytes + added.length - (before === undefined ? 0 : encodeSteps([before]).length),
    ),
  };
  if (kept.length + added.length <= INLINE_STEPS_BYTES_MAX && !inBucket.some(isSame))
    return { ...counted, inlineSteps: Buffer.concat([kept, added]) };
  yield* queue.put(bucketKey(queue.key, id, bucket), Buffer.concat([encodeOthers(inBucket), added]));
  return {
    ...counted,
    inlineSteps: kept.length > 0 ? kept : undefined,
    stepBuckets: stepBuckets | (1 << bucket),
  };
}
