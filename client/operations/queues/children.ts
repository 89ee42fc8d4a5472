/** Encodes the child of a `job.call`, and decodes its result, which arrives as a message. */

import type { ChildEnd, NewChild, StepInfo } from '../../../api/types/queues.js';
import { createError, type KVError, type KVErrorCode } from '../../errors.js';
import { checkOptions } from '../../settings.js';
import { bytesOf } from '../encoding.js';
import { encodeJob, findQueueTarget } from './encoding.js';
import { decodeResult } from './results.js';
import type { JobOptions, QueueFor } from '../../job-types.js';

type Report = Pick<StepInfo, 'value' | 'valueBase64'>;

export function prepareCall<J>(
  name: string,
  queue: QueueFor<J>,
  value: J,
  options: JobOptions,
  traceparent?: string,
) {
  checkOptions('child', options);
  const target = findQueueTarget(queue);
  const { keepIdMs, ...job } = encodeJob(target, value, options);
  const child: NewChild = { key: target.key, ...job, ...(traceparent !== undefined && { traceparent }) };
  const decode = (report: Report): unknown =>
    (report.value ?? report.valueBase64) === undefined
      ? undefined
      : decodeResult(target.resultCodec, name, bytesOf(report));
  return { child, decode };
}

const FAILURES: Readonly<Record<Exclude<ChildEnd, 'completed'>, readonly [KVErrorCode, string]>> = {
  dead: ['job-dead', 'is dead'],
  cancelled: ['job-cancelled', 'was cancelled'],
  removed: ['job-not-found', 'was removed from its queue'],
  dropped: ['disk-full', 'completed, but its parent had no room for its result'],
};

/** Undefined unless the message reports a child without a result. */
export function findChildError({ name, end = 'completed', value }: StepInfo): KVError | undefined {
  if (end === 'completed') return undefined;
  const [code, what] = FAILURES[end];
  return createError({
    code,
    message: `the child ${JSON.stringify(name)} ${what}${value ? `: ${value}` : ''}`,
  });
}

export function createOlderJobError(): KVError {
  const message =
    "job.call doesn't work in a job whose steps were started by a release before 0.6.0; enqueue the job again";
  return createError({ code: 'upgrade-pending', message, retryable: true });
}
