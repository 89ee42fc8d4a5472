/** The median and the range of several rounds. */

export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export function spreadOf(values: readonly number[]): Spread | undefined {
  const sorted = values.toSorted((a, b) => a - b);
  const [min] = sorted;
  const max = sorted.at(-1);
  if (min === undefined || max === undefined) return undefined;
  const middle = (sorted.length - 1) / 2;
  const [low = min, high = min] = [sorted[Math.floor(middle)], sorted[Math.ceil(middle)]];
  return { median: (low + high) / 2, min, max };
}

export const medianOf = (values: readonly number[]): number => spreadOf(values)?.median ?? Number.NaN;

/**
 * The one median divided by the other, so that the numbers of a table divide. The range is that of
 * the ratios within each round.
 */
export function ratioOf(ours: readonly number[], theirs: readonly number[]): Spread | undefined {
  const rounds = spreadOf(ours.map((rate, round) => rate / (theirs[round] ?? Number.NaN)));
  return rounds && { ...rounds, median: medianOf(ours) / medianOf(theirs) };
}

/** The range in parentheses, unless it is a single value. */
export function rangeText(spread: Spread | undefined, format: (value: number) => string): string {
  return spread === undefined || format(spread.min) === format(spread.max)
    ? ''
    : ` (${format(spread.min)} to ${format(spread.max)})`;
}

/** A ratio with its range; the median is bold. */
export function ratioText(spread: Spread | undefined): string {
  const format = (value: number): string => value.toFixed(2);
  return spread === undefined ? '' : `**${format(spread.median)}**${rangeText(spread, format)}`;
}
