/** Publishes calls on a tracing channel of `node:diagnostics_channel`, where there is one. */

/**
 * The object passed to subscribers of the `quorumkv.call` channel. All events for a call share one
 * object.
 */
export interface CallTrace {
  /** The name of the request, such as `get`, `set` or `txn`. */
  readonly operation: string;
  /** Present if the call concerns one key. It includes the prefix of the namespace. */
  readonly key: string | undefined;
  /** A subscriber can set this in `start`. It is sent as the W3C Trace Context header. */
  traceparent?: string | undefined;
  /** The error that the call rejected with. */
  readonly error?: unknown;
}

/** The part of Node's `TracingChannel` that the client uses. */
export interface Tracer {
  readonly hasSubscribers: boolean;
  tracePromise<T>(run: () => Promise<T>, trace: CallTrace): Promise<T>;
}
