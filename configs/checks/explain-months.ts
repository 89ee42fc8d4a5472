/** From an hour on, a number before `m` hardly means months. */
const MINUTES_MIN = 60;

/** What is wrong with a retention such as `3m`, to follow its text; undefined for any other. */
export function explainMonths(retention: string): string | undefined {
  const count = Number(/^\s*(\d+)\s*m\s*$/.exec(retention)?.[1] ?? MINUTES_MIN);
  if (count >= MINUTES_MIN) return undefined;
  return `could mean minutes or months; write ${count}min or ${count * 30}d`;
}
