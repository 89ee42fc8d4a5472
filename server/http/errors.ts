/** Errors for refused requests, and the problem document for any error. */

import { type LeaderHint, type Problem, problemOf } from '../../api/errors.js';
import { CHALLENGE } from '../common/bearer.js';
import { ServiceError } from '../../api/service-error.js';

/** A 400 for one field, whose name is followed by `reason`, such as "must be a string". */
export function badField(field: string, reason: string): ServiceError {
  const name = displayName(field);
  return new ServiceError('bad-request', `${name} ${reason}`, { field: name });
}

/** Shortens a field name, which the client may have chosen, for use in a message. */
export function displayName(name: string): string {
  return name.slice(0, 100).toWellFormed();
}

export function unauthenticated(detail: string): ServiceError {
  return new ServiceError('unauthenticated', detail, {
    field: 'Authorization',
    headers: { 'WWW-Authenticate': CHALLENGE },
  });
}

/** Runs `work`, and prefixes the field in its error with `field`, as in `ops.3.key`. */
export function withinField<T>(field: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw errorWithinField(field, error);
  }
}

/** Like `withinField`, for a caught error. Rethrows anything but a `ServiceError`. */
export function errorWithinField(field: string, error: unknown): ServiceError {
  if (!(error instanceof ServiceError)) throw error;
  const inner = error.details.field;
  return new ServiceError(error.code, `${field}: ${error.message}`, {
    field: inner === undefined ? field : `${field}.${inner}`,
  });
}

/** The client disconnected before its request was complete. */
export class ClientGone extends Error {
  override readonly name = 'ClientGone';
}

/** The default of `Retry-After`: about as long as an election. */
const RETRY_AFTER_SECONDS = 1;

/**
 * The problem document for an error, and its headers `Retry-After`, `Allow` and `WWW-Authenticate`.
 * An unexpected error becomes `internal`; its message stays in the log.
 */
export function problemFor(
  error: unknown,
  requestId: string,
  leader: LeaderHint | undefined,
): { readonly problem: Problem; readonly headers: Readonly<Record<string, string>> } {
  const hint = leader && { leader: { id: leader.id, http: leader.http } };
  if (!(error instanceof ServiceError)) {
    const detail = `see this node's log for request ${requestId}`;
    return { problem: { ...problemOf('internal', detail, requestId), ...hint }, headers: {} };
  }
  const { headers, retryAfterSeconds, failed, oldestRevision, oldestRevisionElsewhere, ...details } =
    error.details;
  const problem = {
    ...problemOf(error.code, error.message, requestId, error.outcome),
    ...hint,
    ...details,
    ...(failed && { succeeded: false as const, failed }),
    ...(oldestRevision !== undefined && { oldestRevision: String(oldestRevision) }),
    ...(oldestRevisionElsewhere !== undefined && {
      oldestRevisionElsewhere: String(oldestRevisionElsewhere),
    }),
  };
  const isBusy = problem.status === 429 || problem.status === 503;
  const seconds = retryAfterSeconds ?? (isBusy ? RETRY_AFTER_SECONDS : undefined);
  const retry = seconds !== undefined && { 'Retry-After': String(Math.max(1, Math.ceil(seconds))) };
  return { problem, headers: { ...headers, ...retry } };
}
