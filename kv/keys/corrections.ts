/**
 * A step of the time of day is either time that has passed, as in an outage or a sleep, or the
 * correction of a wrong clock. The state keeps the sum of the corrections, and durations are
 * measured without them (`deadlines.ts`). So a correction changes one row, and no deadline.
 */

import { JUMP_MS_MIN } from '../../api/limits.js';
import { INTEGER_BYTES } from '../codec/integers.js';
import { WALL_CLOCK_ROW, encodeTime, type Row } from '../rows.js';
import { supports } from '../state-format.js';

export interface Corrections {
  /** The sum of the steps that were corrections. */
  readonly correctedMs: number;
  /** The sum of the other steps that were taken in doubt, and so after their time had passed. */
  readonly belatedMs: number;
  /**
   * The steps back that may yet be reversed, the latest first. Each is at least twice as long as
   * the one before it, so they are few, and a step forward tells which one it reverses.
   */
  readonly setBacksMs: readonly number[];
  /** See `WallClockCommand`. */
  readonly doubtMs: number | undefined;
}

export const NO_CORRECTIONS: Corrections = {
  correctedMs: 0,
  belatedMs: 0,
  setBacksMs: [],
  doubtMs: undefined,
};

const NO_DOUBT = -1;

/** They follow the offset in `WALL_CLOCK_ROW`. */
export function decodeCorrections(record: Buffer | undefined): Corrections {
  if (record === undefined || record.length === INTEGER_BYTES) return NO_CORRECTIONS;
  const read = (field: number): number => record.readDoubleBE(field * INTEGER_BYTES);
  const doubtMs = read(3) === NO_DOUBT ? undefined : read(3);
  const setBacksMs = Array.from({ length: record.length / INTEGER_BYTES - 4 }, (_, at) => read(4 + at));
  return { correctedMs: read(1), belatedMs: read(2), setBacksMs, doubtMs };
}

/** The part of a working set that holds the time of day. */
interface ClockState {
  readonly format: number;
  readonly wallClockOffsetMs: number;
  readonly corrections: Corrections;
  putUnchained(row: Row, record: Buffer): void;
}

export function setWallClock(
  set: ClockState,
  command: { readonly offsetMs: number; readonly doubtMs?: number | undefined },
): void {
  const { offsetMs, doubtMs = NO_DOUBT } = command;
  const { correctedMs, belatedMs, setBacksMs } = addStep(set.corrections, offsetMs - set.wallClockOffsetMs);
  const fields = supports(set.format, 'corrections') ? [correctedMs, belatedMs, doubtMs, ...setBacksMs] : [];
  // Not in the chain, like the format: a state that has only this counts as unused.
  set.putUnchained(WALL_CLOCK_ROW, Buffer.concat([offsetMs, ...fields].map(encodeTime)));
}

/**
 * Time never runs backwards, so a step back is a correction, and so is the step that reverses it.
 * That one may be longer, by an outage that the wrong clock has hidden, or by later steps back.
 */
function addStep(before: Corrections, stepMs: number): Corrections {
  const { correctedMs, belatedMs, setBacksMs, doubtMs } = before;
  if (Math.abs(stepMs) < JUMP_MS_MIN) return before;
  const isReversal = setBacksMs.some((backMs) => stepMs > backMs - JUMP_MS_MIN && stepMs < 2 * backMs);
  if (stepMs < 0 || isReversal) {
    const longer = setBacksMs.filter((backMs) => backMs >= 2 * Math.abs(stepMs));
    return {
      ...before,
      correctedMs: correctedMs + stepMs,
      setBacksMs: isReversal ? longer : [-stepMs, ...longer],
    };
  }
  return doubtMs === undefined ? before : { ...before, belatedMs: belatedMs + stepMs };
}
