/** Hints are fields that the client adds to requests on queues by itself. */

import { isRecord } from '../transport/response.js';
import type { Operation } from './operation.js';

const HINTS = ['traceparent', 'worker', 'busy'];

/** The body itself, and the jobs and operations in its lists. */
function listParts(body: unknown): Record<string, unknown>[] {
  return isRecord(body) ? [body, ...Object.values(body).flat().filter(isRecord)] : [];
}

/** Gives each new job the trace of its call, since a request has only one header for many calls. */
export function addTraceparent({ name, body }: Operation<unknown>, traceparent: string): void {
  if (name !== 'enqueue' && name !== 'txn') return;
  for (const part of listParts(body).slice(1))
    if (name === 'enqueue' || part['op'] === 'enqueue') part['traceparent'] ??= traceparent;
}

/** For a cluster with nodes of 0.4.0, which would refuse them. */
export function dropHints({ name, body }: Operation<unknown>): void {
  if (name !== 'enqueue' && name !== 'txn' && name !== 'claim') return;
  for (const part of listParts(body)) for (const hint of HINTS) Reflect.deleteProperty(part, hint);
}
