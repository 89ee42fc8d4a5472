/** Formats the result of a steady load: its lines, and its drift. */

import { spreadOf } from './compare.js';
import { integer, mebibytes, percent, tableHead, tableRow } from './format.js';

/** The figures of one interval, a minute by default. */
export interface Interval {
  /** From 1. */
  readonly line: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Failed requests. */
  readonly errors: number;
  /** Of each node, in the order of their ids. */
  readonly residentBytes: readonly number[];
  readonly diskBytes: readonly number[];
  /** The share of the CPU used by other processes, 0 to 1. */
  readonly others: number | undefined;
}

export const HEAD: readonly string[] = tableHead([
  ...['line', 'per second', 'p50 ms', 'p99 ms', 'errors'],
  ...['resident MiB', 'disk MiB', 'others on the CPU'],
]);

export function intervalRow(interval: Interval): string {
  const { line, perSecond, p50Ms, p99Ms, errors, residentBytes, diskBytes, others } = interval;
  const cells = [
    ...[`${line}`, integer(perSecond), p50Ms.toFixed(2), p99Ms.toFixed(2), integer(errors)],
    ...[residentBytes, diskBytes].map((bytes) => bytes.map(mebibytes).join(', ')),
    percent(others),
  ];
  return tableRow(cells);
}

/** Medians of the first and of the last third. */
export function driftTable(intervals: readonly Interval[]): string[] {
  const third = Math.floor(intervals.length / 3);
  if (third === 0) return [`${intervals.length} lines are too few to tell a drift from chance; it takes 3.`];
  const [first, last] = [intervals.slice(0, third), intervals.slice(-third)];
  const row = (
    name: string,
    of: (interval: Interval) => number | undefined,
    format: (value: number) => string,
  ): string => {
    const [early, late] = [first, last].map(
      (part) => spreadOf(part.flatMap((interval) => of(interval) ?? []))?.median,
    );
    if (early === undefined || late === undefined) return `| ${name} | ? | ? | ? |`;
    return `| ${name} | ${format(early)} | ${format(late)} | ${(late / early).toFixed(2)} |`;
  };
  const twoDigits = (value: number): string => value.toFixed(2);
  const nodes = intervals[0]?.residentBytes ?? [];
  return [
    `| drift | first ${third} | last ${third} | ratio |`,
    '| --- | --- | --- | --- |',
    row('per second', ({ perSecond }) => perSecond, integer),
    row('p50 ms', ({ p50Ms }) => p50Ms, twoDigits),
    row('p99 ms', ({ p99Ms }) => p99Ms, twoDigits),
    ...nodes.map((_, at) =>
      row(`resident MiB of node${at + 1}`, ({ residentBytes }) => residentBytes[at], mebibytes),
    ),
    ...nodes.map((_, at) => row(`disk MiB of node${at + 1}`, ({ diskBytes }) => diskBytes[at], mebibytes)),
  ];
}
