import { ServiceError } from '../service.js';
import type { Decision } from './results.js';

/** Throws if the decision says that a counter could not take an increment. */
export function checkCounters(decision: Decision | undefined): void {
  if (decision === undefined || decision instanceof ServiceError) return;
  if (decision.status !== 'not-an-integer' && decision.status !== 'out-of-bounds') return;
  const key = JSON.stringify(decision.key);
  const message =
    decision.status === 'out-of-bounds'
      ? `${key} is ${decision.current}, and the increment would take it beyond min, max or ±(2^53 - 1)`
      : `the value of ${key} is not a decimal integer within ±(2^53 - 1); set it to one, or delete it`;
  throw new ServiceError(decision.status, message);
}
