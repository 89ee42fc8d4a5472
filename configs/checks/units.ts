/**
 * Durations and sizes: a number in the default unit, or a string with a unit. Parsed exactly,
 * without floating point.
 */

import { bad, good, show, type ParseResult } from '../problem.js';

export type DurationUnit = 'ms' | 's';

/** The range of a setting, inclusive, in milliseconds or bytes. */
export interface Range {
  readonly min: number;
  readonly max: number;
}

const MS_PER_UNIT = new Map([
  ['ms', 1],
  ['s', 1000],
  ['m', 60_000],
  ['min', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
]);

/** In lower case: `MB`, `Mb` and `mb` are the same, since no setting is in bits. */
const BYTES_PER_UNIT = new Map([
  ['b', 1],
  ['kb', 1000],
  ['kib', 1024],
  ['mb', 1000 ** 2],
  ['mib', 1024 ** 2],
  ['gb', 1000 ** 3],
  ['gib', 1024 ** 3],
]);

const MILLISECONDS = {
  noun: 'duration',
  /** Values must be whole numbers of this unit. */
  smallest: 'milliseconds',
  /** The unit of a plain number, and its name. */
  unit: 'ms',
  unitName: 'milliseconds',
  example: '150ms',
  factorOf: (unit: string) => MS_PER_UNIT.get(unit),
  format: formatDurationMs,
};
const SECONDS: typeof MILLISECONDS = { ...MILLISECONDS, unit: 's', unitName: 'seconds', example: '30s' };
const BYTES: typeof MILLISECONDS = {
  noun: 'size',
  smallest: 'bytes',
  unit: 'B',
  unitName: 'bytes',
  example: '64MiB',
  factorOf: (unit) => BYTES_PER_UNIT.get(unit.toLowerCase()),
  format: formatSizeBytes,
};

/** The number of digits is limited, to limit the work of multiplying them. */
const QUANTITY = /^(-?\d{1,18})(?:\.(\d{1,18}))?[ ]?([A-Za-z]*)$/;

function read(value: unknown, quantity: typeof MILLISECONDS, { min, max }: Range): ParseResult<number> {
  const { noun, smallest, unitName, example, factorOf, format } = quantity;
  const usage = `write a number of ${unitName}, or a string with a unit such as "${example}"`;
  const text = typeof value === 'number' ? `${value}${quantity.unit}` : value;
  const match = typeof text === 'string' ? QUANTITY.exec(text.trim()) : null;
  const [, whole = '', fraction = '', unit = ''] = match ?? [];
  if (match !== null && unit === '') return bad(`${show(value)} has no unit; ${usage}`);
  const factor = factorOf(unit);
  if (factor === undefined) return bad(`${show(value)} is not a ${noun}; ${usage}`);
  const product = BigInt(whole + fraction) * BigInt(factor);
  const divisor = 10n ** BigInt(fraction.length);
  if (product % divisor !== 0n) return bad(`${show(value)} is not a whole number of ${smallest}; round it`);
  const amount = Number(product / divisor);
  if (amount < min || amount > max)
    return bad(`${show(value)} is out of range; give ${format(min)} to ${format(max)}`);
  return good(amount);
}

/**
 * Parses a duration in milliseconds.
 *
 * @param value - a number in `unit`, or a string such as `"150ms"`, `"2s"`, `"1.5 min"`, `"1h"`
 */
export function readDurationMs(value: unknown, unit: DurationUnit, range: Range): ParseResult<number> {
  return read(value, unit === 'ms' ? MILLISECONDS : SECONDS, range);
}

/**
 * Parses a size in bytes.
 *
 * @param value - a number of bytes, or a string such as `"64MiB"` (powers of 1024) or `"10 kB"`
 * (powers of 1000)
 */
export function readSizeBytes(value: unknown, range: Range): ParseResult<number> {
  return read(value, BYTES, range);
}

/** @param units - the largest first */
function formatIn(amount: number, units: Readonly<Record<string, number>>): string {
  const exact = Object.entries(units).filter(([, factor]) => amount % factor === 0);
  // Zero is a multiple of every unit; it gets the smallest.
  const [name = '', factor = 1] = (amount === 0 ? exact.at(-1) : exact[0]) ?? [];
  return `${amount / factor}${name}`;
}

/** The shortest exact form for {@link readDurationMs}, for example `150ms` or `2s`. */
export function formatDurationMs(ms: number): string {
  return formatIn(ms, { h: 3_600_000, min: 60_000, s: 1000, ms: 1 });
}

/** The shortest exact form for {@link readSizeBytes}, for example `64MiB` or `1000B`. */
export function formatSizeBytes(bytes: number): string {
  return formatIn(bytes, { GiB: 1024 ** 3, MiB: 1024 ** 2, KiB: 1024, B: 1 });
}
