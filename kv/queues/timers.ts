/**
 * The running timers of a job. A message first ends those that are due, and its record names them.
 * So the journal tells which came first, however much later a worker reads it.
 */

import { hasPassed, timeLeftMs, type ClusterTime } from '../keys/deadlines.js';
import { JOURNAL_MAX, type StoredJob, type Timer } from './records.js';
import type { StepRecord } from './step-records.js';

/** The numbers of their steps, or undefined if there is none. */
export function listDueTimers(job: StoredJob, now: ClusterTime): number[] | undefined {
  const due = job.journal?.timers?.filter(([, deadline]) => hasPassed(deadline, now)) ?? [];
  return due.length > 0 ? due.map(([number]) => number) : undefined;
}

/** Starts the timer of a wait that is pending, and drops the timers that the record ends. */
export function updateTimers(job: StoredJob, step: StepRecord, now: ClusterTime): StoredJob {
  const { journal } = job;
  const { kind, number, deadline = 0, finishedAt, after = [] } = step;
  if (journal === undefined || kind === 'step') return job;
  let timers = (journal.timers ?? []).filter(([other]) => other !== number && !after.includes(other));
  if (deadline !== 0 && finishedAt === undefined) {
    // Each change of a job writes them all, so only the earliest stay beside the new one.
    const leftMs = (timer: Timer): number => timeLeftMs(timer[1], now) ?? 0;
    const earliest = timers.sort((a, b) => leftMs(a) - leftMs(b)).slice(0, JOURNAL_MAX.timers - 1);
    timers = [...earliest, [number, deadline]];
  }
  return { ...job, journal: { ...journal, timers: timers.length > 0 ? timers : undefined } };
}
