/** Checks of JSON texts that `JSON.parse` can't do; not recursive, so deep nesting is harmless. */

const QUOTE = 0x22;
const COMMA = 0x2c;
const MINUS = 0x2d;
const ZERO = 0x30;
const NINE = 0x39;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

const opens = (char: number): boolean => char === OPEN_OBJECT || char === OPEN_ARRAY;
const closes = (char: number): boolean => char === CLOSE_OBJECT || char === CLOSE_ARRAY;

/**
 * Calls `visit` for each character outside of strings, and once for each string, with its opening
 * quote and the index of the closing one. Returns true as soon as `visit` does.
 */
function scan(text: string, visit: (char: number, at: number, end: number) => boolean): boolean {
  for (let at = 0; at < text.length; at += 1) {
    const char = text.charCodeAt(at);
    const end = char === QUOTE ? endOfString(text, at) : at;
    if (visit(char, at, end)) return true;
    at = end;
  }
  return false;
}

/**
 * The number of names in all objects. Undefined if brackets nest deeper than `levels`. It stops at
 * the first one too deep: `JSON.parse` needs most of a second for a few million levels.
 */
export function countNames(text: string, levels: number): number | undefined {
  let depth = 0;
  let names = 0;
  for (let at = 0; at < text.length && depth <= levels; at += 1) {
    const char = text.charCodeAt(at);
    if (char === QUOTE) at = endOfString(text, at);
    else if (char === COLON) names += 1;
    else if (opens(char)) depth += 1;
    else if (closes(char)) depth -= 1;
  }
  return depth > levels ? undefined : names;
}

export function nestsDeeper(text: string, levels: number): boolean {
  return countNames(text, levels) === undefined;
}

/**
 * Whether there are more than `max` commas and opening brackets, and so about as many values. Stops
 * at the first one too many: `JSON.parse` needs seconds for a few million values.
 */
export function hasMoreParts(text: string, max: number): boolean {
  // Each takes a character, so most bodies need not be searched.
  return text.length > max && countParts(text, max) > max;
}

/** The number of commas and opening brackets, up to one more than `max`. */
export function countParts(text: string, max: number): number {
  let parts = 0;
  scan(text, (char) => (char === COMMA || opens(char)) && ++parts > max);
  return parts;
}

const ID_VALUE = /[ \t\r\n]*:[ \t\r\n]*(-?[0-9][0-9.eE+-]*)/y;

/**
 * The numeric `id`s of a JSON-RPC request or batch as they are written, by position: `JSON.parse`
 * rounds those beyond 2^53. `text` must be valid JSON.
 */
export function numericIds(text: string): ReadonlyMap<number, string> {
  const ids = new Map<number, string>();
  const requestDepth = /^[ \t\r\n]*\[/.test(text) ? 2 : 1;
  let depth = 0;
  let position = 0;
  scan(text, (char, at, end) => {
    if (opens(char)) depth += 1;
    else if (closes(char)) depth -= 1;
    else if (char === COMMA && depth < requestDepth) position += 1;
    else if (char === QUOTE && depth === requestDepth && text.slice(at, end) === '"id') {
      ID_VALUE.lastIndex = end + 1;
      const [, id] = ID_VALUE.exec(text) ?? [];
      if (id !== undefined) ids.set(position, id);
    }
    return false;
  });
  return ids;
}

const NUMBER = /-?[0-9][0-9.eE+-]*/y;
/** A double holds every number of this many digits. */
const EXACT_DIGITS_MAX = 15;

/** Turns the numbers that `JSON.parse` might round into strings. `text` must be valid JSON. */
export function quoteLongNumbers(text: string): string {
  let quoted = '';
  let copied = 0;
  let numberEnd = 0;
  scan(text, (char, at) => {
    if (at < numberEnd || (char !== MINUS && (char < ZERO || char > NINE))) return false;
    NUMBER.lastIndex = at;
    const [number = ''] = NUMBER.exec(text) ?? [];
    numberEnd = at + number.length;
    if (number.length <= EXACT_DIGITS_MAX) return false;
    quoted += `${text.slice(copied, at)}"${number}"`;
    copied = numberEnd;
    return false;
  });
  return quoted + text.slice(copied);
}

/** The first name that occurs twice in one object, in any escaping. `text` must be valid JSON. */
export function duplicateName(text: string): string | undefined {
  /** The names in each open object; undefined for arrays. */
  const open: (Set<string> | undefined)[] = [];
  let names: Set<string> | undefined;
  /** In valid JSON, a string is a name if it follows `{`, or a `,` directly in an object. */
  let nameNext = false;
  let twice: string | undefined;
  scan(text, (char, at, end) => {
    if (char === QUOTE && nameNext && names !== undefined) {
      const name = parseString(text.slice(at, end + 1));
      if (names.has(name)) twice = name;
      names.add(name);
      nameNext = false;
    } else if (char === COMMA) nameNext = names !== undefined;
    else if (opens(char)) {
      open.push(names);
      names = char === OPEN_OBJECT ? new Set() : undefined;
      nameNext = names !== undefined;
    } else if (closes(char)) {
      names = open.pop();
      nameNext = false;
    }
    return twice !== undefined;
  });
  return twice;
}

/** The index of the quote that closes the string at `start`; without one, the text's length. */
function endOfString(text: string, start: number): number {
  let quote = start;
  for (;;) {
    quote = text.indexOf('"', quote + 1);
    if (quote < 0) return text.length;
    let backslashes = 0;
    while (text.charCodeAt(quote - 1 - backslashes) === BACKSLASH) backslashes += 1;
    if (backslashes % 2 === 0) return quote;
  }
}

function parseString(literal: string): string {
  if (!literal.includes('\\')) return literal.slice(1, -1);
  const name: unknown = JSON.parse(literal);
  return String(name);
}
