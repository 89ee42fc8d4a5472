/** Reads and writes the dates at which keys expire and jobs run, in options and in files. */

import { dateError } from '../../api/write-options.js';
import { readTime, type DateStyle, type ParsedTime } from './time.js';

const EXAMPLE = '2030-03-01T14:00:00Z';
/** Such as 20300301 or 20300301140000. As milliseconds, none would be within decades of today. */
const COMPACT = /^((?:19|20|21|99)\d\d)(\d\d)(\d\d)(?:(\d\d)(\d\d)(\d\d)?)?$/;
/** Microseconds up to 2096. Other 16-digit numbers are milliseconds, such as the maximum `Date`. */
const MICROSECONDS = /^[1-3]\d{15}$/;
/** A spreadsheet or a data frame adds this to a whole number. */
const ZERO_FRACTION = /(?<=^\d+)[.,]0+$/;
/** What `toISOString` makes of a year after 9999. */
const LONG_YEAR = /^\+\d{6}-.*Z$/;

/** `refuse` gets what is wrong, to append to the name of the field. */
export function readDate(
  given: unknown,
  refuse: (fault: string) => never,
  style: DateStyle = {},
): ParsedTime {
  if (typeof given !== 'string' && typeof given !== 'number')
    return refuse(`must be a date, such as ${EXAMPLE}`);
  const parsed = parseText(String(given).trim().replace(ZERO_FRACTION, ''), refuse, style);
  const fault = dateError(parsed.timeMs);
  return fault === undefined ? parsed : refuse(fault);
}

/** As `readDate` reads it. RFC 3339 has no years of five digits. */
export function formatDate(date: number): string {
  const text = new Date(date).toISOString();
  return LONG_YEAR.test(text) && !MICROSECONDS.test(String(date)) ? String(date) : text;
}

function parseText(text: string, refuse: (fault: string) => never, style: DateStyle): ParsedTime {
  const read = (words: string): ParsedTime =>
    readTime(words, {
      ...style,
      spellings: `write it as ${EXAMPLE}`,
      refuse: (why) =>
        refuse(`is not a valid, unambiguous date (${JSON.stringify(text.slice(0, 80))}): ${why}`),
    });
  const [, year, month, day, hours = '00', minutes = '00', seconds = '00'] = COMPACT.exec(text) ?? [];
  if (year !== undefined) return read(`${[year, month, day].join('-')} ${hours}:${minutes}:${seconds}`);
  if (LONG_YEAR.test(text)) return { timeMs: Date.parse(text) };
  if (/^\d{13,16}$/.test(text) && !MICROSECONDS.test(text)) return { timeMs: Number(text) };
  // It may be a duration, the serial number of a day in a spreadsheet, or 0 for never.
  if (/^\d{1,9}(?:[.,]\d+)?$/.test(text))
    return refuse(
      `is too small for milliseconds since 1970; write a time such as ${EXAMPLE}, or format the ` +
        'spreadsheet cell as a date',
    );
  return read(text);
}
