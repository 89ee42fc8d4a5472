/** How the console and `kv queue get` read the record of a step. */

import type { ChildEnd, StepInfo } from './types/queues.js';

export type StepOutcome =
  | ChildEnd
  | 'done'
  | 'failed'
  | 'sleeping'
  | 'slept'
  | 'waiting'
  | 'received'
  | 'timed out'
  | 'sent';

/** A step that runs code has no record until it ends, so a pending one has failed. */
export function findStepOutcome(
  { kind, end }: Pick<StepInfo, 'kind' | 'end'>,
  isFinished: boolean,
  hasValue: boolean,
): StepOutcome {
  if (end !== undefined) return end;
  if (kind === 'message') return 'sent';
  if (kind === 'step') return isFinished ? 'done' : 'failed';
  if (kind === 'sleep') return isFinished ? 'slept' : 'sleeping';
  if (!isFinished) return 'waiting';
  return hasValue ? 'received' : 'timed out';
}
