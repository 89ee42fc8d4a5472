/** Formats numbers and times. */

import { formatDuration } from '../../../api/format/format-duration.js';

const integerFormat = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });

export const count = (value: number): string => integerFormat.format(value);

const timeFormat = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
});

/** In the browser's time zone, with milliseconds. */
export const clock = (time: string): string => timeFormat.format(new Date(time));

/** In the browser's time zone. */
export const dateTime = (time: string): string =>
  new Date(time).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });

export function age(time: string): string {
  const ms = Date.now() - Date.parse(time);
  return ms < 1_000 ? 'just now' : `${formatDuration(ms)} ago`;
}
