/** The request of a call, and the result of one attempt. */

import type { OpKind } from '../../api/pipeline-codec.js';
import type { Consistency } from '../../api/types.js';
import type { ResponseBody, Failure } from '../transport/response.js';
import type { Route } from '../transport/nodes.js';
import type { RequestLimits } from '../transport/http.js';

/** The same request as an operation of `POST /pipeline` (`api/pipeline-codec.ts`). */
export interface PipelineOperation {
  readonly key: string;
  /** Only for reads. All reads of a pipeline have the same consistency. */
  readonly consistency: Consistency | undefined;
  /** `json` for operations that the other kinds can't express. */
  readonly kind: OpKind;
  /** The value to set; otherwise empty. */
  readonly value: string | Uint8Array;
  /** The operation in JSON, without its key. `session` identifies a write. */
  json(session: string | undefined): string;
}

/** The request of a call. */
export interface Operation<T> {
  /** It changes something, so without a response its outcome is unknown. */
  readonly isWrite: boolean;
  /**
   * A write without a session: it is retried only if no earlier attempt can have been applied.
   * Other writes have a sequence number in a session, and are retried after any failure.
   */
  readonly isAtMostOnce?: boolean;
  /** A write without a session that is harmless to apply twice, so it is always retried. */
  readonly isIdempotent?: boolean;
  /** It may take the node long, so an attempt waits for the response as long as the call may. */
  readonly isSlow?: boolean;
  readonly route: Route;
  /** The node to ask first. */
  readonly preferred?: string | undefined;
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  /** Including the query. */
  readonly path: string;
  readonly body?: unknown;
  /** Status codes of success. Default: 200. */
  readonly statuses?: readonly number[];
  /** Present if the call may be sent in a batch. */
  readonly pipelined?: PipelineOperation | undefined;
  /** Returns the result of the call; throws if the response is invalid. */
  read(body: ResponseBody, origin: string): T;
}

export interface FailedAttempt {
  /** Undefined if no node was asked. */
  readonly origin: string | undefined;
  readonly failure: Failure;
}

export type AttemptResult<T> = { readonly value: T } | FailedAttempt;

export type AttemptLimits = Pick<RequestLimits, 'remainingMs' | 'signal'>;
