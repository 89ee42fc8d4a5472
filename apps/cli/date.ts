/** Reads the dates of options and of files. */

import { dateError } from '../../api/write-options.js';

/** The zone is required, since the same file may be read anywhere. */
const RFC_3339 = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/;
/** In 2001. A smaller number is rather a duration, a day such as 20300301, or 0 for never. */
const NUMBER_MIN = 1e12;

/** In milliseconds since 1970. `refuse` gets what is wrong, to append to the name of the field. */
export function readDate(given: unknown, refuse: (fault: string) => never): number {
  const date = typeof given === 'string' ? parseText(given.trim()) : given;
  if (typeof date !== 'number' || Number.isNaN(date))
    return refuse('must be a time with its zone, such as 2030-03-01T14:00:00Z, or milliseconds since 1970');
  const fault = dateError(date);
  if (fault !== undefined) return refuse(fault);
  if (Number(given) < NUMBER_MIN)
    return refuse('is too small for milliseconds since 1970; write a time such as 2030-03-01T14:00:00Z');
  return date;
}

/** As `readDate` reads it. RFC 3339 has no years of five digits. */
export function formatDate(date: number): string {
  const text = new Date(date).toISOString();
  return RFC_3339.test(text) ? text : String(date);
}

function parseText(text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  // PostgreSQL writes a zone as +01, and `strftime` as +0100.
  const time = text
    .replace(/ UTC$/, 'Z')
    .replace(/ ?([+-]\d\d):?(\d\d)?$/, (_, hours: string, minutes?: string) => `${hours}:${minutes ?? '00'}`);
  const day = RFC_3339.exec(time)?.[1] ?? '';
  // `Date` takes February 30 for a day in March.
  return new Date(day).getUTCDate() === Number(day.slice(-2)) ? Date.parse(time.replace(' ', 'T')) : NaN;
}
