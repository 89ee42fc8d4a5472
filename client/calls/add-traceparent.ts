import type { Operation } from './operation.js';
import { isRecord } from '../json.js';

/**
 * Stores the call's trace context in each new job, since calls that share a request share one
 * header.
 */
export function addTraceparent({ name, body }: Operation<unknown>, traceparent: string): void {
  if (name !== 'enqueue' && name !== 'txn') return;
  const parts = isRecord(body) ? Object.values(body).flat().filter(isRecord) : [];
  for (const part of parts)
    if (name === 'enqueue' || part['op'] === 'enqueue') part['traceparent'] ??= traceparent;
}
