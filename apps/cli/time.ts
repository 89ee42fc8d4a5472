/**
 * Reads times as people and programs write them. A misread time loses data, so whatever has two
 * meanings is refused: `03/04/2026`, the zone `CST`, the hour that autumn has twice.
 */

import { readDurationMs } from '../../api/units.js';

export interface ParsedTime {
  readonly timeMs: number;
  /** The zone of this machine, if the text names none. */
  readonly assumedZone?: string;
}

/** The order of the day and the month in a date whose year comes last. */
export type DateOrder = 'dmy' | 'mdy';

export interface DateStyle {
  /** If absent, a date is read only if it leaves no doubt. */
  readonly order?: DateOrder | undefined;
  /** The option that gives the order, for an error. */
  readonly orderOption?: string;
}

interface Reading extends DateStyle {
  /** For a time without its day. If absent, the day is required, and the time of day is not. */
  readonly nowMs?: number;
  /** How to write it, for an error. */
  readonly spellings: string;
  readonly refuse: (why: string) => never;
}

type Day = readonly [year: number, month: number, day: number];

const SPELLINGS =
  'write it as "2026-03-01 14:05:30", 2026-03-01T13:05:30Z, 14:05, "yesterday 14:05", "10m ago", or as Unix time';
const MONTHS = 'january february march april may june july august september october november december'.split(
  ' ',
);
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** In seconds, or in milliseconds, microseconds or nanoseconds. */
const UNIX_TIME = /^@?(?:(\d{10}(?:\.\d+)?)|(\d{13})(?:\d{3}){0,2})$/;
/** The timestamp in the name of an archive object. The whole name is accepted too. */
const COMPACT_TIME = /^(?:\S*\d-)?(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d(?:\.\d+)?z?)(?:\.snap|-\d+\.seg)?$/;
/** What JavaScript and Go print after an offset: the name of the zone, and a monotonic clock. */
const AFTER_OFFSET =
  /(?<=:\d\d\S* ?(?:gmt|utc)?[+-]\d\d:?\d\d)(?: \(.*\)|\[.*\]| (?:[a-z]{2,5}|[+-]\d{2,4})(?: m=[+-][\d.]+)?)$/;
const YEAR_LAST = /(?<![\d/.-])(\d\d?)([/.-])(\d\d?)\2(\d{4})(?!\d)/;
/** As a spreadsheet shortens it. Only a given order says that its year comes last. */
const SHORT_YEAR_LAST = /^(\d\d?([/.-])\d\d?\2)(\d\d)(?= |$)/;
const CLOCK =
  /(?:^|[ t])(\d{1,2}):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: ?([ap]m))? ?(z|utc|gmt)?(?: ?([+-])(\d\d?):?(\d\d)?)?(?= |$)/;
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]* /;

/** The past time of `--at`. Throws an error that says how to write it. */
export function parseTime(text: string, nowMs: number): ParsedTime {
  const refuse = (why: string): never => {
    throw new Error(`--at ${text}: ${why}`);
  };
  const timeMs = readAgo(text, nowMs, refuse);
  const parsed = timeMs === undefined ? readTime(text, { nowMs, spellings: SPELLINGS, refuse }) : { timeMs };
  if (parsed.timeMs <= nowMs) return parsed;
  const zone = parsed.assumedZone === undefined ? '' : ` in time zone ${parsed.assumedZone}`;
  return refuse(`that time is in the future${zone}; it is now ${formatTime(nowMs)}`);
}

export function readTime(text: string, reading: Reading): ParsedTime {
  const words = normalize(text, reading);
  const timeMs = readUnixTime(words);
  if (timeMs !== undefined) return { timeMs };
  const isDay = reading.nowMs === undefined && !words.includes(':');
  return readCalendarTime(isDay ? `${words} 0:00` : words, reading);
}

/** In UTC, as `kv history` prints times, and as `--at` reads them. */
export function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

/** In lower case, with the year of a numeric date first, and with one zone at most. */
function normalize(text: string, { order, orderOption, refuse }: Reading): string {
  const reorder = (_: string, first: string, separator: string, second: string, year: string): string => {
    if (order !== undefined)
      return order === 'dmy' ? `${year}-${second}-${first}` : `${year}-${first}-${second}`;
    // A date with dots has the day first in every locale, unlike one with slashes or dashes.
    if (separator === '.' || Number(first) > 12) return `${year}-${second}-${first}`;
    if (Number(second) > 12 || Number(first) === Number(second)) return `${year}-${first}-${second}`;
    const option =
      orderOption === undefined ? '' : `, or pass ${orderOption} dmy (day first) or mdy (month first)`;
    return refuse(`the month could be ${first} or ${second}; write it as ${year}-MM-DD${option}`);
  };
  return text
    .trim()
    .toLowerCase()
    .replace(/,?\s+/g, ' ')
    .replace(/(^| )at (?=\d)/, '$1')
    .replace(/(?<=^| )(\d\d?) ?([ap]m)\b/, '$1:00$2')
    .replace(COMPACT_TIME, '$1-$2-$3t$4:$5:$6')
    .replace(AFTER_OFFSET, '')
    .replace(SHORT_YEAR_LAST, (all, start: string, _, year: string) =>
      order === undefined ? all : `${start}${expandYear(year)}`,
    )
    .replace(YEAR_LAST, reorder);
}

function readUnixTime(words: string): number | undefined {
  const [, seconds, milliseconds] = UNIX_TIME.exec(words) ?? [];
  if (seconds !== undefined) return Math.round(Number(seconds) * 1000);
  return milliseconds === undefined ? undefined : Number(milliseconds);
}

/** Such as `1h30m ago`, `2 weeks ago` or `an hour ago`. */
function readAgo(text: string, nowMs: number, refuse: (why: string) => never): number | undefined {
  const [, duration] = /^(.*\S)\s+ago$/i.exec(text.trim()) ?? [];
  if (duration === undefined) return undefined;
  const ago = readDurationMs(duration.replace(/^an? /i, '1 '), 'ms', { min: 0, max: nowMs });
  return ago.ok ? nowMs - ago.value : refuse(`${duration} ${ago.problem}`);
}

function readCalendarTime(words: string, { nowMs, spellings, refuse }: Reading): ParsedTime {
  const clock = CLOCK.exec(words);
  if (clock === null) return refuse(`the time of day is missing; ${spellings}`);
  const [all, hours, minutes, seconds = '0', fraction = '', half, utc, sign, zoneHours, zoneMinutes] = clock;
  const hour = half === undefined ? Number(hours) : (Number(hours) % 12) + (half === 'pm' ? 12 : 0);
  if (Number(hours) > (half === undefined ? 23 : 12) || Number(minutes) > 59 || Number(seconds) > 59)
    return refuse('invalid time of day');
  if (Number(zoneHours) > 14 || Number(zoneMinutes) > 59) return refuse('invalid time zone offset');
  const isLocal = utc === undefined && sign === undefined;
  const givenOffsetMs =
    (sign === '-' ? -1 : 1) * (Number(zoneHours ?? 0) * HOUR_MS + Number(zoneMinutes ?? 0) * 60_000);
  const day = readDay(
    words.replace(all, ' ').replace(/ +/g, ' ').trim(),
    nowMs === undefined ? undefined : nowMs + (isLocal ? localOffsetMs(nowMs) : givenOffsetMs),
  );
  if (day === undefined) return refuse(`${spellings}; a zone is UTC or an offset such as +02:00`);
  const milliseconds = Number(fraction.padEnd(3, '0').slice(0, 3));
  const shown = new Date(Date.UTC(day[0], day[1] - 1, day[2], hour, Number(minutes), Number(seconds)));
  if (dayOf(shown.getTime()).join() !== day.join()) return refuse('invalid date');
  const shownMs = shown.getTime() + milliseconds;
  if (!isLocal) return { timeMs: shownMs - givenOffsetMs };

  const assumedZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  const offsets = new Set([localOffsetMs(shownMs - DAY_MS), localOffsetMs(shownMs + DAY_MS)]);
  const [offsetMs, other] = [...offsets].filter((each) => localOffsetMs(shownMs - each) === each);
  if (offsetMs !== undefined && other === undefined) return { timeMs: shownMs - offsetMs, assumedZone };
  const how = offsetMs === undefined ? 'skipped that time' : 'showed that time twice';
  return refuse(`clocks in ${assumedZone} ${how}; add UTC or an offset such as +02:00`);
}

/** @param shownNowMs what the clocks of the zone show now, as if that were UTC */
function readDay(words: string, shownNowMs: number | undefined): Day | undefined {
  if (shownNowMs !== undefined && (words === '' || words === 'today')) return dayOf(shownNowMs);
  if (shownNowMs !== undefined && words === 'yesterday') return dayOf(shownNowMs - DAY_MS);
  const date = words.replace(WEEKDAY, '');
  const { year, month, day } =
    (
      /^(?<year>\d{4})[-/](?<month>\d\d?)[-/](?<day>\d\d?)$/.exec(date) ??
      /^(?<day>\d\d?) (?<month>[a-z]{3,}) (?<year>\d{4})$/.exec(date) ??
      /^(?<day>\d\d?)-(?<month>[a-z]{3})-(?<year>\d\d|\d{4})$/.exec(date) ??
      /^(?<month>[a-z]{3,}) (?<day>\d\d?) (?<year>\d{4})$/.exec(date)
    )?.groups ?? {};
  if (month === undefined) return undefined;
  const number = /^\d/.test(month) ? Number(month) : MONTHS.findIndex((name) => name.startsWith(month)) + 1;
  return [expandYear(year ?? ''), number, Number(day)];
}

/** Two digits are a year from 1970 to 2069, as in a cookie (RFC 6265 §5.1.1). */
function expandYear(year: string): number {
  return year.length === 2 ? 1970 + ((Number(year) + 30) % 100) : Number(year);
}

function dayOf(timeMs: number): Day {
  const date = new Date(timeMs);
  return [date.getUTCFullYear(), date.getUTCMonth() + 1, date.getUTCDate()];
}

/** How far the clocks of this machine's zone are ahead of UTC at that time. */
function localOffsetMs(timeMs: number): number {
  return -new Date(timeMs).getTimezoneOffset() * 60_000;
}
