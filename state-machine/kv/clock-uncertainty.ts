/** How far the time of day may be off; see `WallClockCommand`. */
export interface ClockUncertainty {
  readonly doubtMs?: number | undefined;
  readonly behindMs?: number | undefined;
}

export function isSameUncertainty(
  one: ClockUncertainty,
  other: ClockUncertainty,
  toleranceMs: number,
): boolean {
  const isSame = (a?: number, b?: number): boolean =>
    a === undefined || b === undefined ? a === b : Math.abs(a - b) <= toleranceMs;
  return isSame(one.doubtMs, other.doubtMs) && isSame(one.behindMs, other.behindMs);
}
