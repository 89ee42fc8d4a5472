/** Writes tables that an import reads, and that a spreadsheet leaves unchanged. */

import { stringify } from 'csv-stringify/sync';
import { formatDate } from '../../date.js';
import { wireValue } from '../../value.js';
import type { Entry } from '../entry.js';
import { COLUMNS, ESCAPABLE } from './header.js';

/**
 * Text that a spreadsheet treats as a formula, unless it is a number. East Asian versions also
 * accept the full-width characters.
 */
const FORMULA = /^[=+\-@\t\r\n\uff1d\uff0b\uff0d\uff20]/;
const NUMBER = /^[+-]?\d+(?:[.,]\d+)?$/;

function isFormula(text: string): boolean {
  return FORMULA.test(text) && !NUMBER.test(text);
}

/** The words of dates, in English and German. */
const MONTH =
  'jan(?:uary?)?|jän(?:ner)?|feb(?:ruary?)?|mar(?:ch)?|märz?|mrz|apr(?:il)?|ma[iy]|jun[ei]?|jul[iy]?|' +
  'aug(?:ust)?|sept?(?:ember)?|o[ck]t(?:ober)?|nov(?:ember)?|de[cz](?:ember)?';
const WEEKDAY =
  '(?:mon|tues|wednes|thurs|fri|satur|sun)day|mon|tue|wed|thu|fri|sat|sun|' +
  '(?:mon|diens|donners|frei|sams|sonn)tag|mittwoch|mo|di|mi|do|fr|sa|so';
/** What may surround a date or a time, as in `Tue, 3/4/2031 10:30 PM`. */
const BEFORE = String.raw`(?:\s*(?:${WEEKDAY})(?:\.?[.,\s]|(?=\d+[./-]\d)))?`;
const AFTER = String.raw`(?:(?:[ap]m?|vorm|nachm|(?<=\s)(?:${WEEKDAY}))[.\s]*)?`;

/** Text that a spreadsheet reads as a number, a time, a date, or a boolean. */
const CONVERSIONS = [
  new RegExp(String.raw`^${BEFORE}[\s(.+\p{Sc}-]*\d[\d\s.,:/()%e+\p{Sc}-]*${AFTER}$`, 'iu'),
  new RegExp(String.raw`^(?=.*\d)${BEFORE}[\d\s.,/-]*(?:${MONTH})[\d\s.,:/-]*${AFTER}$`, 'iu'),
  // With a time zone, an ISO 8601 date stays text.
  /^\s*-?\d+-\d+-\d+t[\d\s.,:]+$/i,
  /^\s*(?:true|false|wahr|falsch)\s*$/i,
];
/**
 * A number that a spreadsheet saves unchanged: no needless zeros, and short enough to show. In
 * German, a point before exactly three digits marks thousands, so 0.125 would become 125.
 */
const PLAIN_NUMBER = /^(?!-0$|(?:\D*\d){11}|.*\.\d{3}$)-?(?:0|[1-9]\d*)(?:\.\d*[1-9])?$/;

function needsEscape(text: string): boolean {
  return isFormula(text) || (!PLAIN_NUMBER.test(text) && CONVERSIONS.some((pattern) => pattern.test(text)));
}

export function csvHead(delimiter: string): string {
  return csvLine([...COLUMNS], delimiter);
}

/** One entry, for `kv import`. */
export function csvEntry({ key, value, ttlMs, pauseTtl, expiresAt }: Entry, delimiter: string): string {
  const wire = wireValue(value);
  const text = { key, value: wire.value ?? '', valueBase64: wire.valueBase64 ?? '' };
  const escaped = ESCAPABLE.filter((name) => needsEscape(text[name]));
  for (const name of escaped) text[name] = `'${text[name]}`;
  const ttl = ttlMs === undefined ? '' : String(ttlMs);
  const date = expiresAt === undefined ? '' : formatDate(expiresAt);
  const pause = pauseTtl ? 'true' : '';
  return csvLine([text.key, text.value, text.valueBase64, ttl, escaped.join(' '), date, pause], delimiter);
}

/**
 * Cells for a spreadsheet: an apostrophe keeps it from evaluating text that looks like a formula.
 */
export function tableLine(cells: readonly string[], delimiter: string): string {
  return csvLine(
    cells.map((cell) => (isFormula(cell) ? `'${cell}` : cell)),
    delimiter,
  );
}

/** Quotes everything except empty cells, to preserve carriage returns and leading spaces. */
function csvLine(cells: string[], delimiter: string): string {
  return stringify([cells], { delimiter, quoted_string: true, quoted_empty: false });
}
