/**
 * Keeps durations, such as TTLs, correct when the time of day jumps. A jump, or **step**,
 * is either time that really passed, as in an outage or a sleep, or the correction of a wrong
 * clock. Which steps a duration must count depends on when it began. So all durations that begin
 * between two steps share a **stopwatch**: the time of day minus the steps that the stopwatch has
 * skipped. A step then changes one row instead of every deadline.
 *
 *     step        stopwatch started before both    stopwatch started between them
 *     +24 days    counts it, as it would a sleep
 *     -24 days    takes it back                    skips it
 */

import { JUMP_MS_MIN } from '../../../api/limits.js';
import { INTEGER_BYTES } from '../codec/integers.js';
import { isSameUncertainty, type ClockUncertainty } from '../clock-uncertainty.js';
import { WALL_CLOCK_ROW, encodeTime, type Row } from '../rows.js';
import { supports } from '../state-format.js';

export interface Stopwatch {
  /** The time of day minus the stopwatch's reading. */
  readonly skippedMs: number;
  /** The sum of the steps that the stopwatch has counted as elapsed time. */
  readonly countedMs: number;
  /**
   * How far behind the time of day may have been when the stopwatch started. 0 once that is
   * settled.
   */
  readonly behindMs: number;
  /** The reading at which all durations on this stopwatch have ended, so that it can be reused. */
  readonly endMs: number;
}

/** A backward step of the time of day, which a later forward step may undo. */
interface SetBack {
  readonly lengthMs: number;
  /** The indexes of the stopwatches that were rewound by this step. This name is stored as JSON. */
  readonly followers: readonly number[];
}

interface Pool {
  readonly stopwatches: readonly Stopwatch[];
  /** The stopwatch for new durations. Undefined if the next duration must start a new stopwatch. */
  readonly current?: number | undefined;
  /** The latest first. */
  readonly setBacks: readonly SetBack[];
}

/** TTLs have their own pool of stopwatches, so that long-lived keys leave enough for delays. */
export type PoolName = 'delays' | 'ttls';

/** The fields of the pool for delays are stored at the top level. */
export interface Corrections extends Pool, ClockUncertainty {
  readonly ttls?: Pool | undefined;
}

/** The part of a working set that holds the time of day. */
export interface ClockState {
  readonly format: number;
  readonly logTimeMs: number;
  readonly wallClockOffsetMs: number;
  readonly corrections: Corrections;
  putUnchained(row: Row, record: Buffer): void;
}

/** In each pool. */
export const STOPWATCHES_MAX = 32;
const SET_BACKS_MAX = 8;
/**
 * A stopwatch accepts new durations until its counted steps reach this sum, so the small steps
 * caused by elections don't use up stopwatches.
 */
const SHARED_MS_MAX = 10_000;
/**
 * `endMs` is rounded up to a multiple of this, so that most new durations needn't rewrite the row.
 */
const END_STEP_MS = 60_000;
/**
 * A clock that jumped ahead may also drift, so the step that corrects it may be longer than the
 * jump by up to this factor.
 */
const DRIFT_FACTOR = 1.1;

const UNUSED: Stopwatch = { skippedMs: 0, countedMs: 0, behindMs: 0, endMs: 0 };
export const NO_CORRECTIONS: Corrections = { stopwatches: [UNUSED], setBacks: [] };

/** Caches the decoded row, which every batch and deadline reads but which seldom changes. */
const decoded = new WeakMap<Buffer, Corrections>();

/** The corrections follow the offset in `WALL_CLOCK_ROW`, as JSON. */
export function decodeCorrections(record: Buffer | undefined): Corrections {
  if (record === undefined || record.length === INTEGER_BYTES) return NO_CORRECTIONS;
  if (!decoded.has(record))
    decoded.set(record, JSON.parse(record.toString('latin1', INTEGER_BYTES)) as Corrections);
  return decoded.get(record) ?? NO_CORRECTIONS;
}

function save(
  workingSet: ClockState,
  corrections: Corrections,
  offsetMs = workingSet.wallClockOffsetMs,
): void {
  const json = supports(workingSet.format, 'corrections') ? JSON.stringify(corrections) : '';
  // Left out of the hash chain, so that a cluster with no other writes still counts as unused.
  workingSet.putUnchained(WALL_CLOCK_ROW, Buffer.concat([encodeTime(offsetMs), Buffer.from(json)]));
}

export function setWallClock(
  workingSet: ClockState,
  command: ClockUncertainty & { readonly offsetMs: number },
): void {
  const { offsetMs, doubtMs, behindMs } = command;
  const before = workingSet.corrections;
  const stepMs = offsetMs - workingSet.wallClockOffsetMs;
  const takeStep = stepMs < 0 ? stepBack : stepForward;
  const update = (pool: Pool): Pool => {
    const after = Math.abs(stepMs) < JUMP_MS_MIN ? pool : takeStep(pool, Math.abs(stepMs));
    const stopwatches = after.stopwatches.map((one) =>
      doubtMs === undefined ? { ...one, behindMs: 0 } : one,
    );
    const current = isSameUncertainty(before, command, JUMP_MS_MIN) ? after.current : undefined;
    return { stopwatches, current, setBacks: after.setBacks };
  };
  const ttls = before.ttls && update(before.ttls);
  save(workingSet, { ...update(before), doubtMs, behindMs, ttls }, offsetMs);
}

function readPool(corrections: Corrections, name: PoolName): Pool {
  if (name === 'delays') return corrections;
  // A new pool must know the earlier backward steps, or it would count their undoing as an outage.
  return (
    corrections.ttls ?? {
      stopwatches: [],
      setBacks: corrections.setBacks.map(({ lengthMs }) => ({ lengthMs, followers: [] })),
    }
  );
}

function savePool(workingSet: ClockState, name: PoolName, pool: Pool): void {
  save(workingSet, { ...workingSet.corrections, ...(name === 'delays' ? pool : { ttls: pool }) });
}

/** Whether a backward step of this length would rewind the stopwatch. */
export function wouldRewind({ countedMs }: Stopwatch, lengthMs: number): boolean {
  return lengthMs <= countedMs * DRIFT_FACTOR;
}

/**
 * Applies a step to a stopwatch, which counts `partMs` of it as elapsed time and skips the rest.
 */
function count(stopwatch: Stopwatch, stepMs: number, partMs: number): Stopwatch {
  return {
    ...stopwatch,
    skippedMs: stopwatch.skippedMs + stepMs - partMs,
    countedMs: stopwatch.countedMs + partMs,
    behindMs: Math.max(0, stopwatch.behindMs - Math.max(0, stepMs)),
  };
}

/**
 * Handles a backward step, which is always a correction, since real time never runs backwards. If a
 * stopwatch has counted forward steps of about this length or more, they were probably the error,
 * so the stopwatch is rewound. The other stopwatches skip the step.
 */
function stepBack({ stopwatches, setBacks }: Pool, lengthMs: number): Pool {
  const follows = (one: Stopwatch): boolean => wouldRewind(one, lengthMs);
  const followers = stopwatches.flatMap((one, at) => (follows(one) ? [at] : []));
  const dropped = setBacks.toSorted((a, b) => b.lengthMs - a.lengthMs)[SET_BACKS_MAX - 1];
  return {
    stopwatches: stopwatches.map((one) => count(one, -lengthMs, follows(one) ? -lengthMs : 0)),
    setBacks: [{ lengthMs, followers }, ...setBacks.filter((one) => one !== dropped)],
  };
}

function stepForward(before: Pool, stepMs: number): Pool {
  const { setBacks, current } = before;
  const reversed = findReversed(setBacks, stepMs);
  const stopwatches = before.stopwatches.map((one, at) => {
    if (reversed.length > 0)
      return count(one, stepMs, sumLengths(reversed.filter(({ followers }) => followers.includes(at))));
    const sinceStartMs = stepMs - one.behindMs;
    return count(one, stepMs, sinceStartMs < JUMP_MS_MIN ? 0 : sinceStartMs);
  });
  const reusesCurrent = stepMs < SHARED_MS_MAX && (stopwatches[current ?? 0]?.countedMs ?? 0) < SHARED_MS_MAX;
  return {
    stopwatches,
    current: reusesCurrent ? current : undefined,
    setBacks: setBacks.slice(reversed.length),
  };
}

/**
 * Returns the latest backward steps that this forward step undoes. Say that a clock is set back by
 * a day during a one-hour outage, so the step back is 23 hours. Its later correction is 24 hours. A
 * forward step therefore counts as an undo if it is less than twice as long as the backward steps.
 */
function findReversed(setBacks: readonly SetBack[], stepMs: number): readonly SetBack[] {
  const latest = setBacks.filter((_, at) => sumLengths(setBacks.slice(0, at + 1)) < stepMs + JUMP_MS_MIN);
  return stepMs < 2 * sumLengths(latest) ? latest : [];
}

function sumLengths(setBacks: readonly SetBack[]): number {
  return setBacks.reduce((sum, { lengthMs }) => sum + lengthMs, 0);
}

/**
 * Returns the stopwatch for a duration that begins now. A new stopwatch starts at the wall-clock
 * time, so its readings are dates and stay meaningful in an export. If all stopwatches are in use,
 * the one that ends first is reused, and its older durations treat later steps like the new
 * duration does.
 */
export function chooseStopwatch(workingSet: ClockState, name: PoolName): number {
  const { corrections } = workingSet;
  const pool = readPool(corrections, name);
  if (pool.current !== undefined) return pool.current;
  const { doubtMs, behindMs } = corrections;
  const skippedMs = (doubtMs ?? 0) - (behindMs ?? 0);
  const nowMs = workingSet.logTimeMs + workingSet.wallClockOffsetMs;
  const candidates = [...pool.stopwatches, UNUSED].slice(0, STOPWATCHES_MAX);
  const leftMs = candidates.map((one) => Math.max(0, one.endMs + Math.max(one.skippedMs, skippedMs) - nowMs));
  const at = leftMs.indexOf(Math.min(...leftMs));
  const stopwatches = pool.stopwatches.toSpliced(at, 1, {
    ...(candidates[at] ?? UNUSED),
    ...(leftMs[at] === 0 && { skippedMs }),
    countedMs: 0,
    behindMs: doubtMs === undefined ? 0 : (behindMs ?? Number.MAX_SAFE_INTEGER),
  });
  const setBacks = pool.setBacks.map(({ lengthMs, followers }) => ({
    lengthMs,
    followers: followers.filter((one) => one !== at),
  }));
  savePool(workingSet, name, { stopwatches, current: at, setBacks });
  return at;
}

/** Prevents a stopwatch from being reused until its reading reaches `untilMs`. */
export function reserveStopwatch(workingSet: ClockState, name: PoolName, at: number, untilMs: number): void {
  const pool = readPool(workingSet.corrections, name);
  if (untilMs <= (pool.stopwatches[at]?.endMs ?? -1)) return;
  const stopwatches = [...pool.stopwatches];
  while (stopwatches.length < at) stopwatches.push(UNUSED);
  stopwatches[at] = { ...(stopwatches[at] ?? UNUSED), endMs: Math.ceil(untilMs / END_STEP_MS) * END_STEP_MS };
  savePool(workingSet, name, { ...pool, stopwatches });
}
