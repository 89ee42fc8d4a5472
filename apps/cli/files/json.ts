/** Entries in JSON: one per line, spread over several lines, or in an array. */

import type { DateOrder } from '../time.js';
import {
  atLine,
  ETCD_RESPONSE,
  LineError,
  parseEntry,
  RECORD_TOO_LONG,
  rejectLine,
  SETTINGS_HINT,
  type EntryWithLine,
  type FitsRecord,
  type OnIgnored,
} from './entry.js';

/** A structural character, or the text up to the next one, including escape sequences. */
const TOKENS = /["{}[\]\n]|(?:[^\\"{}[\]\n]+|\\[^])+|\\/g;

/** `etcdctl get -w json` prints all keys as one object, which may be too long to parse. */
const ETCD_RESPONSE_START = /^\{\s*"header":\s*\{[^{}]*\},\s*"kvs":/;

/** Throws a `LineError` for the first invalid entry. Skips blank lines. */
export async function* readJson(
  chunks: AsyncIterable<string>,
  fitsRecord: FitsRecord,
  onIgnored?: OnIgnored,
  order?: DateOrder,
): AsyncGenerator<EntryWithLine, void> {
  const splitter = new Splitter();
  let rest = '';
  for await (const chunk of chunks) {
    const tokens = (rest + chunk).match(TOKENS) ?? [];
    // The character that it escapes is in the next chunk.
    rest = tokens.at(-1) === '\\' ? (tokens.pop() ?? '') : '';
    for (const token of tokens) if (splitter.add(token)) yield splitter.take(onIgnored, order);
    if (!(await fitsRecord(splitter.joinText().length))) splitter.refuse(RECORD_TOO_LONG);
  }
  if (splitter.joinText() !== '') yield splitter.take(onIgnored, order);
  if (splitter.isInArray)
    throw new LineError(splitter.line, 'the array has no closing "]": is the file truncated?');
}

/** Finds the end of each entry. */
class Splitter {
  line = 1;
  isInArray = false;
  /** The current entry is this text and these tokens. Both are empty between entries. */
  #text = '';
  readonly #tokens: string[] = [];
  #startLine = 1;
  #depth = 0;
  #isNested = false;
  #isInString = false;

  /** Whether the token ends an entry. A line feed in a string does: its quote is missing. */
  add(token: string): boolean {
    if (this.#text === '' && this.#tokens.length === 0 && this.#skipSeparator(token)) return false;
    if (token === '\n') {
      this.line += 1;
      if (this.#isInString || this.#depth === 0) return true;
      // Entries contain no objects. Searching for the end might read the whole file.
      if (this.#isNested)
        this.refuse(
          'has a nested object or array, or is missing its "}": an import needs "key" and ' +
            `"value" as strings; ${SETTINGS_HINT}`,
        );
    }
    this.#tokens.push(token);
    if (token === '"') this.#isInString = !this.#isInString;
    if (this.#isInString || !/^[{}[\]]$/.test(token)) return false;
    const isOpening = token === '{' || token === '[';
    this.#isNested ||= isOpening && this.#depth > 0;
    this.#depth += isOpening ? 1 : -1;
    return this.#depth <= 0;
  }

  /** Skips what lies between entries: white space, commas and the brackets of the array. */
  #skipSeparator(token: string): boolean {
    this.#startLine = this.line;
    if (token === '\n') this.line += 1;
    const isBracket = token === (this.isInArray ? ']' : '[');
    if (isBracket) this.isInArray = !this.isInArray;
    return isBracket || /^[\s,]*$/.test(token);
  }

  /** Appending each token to the text would take about 50 bytes of memory per token. */
  joinText(): string {
    this.#text += this.#tokens.splice(0).join('');
    return this.#text;
  }

  refuse(reason: string): never {
    const text = this.joinText();
    throw rejectLine(
      this.#startLine,
      text,
      ETCD_RESPONSE_START.test(text) ? ETCD_RESPONSE : `this entry ${reason}`,
    );
  }

  take(onIgnored: OnIgnored | undefined, order: DateOrder | undefined): EntryWithLine {
    const text = this.joinText();
    this.#text = '';
    this.#depth = 0;
    this.#isNested = this.#isInString = false;
    const line = this.#startLine;
    return {
      entry: atLine(line, text, () => parseEntry(text, (what) => onIgnored?.(line, what), order)),
      line,
    };
  }
}
