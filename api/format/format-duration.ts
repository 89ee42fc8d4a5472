const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
  ['ms', 1],
] as const;

/**
 * A duration for people. From a minute on, it has its two largest units, rounded down: `2d 22h`,
 * `1min 30s`. A shorter one is rounded: `45s`, `1.5s`, `250ms`, `0.25ms`.
 */
export function formatDuration(ms: number): string {
  const [first, second] = UNITS.filter(([, unitMs]) => ms >= unitMs);
  const [unit, unitMs] = first ?? ['ms', 1];
  const amount = ms / unitMs;
  if (second === undefined || unit === 's')
    return `${amount < 10 ? Number(amount.toPrecision(2)) : Math.round(amount)}${unit}`;
  const rest = Math.floor((ms % unitMs) / second[1]);
  return `${Math.floor(amount)}${unit}${rest === 0 ? '' : ` ${rest}${second[0]}`}`;
}
