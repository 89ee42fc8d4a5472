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
  /** How far the time was last set back; 0 once that is reversed. */
  readonly setBackMs: number;
  /** See `WallClockCommand`. */
  readonly doubtMs: number | undefined;
}

export const NO_CORRECTIONS: Corrections = { correctedMs: 0, belatedMs: 0, setBackMs: 0, doubtMs: undefined };

const NO_DOUBT = -1;

/** They follow the offset in `WALL_CLOCK_ROW`. */
export function decodeCorrections(record: Buffer | undefined): Corrections {
  if (record === undefined || record.length === INTEGER_BYTES) return NO_CORRECTIONS;
  const read = (field: number): number => record.readDoubleBE(field * INTEGER_BYTES);
  const doubtMs = read(4) === NO_DOUBT ? undefined : read(4);
  return { correctedMs: read(1), belatedMs: read(2), setBackMs: read(3), doubtMs };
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
  const { correctedMs, belatedMs, setBackMs } = addStep(set.corrections, offsetMs - set.wallClockOffsetMs);
  const fields = supports(set.format, 'corrections') ? [correctedMs, belatedMs, setBackMs, doubtMs] : [];
  // Not in the chain, like the format: a state that has only this counts as unused.
  set.putUnchained(WALL_CLOCK_ROW, Buffer.concat([offsetMs, ...fields].map(encodeTime)));
}

/**
 * Time never runs backwards, so a step back is a correction, and so is the step that reverses it.
 * That one may be longer, by an outage that the wrong clock has hidden.
 */
function addStep(before: Corrections, stepMs: number): Corrections {
  const { correctedMs, belatedMs, setBackMs, doubtMs } = before;
  if (Math.abs(stepMs) < JUMP_MS_MIN) return before;
  const isReversal = stepMs > setBackMs - JUMP_MS_MIN && stepMs < 2 * setBackMs;
  if (stepMs < 0 || isReversal)
    return { ...before, correctedMs: correctedMs + stepMs, setBackMs: Math.max(0, -stepMs) };
  return doubtMs === undefined ? before : { ...before, belatedMs: belatedMs + stepMs };
}
