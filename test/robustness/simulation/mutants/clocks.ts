/** Mutants of the time of day. */

import type { Mutant } from './mutants.js';

const MUTANTS: readonly Mutant[] = [
  {
    name: 'correction-counts-as-time',
    breaks: 'no duration grows by a correction',
    original: 'lengthMs <= countedMs * DRIFT_FACTOR',
    replacement: 'true',
  },
  {
    name: 'wrong-step-stays-counted',
    breaks: 'a clock that comes back from the future shortens no duration',
    original: 'lengthMs <= countedMs * DRIFT_FACTOR',
    replacement: 'false',
  },
  {
    name: 'reversal-counts-as-time',
    breaks: 'a clock that comes back from the past ends no duration',
    original: 'reversed.length > 0',
    replacement: 'false',
  },
  {
    name: 'sleep-counts-as-correction',
    breaks: 'a duration counts sleeps and outages',
    original: 'reversed.length > 0',
    replacement: 'true',
  },
  {
    name: 'sleep-before-the-start-counts',
    breaks: 'no duration ends early because of a doubt',
    original: 'stepMs - one.behindMs',
    replacement: 'stepMs',
  },
  {
    name: 'second-sleep-skipped',
    breaks: 'a duration that begins in doubt counts later sleeps',
    original: 'behindMs ?? Number.MAX_SAFE_INTEGER',
    replacement: 'Number.MAX_SAFE_INTEGER',
  },
  {
    name: 'running-stopwatch-reset',
    breaks: 'a stopwatch is kept until its durations have ended',
    original: 'Math.ceil(untilMs / END_STEP_MS)',
    replacement: '0',
  },
  {
    name: 'doubted-time-deletes',
    breaks: 'nothing is deleted by a time that is in doubt',
    original: '({ doubtMs = 0 }) => doubtMs',
    replacement: '() => 0',
  },
  {
    name: 'write-before-the-doubt',
    breaks: 'a leader whose clock has jumped polls before it appends',
    original: 'time.isKnown = isKnown',
    replacement: 'time.isKnown = poll !== undefined',
  },
  {
    name: 'unset-clock-followed',
    breaks: 'a boot in 1970 hides no outage',
    original: 'isUnset(steady.maxMs)',
    replacement: 'false',
  },
  {
    name: 'served-times-forgotten',
    breaks: 'a due time never gets a second job',
    original: 'from <= dueAt && dueAt <= to',
    replacement: 'false',
  },
  {
    name: 'due-jobs-by-id',
    breaks: 'jobs that are due together keep their order',
    original: 'delaySequence === undefined',
    replacement: 'true',
  },
];

export const CLOCK_MUTANTS = MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'clocks' }));
