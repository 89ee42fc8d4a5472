/** Reads one job by its id, and waits for its result. */

import type { JobDetails as WireJob } from '../../../api/types/queues.js';
import { stopError } from '../../calls/stop-error.js';
import { createOperation } from '../../calls/operation.js';
import { createError, invalidArgument, KVError } from '../../errors.js';
import type { CallOptions } from '../../options.js';
import { checkDuration, checkOptions } from '../../settings.js';
import { bodyWith } from '../../transport/response.js';
import { linkedController, onAbort } from '../../transport/signals.js';
import { bytesOf, decodeValue } from '../encoding.js';
import { checkJobId, decodeFacts, withDates } from './encoding.js';
import { addResultWaiter, type ResultWaiter } from './result-waiters.js';
import { decodeResult } from './results.js';
import type { QueueContext } from './context.js';
import type { JobDetails, QueueReadOptions } from './types.js';

const OUTAGE_PAUSE_MS = 1000;

type Context = QueueContext<unknown, unknown>;

export async function fetchJob(
  { namespace, key }: Context,
  id: string,
  options: QueueReadOptions,
): Promise<WireJob | undefined> {
  checkOptions('queueRead', options);
  const query = { key, id: checkJobId(id), consistency: namespace.consistencyFor(options) };
  const claims = [{ access: 'follow', key }] as const;
  try {
    return await namespace.call(
      createOperation('job', { query, claims }, bodyWith<WireJob>('state')),
      options,
    );
  } catch (error) {
    if (error instanceof KVError && error.code === 'job-not-found') return undefined;
    throw error;
  }
}

export async function getJob<J, R>(
  queue: QueueContext<J, unknown>,
  id: string,
  options: QueueReadOptions,
): Promise<JobDetails<J, R> | undefined> {
  const job = await fetchJob(queue, id, options);
  if (job === undefined) return undefined;
  const { value, valueBase64, result, resultBase64, failures, ...facts } = job;
  return {
    ...decodeFacts(facts),
    ...((value ?? valueBase64) !== undefined && {
      value: decodeValue(queue.codec, id, bytesOf({ value, valueBase64 })),
    }),
    ...((result ?? resultBase64) !== undefined && { result: readResult(queue, job) }),
    failures: failures.map(withDates),
  } as unknown as JobDetails<J, R>;
}

function readResult(
  { resultCodec }: Context,
  { id, result: value, resultBase64: valueBase64 }: WireJob,
): unknown {
  if ((value ?? valueBase64) === undefined) return undefined;
  return decodeResult(resultCodec, id, bytesOf({ value, valueBase64 }));
}

export async function awaitResult(queue: Context, id: string, options: CallOptions): Promise<unknown> {
  checkOptions('plain', options);
  const { clock, closed } = queue.namespace;
  const timeoutMs = checkDuration('timeoutMs', options.timeoutMs, Infinity);
  const signals = [options.signal, ...closed];
  const stop = linkedController(signals);
  const cancelTimer = timeoutMs < Infinity ? clock.after(timeoutMs, () => stop.abort()) : undefined;
  try {
    const job = await awaitCompletion(queue, id, stop.signal);
    if (job !== undefined) return readResult(queue, job);
  } finally {
    cancelTimer?.();
    stop.abort();
  }
  if (signals.some((signal) => signal?.aborted === true)) throw stopError({ closed, signal: options.signal });
  const message = `timed out after ${timeoutMs} ms waiting for job ${JSON.stringify(id)}; the job was not cancelled`;
  throw createError({ code: 'timeout', message, retryable: true });
}

/** Throws unless the job has a result, or may get one. */
function checkMayComplete(id: string, job: WireJob | undefined): WireJob {
  const name = `job ${JSON.stringify(id)}`;
  const keepsResult = (job?.keepResultMs ?? 0) > 0;
  if (job === undefined || (job.state === 'completed' && !keepsResult))
    throw createError({
      code: 'job-not-found',
      message: `${name} was not found; finished jobs are kept only for keepResultMs`,
    });
  if (job.state === 'dead')
    throw createError({
      code: 'job-dead',
      message: `${name} is dead: ${job.error ?? 'its last attempt failed'}`,
    });
  if (job.state === 'cancelled')
    throw createError({ code: 'job-cancelled', message: `${name} was cancelled` });
  if (!keepsResult)
    throw invalidArgument('keepResultMs', `${name} does not keep its result; enqueue it with keepResultMs`);
  if (job.resultDropped === true)
    throw createError({
      code: 'disk-full',
      message: `${name} completed, but there was no room for its result`,
    });
  return job;
}

/** Resolves with undefined if the signal is aborted. */
async function awaitCompletion(
  queue: Context,
  id: string,
  signal: AbortSignal,
): Promise<WireJob | undefined> {
  const waiter: ResultWaiter = { queue, id, wake: () => undefined };
  const waiters = addResultWaiter(waiter);
  const removeListener = onAbort(signal, () => waiter.wake());
  try {
    while (!signal.aborted) {
      const woken = new Promise<KVError | undefined>((resolve) => (waiter.wake = resolve));
      let cancelPause: (() => void) | undefined;
      try {
        const job = checkMayComplete(id, await fetchJob(queue, id, { signal, consistency: 'linearizable' }));
        if (job.state === 'completed') return job;
        waiters.follow(id);
      } catch (error) {
        // The job outlasts an outage, and so does the wait for it.
        const keepsWaiting = error instanceof KVError && error.retryable && error.code !== 'upgrade-pending';
        if (!keepsWaiting && !(error instanceof KVError && error.code === 'aborted')) throw error;
        cancelPause = queue.namespace.clock.after(OUTAGE_PAUSE_MS, () => waiter.wake());
      }
      const refusal = await woken;
      cancelPause?.();
      if (refusal !== undefined) throw refusal;
    }
    return undefined;
  } finally {
    removeListener();
    waiters.delete(waiter);
  }
}
