/**
 * The running timers of a job. A message first ends those that are due, and its record names them.
 * So the journal tells which came first, however much later a worker reads it.
 */

import { hasPassed, timeLeftMs } from '../../kv/layout/deadlines.js';
import { supports } from '../../kv/state-format.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { JOURNAL_MAX, type StoredJob, type Timer } from '../records.js';
import type { StepRecord } from './step-records.js';

/** Above what a timer adds to the record of its job. */
export const TIMER_BYTES = 40;

/** The numbers of the steps whose timers are due. */
export function listDueTimers(job: StoredJob, workingSet: WorkingSet): number[] | undefined {
  if (!supports(workingSet.format, 'timerOrder')) return undefined;
  const due = job.journal?.timers?.filter(([, deadline]) => hasPassed(deadline, workingSet)) ?? [];
  return due.map(([number]) => number);
}

/** Starts the timer of a wait that is pending, and drops the timers that the record ends. */
export function updateTimers(job: StoredJob, step: StepRecord, workingSet: WorkingSet): StoredJob {
  const { journal } = job;
  const { kind, number, deadline = 0, finishedAt, after = [] } = step;
  if (journal === undefined || kind === 'step' || !supports(workingSet.format, 'timerOrder')) return job;
  let timers = (journal.timers ?? []).filter(([other]) => other !== number && !after.includes(other));
  if (deadline !== 0 && finishedAt === undefined) {
    // Each change of a job writes them all, so only the earliest stay beside the new one.
    const leftMs = (timer: Timer): number => timeLeftMs(timer[1], workingSet) ?? 0;
    const earliest = timers.sort((a, b) => leftMs(a) - leftMs(b)).slice(0, JOURNAL_MAX.timers - 1);
    timers = [...earliest, [number, deadline]];
  }
  return { ...job, journal: { ...journal, timers: timers.length > 0 ? timers : undefined } };
}
