/**
 * Consecutive calls on a queue are sent as one operation with many jobs. The cluster applies that
 * operation as one command, under the sequence number of the first call.
 */

import { isFinalAnswer, isThrottle } from '../transport/failure.js';
import { asBatchRefusal, badResponse, type CallResponse } from '../transport/response.js';
import type { SequenceNumber } from './sequence-number.js';
import type { BatchedCall, SharedOperation } from './queued-call.js';

export class JobGroup implements SharedOperation {
  readonly body: SharedOperation['body'];
  readonly sequence: SequenceNumber | undefined;
  wasRefused = false;
  readonly #positions: ReadonlyMap<BatchedCall, number>;
  /**
   * The number of attempts to send the group, not counting those that were certainly not applied.
   */
  #attempts = 0;

  /**
   * The calls stay in the group, and each retry resends the whole operation, since a session only
   * recognises a retry of exactly the same command.
   */
  constructor(first: BatchedCall, calls: readonly BatchedCall[]) {
    this.body = { key: first.pipelined.key, jobs: calls.map(({ pipelined }) => pipelined.job) };
    this.sequence = first.sequence;
    this.#positions = new Map(calls.map((call, at) => [call, at]));
    for (const call of calls) call.joinGroup(this);
  }

  get mayBeApplied(): boolean {
    return this.#attempts > 0;
  }

  recordAttempt(): void {
    this.#attempts += 1;
  }

  recordResponse(response: CallResponse): void {
    if (!('failure' in response)) return;
    const { failure } = response;
    if (failure.outcome !== 'unknown') this.#attempts -= 1;
    this.wasRefused = isThrottle(failure) || (this.wasRefused && !isFinalAnswer(failure));
  }

  dissolve(): void {
    for (const call of this.#positions.keys()) if (call.jobGroup === this) call.leaveGroup();
  }

  /** The response that the call would have had alone. */
  responseFor(call: BatchedCall, response: CallResponse): CallResponse {
    if ('body' in response) {
      const { jobs, revision } = response.body;
      if (!Array.isArray(jobs) || jobs.length !== this.#positions.size)
        return { failure: badResponse('the response does not have one result for each job') };
      return { body: { revision, jobs: [jobs[this.#positions.get(call) ?? -1]] } };
    }
    // The cluster refuses the whole operation for one job that is invalid or beyond a quota, which
    // must not fail the others.
    const { failure } = response;
    const mayConcernOne = ['bad-request', 'too-large', 'disk-full'].includes(failure.code);
    if (!mayConcernOne || failure.isBatchRefusal === true || failure.outcome !== 'not-applied')
      return response;
    // A malformed request was never applied, so it can be split. After other refusals, an earlier
    // attempt may have been applied while there was still room, so the group must stay together.
    if (failure.code !== 'bad-request' && (this.mayBeApplied || call.retryState.isUncertain)) return response;
    // Calls that are waiting for their retry leave too, or they would resend this call's job.
    this.dissolve();
    return asBatchRefusal(failure);
  }
}

/** Whether `call` may put its job into the same operation as the call before it. */
export function mayShareOperation(earlier: BatchedCall, call: BatchedCall): boolean {
  if (earlier.jobGroup !== undefined) return call.jobGroup === earlier.jobGroup;
  if (!earlier.mayGroup || !call.mayGroup) return false;
  return earlier.pipelined.name === call.pipelined.name && earlier.claims[0]?.key === call.claims[0]?.key;
}

/** The calls of a batch, by the operations that they are sent in. */
export function groupByOperation(calls: readonly BatchedCall[]): BatchedCall[][] {
  const operations: BatchedCall[][] = [];
  /** The position of the last operation on each key, from the first job on. */
  const positions = new Map<string, number>();
  for (const call of calls) {
    if (call.pipelined.job === undefined && positions.size === 0) {
      operations.push([call]);
      continue;
    }
    // A job may join only the last operation on any of its keys, or it would overtake that
    // operation.
    let at = call.claims.reduce((last, { key }) => Math.max(last, positions.get(key) ?? -1), -1);
    const last = at < 0 ? undefined : operations[at];
    if (last?.[0] !== undefined && mayShareOperation(last[0], call)) last.push(call);
    else at = operations.push([call]) - 1;
    for (const { key } of call.claims) positions.set(key, at);
  }
  return operations;
}
