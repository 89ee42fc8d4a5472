/** A call as the batcher, its batch and its group of jobs see it. `call.ts` implements it. */

import type { Retry } from '../../api/operations/operation.js';
import type { NodeRequest } from '../transport/nodes.js';
import type { CallResponse } from '../transport/response.js';
import type { PipelineOperation } from './operation.js';
import type { Claimant, Place } from './ordering/call-order.js';
import type { KeyClaim } from './ordering/key-claims.js';
import type { RetryState } from './retry-state.js';
import type { SequenceNumber } from './session.js';

export interface QueuedCall extends Claimant {
  /** Calls are numbered in the order in which they were made. */
  readonly number: number;
  readonly retry: Retry;
  readonly claims: readonly KeyClaim[];
  readonly pipelined: PipelineOperation | undefined;
  readonly retryState: RetryState;
  readonly place: Place | undefined;
  readonly traceparent: string | undefined;
  readonly isWaiting: boolean;
  readonly isUrgent: boolean;
  /** Only urgent calls may share its request now, so that a node lets it pass a limit. */
  readonly isApart: boolean;
  isExtensible: boolean;
  isListed: boolean;
  mayGroup: boolean;
  jobGroup: SharedOperation | undefined;
  batch: SharedRequest | undefined;
  sequence: SequenceNumber | undefined;
  nodeRequest(): NodeRequest;
  waitForNumber(): void;
  prepareAttempt(): boolean;
  proceedAlone(): void;
  sendAlone(origin: string): Promise<void>;
  receive(origin: string, result: CallResponse): void;
  leaveBatch(): void;
  leaveGroup(): void;
}

export type BatchedCall = QueuedCall & { readonly pipelined: PipelineOperation };

/** A `Batch`, as each of its calls sees it. */
export interface SharedRequest {
  readonly origin: string;
  readonly isSent: boolean;
  leave(isTimeout: boolean): void;
}

/** A `JobGroup`, as each of its calls sees it. */
export interface SharedOperation {
  readonly body: { readonly key: string; readonly jobs: readonly unknown[] };
  readonly sequence: SequenceNumber | undefined;
  responseFor(call: BatchedCall, response: CallResponse): CallResponse;
}
