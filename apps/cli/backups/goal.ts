/** The moment that `--at` or `--revision` asks for, and warnings about the one that is found. */

import { formatMoment } from '../../../backup/describe.js';
import type { Goal, Replayed } from '../../../backup/restore/replay.js';
import { warn } from '../output.js';
import { formatTime, parseTime } from '../time.js';

export interface GoalFlags {
  readonly at?: string;
  readonly revision?: number;
  readonly skipEntry?: readonly number[];
}

export function readGoal({ at, revision, skipEntry }: GoalFlags): Goal {
  const skips = skipEntry && { skipped: skipEntry };
  if (at === undefined) return { index: revision, ...skips };
  const { timeMs, assumedZone } = parseTime(at, Date.now());
  const zone = assumedZone === undefined ? '' : ` in this machine's time zone (${assumedZone})`;
  if (formatTime(timeMs) !== at) warn(`${at}${zone} is ${formatTime(timeMs)}`);
  return { timeMs, ...skips };
}

export function isPastEnd({ timeMs }: Goal, { moment, isNewest }: Replayed): boolean {
  return timeMs !== undefined && isNewest && moment.timeMs < timeMs;
}

/** @throws Error if the writes that the goal includes are lost */
export function checkReplay(goal: Goal, replayed: Replayed): void {
  const { loss, moment } = replayed;
  if (loss !== undefined && goal.index === undefined)
    throw new Error(`${loss}, or restore ${formatMoment(moment)} with --revision ${moment.index}`);
  for (const warning of replayed.warnings) warn(warning);
  if (isPastEnd(goal, replayed))
    warn(`the archive ends before that time, at ${formatMoment(replayed.moment)}`);
}
