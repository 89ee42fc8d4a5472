/** Entries as CSV: reads what spreadsheets and people write, and writes what an import reads. */

import { pipeline } from 'node:stream';
import { parse } from 'csv-parse';
import { stringify } from 'csv-stringify/sync';
import { wireValue } from '../value.js';
import { atLine, entryOf, fieldOf, FIELDS, LineError, type Entry, type EntryWithLine } from './entry.js';
import { prepend } from './input.js';
import { ENTRY_CHARACTERS_MAX } from './json.js';

/**
 * `escaped` lists the cells of the row that have an apostrophe added, because a spreadsheet would
 * evaluate or convert them.
 */
const COLUMNS = [...FIELDS, 'escaped'] as const;
const ESCAPABLE = ['key', 'value', 'valueBase64'] as const;

type Column = (typeof COLUMNS)[number];

const DELIMITERS = [',', ';', '\t', '|'] as const;

/** How far to read in search of the header line. */
const HEAD_CHARACTERS_MAX = 1 << 16;

const EXPECTED =
  'the first line must name the columns key and value (or valueBase64), optionally ttlMs, and no others';

interface CsvRecord {
  readonly record: readonly string[];
  readonly info: { readonly lines: number };
}

/** Throws a `LineError` at the first invalid row. */
export async function* readCsv(chunks: AsyncIterable<string>): AsyncGenerator<EntryWithLine, void> {
  const { delimiter, isSpaced, text } = await readHead(chunks);
  const parser = parse({
    delimiter,
    info: true,
    // Accepts all line endings, since a file that several programs have written may mix them.
    record_delimiter: ['\r\n', '\n', '\r'],
    ltrim: isSpaced,
    relax_column_count: true,
    skip_empty_lines: true,
    max_record_size: ENTRY_CHARACTERS_MAX,
  });
  // Errors surface when the parser is read.
  pipeline(text, parser, () => undefined);
  let columns: readonly (Column | undefined)[] | undefined;
  /** The parser counts a CRLF in quotes as two lines. */
  let extraLines = 0;
  try {
    for await (const { record, info } of parser as AsyncIterable<CsvRecord>) {
      const line = info.lines - extraLines - countOf(record, /[\r\n]/g);
      extraLines += countOf(record, /\r\n/g);
      if (isBlank(record)) continue;
      if (columns === undefined) columns = atLine(line, () => columnsOf(record));
      else yield { entry: atLine(line, () => entryOf(fieldsOf(record, columns ?? [], delimiter))), line };
    }
  } catch (error) {
    const isCsv = error instanceof Error && 'code' in error && 'lines' in error;
    throw isCsv ? new LineError(Number(error.lines) - extraLines, error.message, error) : error;
  } finally {
    parser.destroy();
  }
}

/** Detects the delimiter: the one that yields a column "key" in the first line. */
async function readHead(chunks: AsyncIterable<string>) {
  const iterator = chunks[Symbol.asyncIterator]();
  let head = '';
  while (!/\S.*[\r\n]/.test(head) && head.length < HEAD_CHARACTERS_MAX) {
    const next = await iterator.next();
    if (next.done === true) break;
    head += next.value;
  }
  // Excel writes and reads this line before the column names.
  const [separator = '', declared] = /^sep=([^\r\n])/i.exec(head) ?? [];
  const start = head.slice(separator.length);
  const [first = ''] = /\S.*/.exec(start) ?? [];
  const hasKey = (delimiter: string) =>
    first.split(delimiter).some((name) => fieldOf(name.replaceAll('"', ''), COLUMNS) === 'key');
  const delimiter = declared ?? DELIMITERS.find(hasKey);
  if (delimiter === undefined) {
    const line = start.slice(0, start.indexOf(first)).split('\n').length;
    throw new LineError(
      line,
      `${JSON.stringify(first.slice(0, 40))} is not JSON, and has no column "key"; ${EXPECTED}`,
    );
  }
  // `key, value` has a space after the delimiter, which is then not part of values either.
  const isSpaced = first.includes(`${delimiter} `);
  return { delimiter, isSpaced, text: prepend(start, iterator) };
}

function countOf(record: readonly string[], pattern: RegExp): number {
  return record.reduce((sum, cell) => sum + (cell.match(pattern)?.length ?? 0), 0);
}

/** Spreadsheets save empty rows as bare delimiters. */
function isBlank(record: readonly string[]): boolean {
  return record.every((cell) => cell === '') || (record.length === 1 && record[0]?.trim() === '');
}

/** Undefined for a column without a name, which must be empty. */
function columnsOf(names: readonly string[]): (Column | undefined)[] {
  const columns = names.map((name) => {
    if (name.trim() === '') return undefined;
    const column = fieldOf(name, COLUMNS);
    if (column === undefined) throw new Error(`unknown column ${JSON.stringify(name)}; ${EXPECTED}`);
    return column;
  });
  const duplicate = COLUMNS.find((column) => columns.indexOf(column) !== columns.lastIndexOf(column));
  if (duplicate !== undefined) throw new Error(`there are two columns "${duplicate}"; ${EXPECTED}`);
  if (columns.includes('key') && (columns.includes('value') || columns.includes('valueBase64')))
    return columns;
  throw new Error(`a column is missing; ${EXPECTED}`);
}

/** An empty field counts as missing. Only `value` may be empty, unless there is a `valueBase64`. */
function fieldsOf(
  record: readonly string[],
  columns: readonly (Column | undefined)[],
  delimiter: string,
): Record<string, unknown> {
  const cells: Partial<Record<Column, string | undefined>> = {};
  for (const [index, cell] of record.entries()) {
    const column = columns[index];
    if (column !== undefined) cells[column] = cell;
    else if (cell !== '')
      throw new Error(
        `there is no column for ${JSON.stringify(cell.slice(0, 40))}: quote values that contain "${delimiter}"`,
      );
  }
  const escaped = cells.escaped?.split(' ') ?? [];
  for (const name of ESCAPABLE) if (escaped.includes(name)) cells[name] = cells[name]?.replace(/^'/, '');
  const { key, value, valueBase64, ttlMs } = cells;
  const hasBytes = valueBase64 !== undefined && (valueBase64 !== '' || value === undefined);
  return { key, ...(hasBytes ? { valueBase64 } : { value }), ttlMs: ttlMs === '' ? undefined : ttlMs };
}

/**
 * Text that a spreadsheet treats as a formula, unless it is a number. East Asian versions also
 * accept the full-width characters.
 */
const FORMULA = /^[=+\-@\t\r\n\uff1d\uff0b\uff0d\uff20]/;
const NUMBER = /^[+-]?\d+(?:[.,]\d+)?$/;

function isFormula(text: string): boolean {
  return FORMULA.test(text) && !NUMBER.test(text);
}

const MONTH =
  'jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sept?(?:ember)?|' +
  'oct(?:ober)?|nov(?:ember)?|dec(?:ember)?';
/** Text that a spreadsheet reads as a number, a time, a date, or a boolean. */
const CONVERSIONS = [
  /^[\s(.+\p{Sc}-]*\d[\d\s.,:/()%e+\p{Sc}-]*(?:[ap]m?)?$/iu,
  new RegExp(`^(?=.*\\d)[\\d\\s.,/-]*(?:${MONTH})[\\d\\s.,:/-]*$`, 'i'),
  /^\s*(?:true|false)\s*$/i,
];
/** A number that a spreadsheet saves unchanged: no needless zeros, and short enough to show. */
const PLAIN_NUMBER = /^(?!-0$|(?:\D*\d){11})-?(?:0|[1-9]\d*)(?:\.\d*[1-9])?$/;

function needsEscape(text: string): boolean {
  return isFormula(text) || (!PLAIN_NUMBER.test(text) && CONVERSIONS.some((pattern) => pattern.test(text)));
}

export function csvHead(delimiter: string): string {
  return csvLine([...COLUMNS], delimiter);
}

/** One entry, for `kv import`. */
export function csvEntry({ key, value, ttlMs }: Entry, delimiter: string): string {
  const wire = wireValue(value);
  const text = { key, value: wire.value ?? '', valueBase64: wire.valueBase64 ?? '' };
  const escaped = ESCAPABLE.filter((name) => needsEscape(text[name]));
  for (const name of escaped) text[name] = `'${text[name]}`;
  const ttl = ttlMs === undefined ? '' : String(ttlMs);
  return csvLine([text.key, text.value, text.valueBase64, ttl, escaped.join(' ')], delimiter);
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
