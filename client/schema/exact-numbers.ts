/**
 * `JSON.parse` rounds a number such as 106242075399214372653. An update that writes the rounded
 * number back gets the stored digits again. Values without such a number are only searched once.
 */

import { isRecord, peekField, readField } from '../json.js';
import { matchItems } from './compare.js';

/** A part of a JSON text: as it is parsed, and in the same shape with the text of each number. */
interface Part {
  readonly parsed: unknown;
  readonly digits: unknown;
  /** Only its position in a list connects this part with the one being written. */
  readonly isUncertain?: boolean | undefined;
}

/** A double holds 15 digits, and exponents up to 308. This may also match inside a string. */
const LONG_NUMBER = /(?:^|[:,[\s])(-?\d(?:[\d.]{15,}(?:[eE][+-]?\d+)?|[\d.]*[eE][+-]?\d{3,}))/g;
/** An escape, a quote or a number. Matching whole strings would exhaust the stack for long ones. */
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g;

function mayHaveInexactNumber(text: string): boolean {
  LONG_NUMBER.lastIndex = 0;
  for (let match = LONG_NUMBER.exec(text); match !== null; match = LONG_NUMBER.exec(text))
    if (String(Number(match[1])) !== match[1]) return true;
  return false;
}

/**
 * Undefined if the text is no JSON, as from a codec that has replaced the methods of a built-in
 * one.
 */
function parsePart(text: string): Part | undefined {
  let isInString = false;
  const quoted = text.replace(TOKEN, (token) => {
    if (token === '"') isInString = !isInString;
    return isInString || token === '"' ? token : `"${token}"`;
  });
  try {
    return { parsed: JSON.parse(text), digits: JSON.parse(quoted) };
  } catch {
    return undefined;
  }
}

function descend({ parsed, digits, isUncertain }: Part, name: string | number): Part {
  return { parsed: readField(parsed, name), digits: readField(digits, name), isUncertain };
}

function listItems(list: Part | undefined): Part[] {
  return list && Array.isArray(list.parsed) ? list.parsed.map((_, index) => descend(list, index)) : [];
}

/** Code does not come up with such a number by chance, so it must have copied it. */
function isDistinctive(number: number): boolean {
  return number.toExponential().replace(/e.*|\D/g, '').length > 12;
}

/** The numbers of the values that were read. */
export class ReadNumbers {
  readonly #byText = new Map<string | undefined, Part | undefined>();
  /**
   * The text of each decoded object, so that the object keeps its numbers when it moves within a
   * list, or to another key.
   */
  readonly #byObject = new Map<unknown, Part>();
  /** The texts that were parsed as each distinctive number. Neighbouring ids share one. */
  readonly #byNumber = new Map<number, Set<string>>();

  /** Notes that a codec has made `value` of `text`. */
  add(value: unknown, text: string): void {
    if (!mayHaveInexactNumber(text)) return;
    const part = parsePart(text);
    this.#byText.set(text, part);
    if (part !== undefined) this.#track(value, part);
  }

  #track(value: unknown, part: Part): void {
    const { parsed, digits } = part;
    if (typeof parsed === 'number' && isDistinctive(parsed))
      this.#byNumber.set(parsed, (this.#byNumber.get(parsed) ?? new Set<string>()).add(String(digits)));
    if (typeof parsed !== 'object' || parsed === null) return;
    if (typeof value === 'object' && value !== null) this.#byObject.set(value, part);
    const names = Object.keys(parsed);
    // A schema may have filtered a list.
    const shown = Array.isArray(value) && value.length !== names.length ? undefined : value;
    for (const name of names) this.#track(readField(shown, name), descend(part, name));
  }

  /** Puts the digits that were read into `text`, which encodes `value` and replaces `stored`. */
  restore(value: unknown, text: string, stored: string | undefined): string {
    const next = this.#byText.size === 0 ? undefined : parsePart(text);
    return next === undefined ? text : this.#write(value, next, this.#byText.get(stored));
  }

  #write(value: unknown, next: Part, atPlace: Part | undefined): string {
    const { parsed, digits } = next;
    const origin = this.#byObject.get(value) ?? atPlace;
    if (Array.isArray(parsed)) return `[${this.#writeItems(value, next, origin).join(',')}]`;
    if (isRecord(parsed)) {
      const write = (name: string) =>
        this.#write(peekField(value, name), descend(next, name), origin && descend(origin, name));
      return `{${Object.keys(parsed)
        .map((name) => `${JSON.stringify(name)}:${write(name)}`)
        .join(',')}}`;
    }
    if (typeof parsed !== 'number') return JSON.stringify(parsed);
    // The code has given its own digits, by `JSON.rawJSON`.
    if (digits !== String(parsed)) return String(digits);
    const [first = String(parsed), second] = this.#byNumber.get(parsed) ?? [];
    const isAtPlace = origin?.parsed === parsed;
    if (second === undefined) return isAtPlace ? String(origin.digits) : first;
    if (isAtPlace && origin.isUncertain !== true) return String(origin.digits);
    throw new Error(
      `JavaScript can't tell the stored numbers ${first} and ${second} apart, and one of them has moved; ` +
        'change their objects in place, or store such numbers as strings',
    );
  }

  #writeItems(value: unknown, list: Part, origin: Part | undefined): string[] {
    const [before, after] = [listItems(origin), listItems(list)];
    const same = after.map((_, index) => this.#byObject.get(peekField(value, index)));
    const taken = new Set(same.map((item) => item?.parsed));
    const old = before.filter(({ parsed }) => !taken.has(parsed));
    const open = after.filter((_, index) => same[index] === undefined);
    const origins = pairItems(old, open).values();
    return after.map((item, index) =>
      this.#write(peekField(value, index), item, same[index] ?? origins.next().value),
    );
  }
}

/** The old item for each new one. If as many old as new ones match nothing, they pair in order. */
function pairItems(before: readonly Part[], after: readonly Part[]): (Part | undefined)[] {
  const matches = matchItems(
    before.map(({ parsed }) => parsed),
    after.map(({ parsed }) => parsed),
  );
  const matched = new Set(matches);
  const gone = before.filter((_, index) => before.length === after.length && !matched.has(index));
  const rest = gone.map((item) => ({ ...item, isUncertain: true })).values();
  return matches.map((index) => (index === undefined ? rest.next().value : before[index]));
}
