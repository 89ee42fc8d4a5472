/**
 * An update changes what the schema has shown of a stored value, and must keep the rest. That is a
 * merge of three versions: if `{ visits: 1, banned: true }` was shown as `{ visits: 1 }`, then
 * `{ visits: 2 }` is stored as `{ visits: 2, banned: true }`.
 */

import { fingerprint } from './fingerprint.js';
import { type FoundObjects, isRecord, peekField, readField } from '../json.js';
import { matchItems } from './match-items.js';

/** Where a value that was read, or a part of it, has come from. All three are JSON. */
interface Origin {
  readonly stored: unknown;
  readonly shown: unknown;
  /** The part of `stored` that makes a difference to the schema. */
  readonly known: () => unknown;
}

/** The caller's value, or a part of it. It has been encoded, so its getters must not run again. */
interface Given {
  readonly value: unknown;
  readonly json: unknown;
  readonly found: FoundObjects;
}

/** One way to merge, and the warnings about what it loses. */
interface Choice {
  readonly keepsAll: boolean;
  readonly losses: string[];
}

const LOST_ITEMS =
  'an update dropped stored list items that the schema filters out; to keep them, make the schema accept them';

export class Origins {
  readonly #keepKnown: (stored: unknown) => unknown;
  readonly #byText = new Map<string | undefined, Origin>();
  /** So an object keeps its fields when it moves, within a list or to another key. */
  readonly #byObject = new Map<unknown, Origin>();

  constructor(keepKnown: (stored: unknown) => unknown) {
    this.#keepKnown = keepKnown;
  }

  /** Notes that the schema has made `value`, whose JSON is `shown`, of the stored `text`. */
  add(value: unknown, text: string, shown: unknown): void {
    const stored: unknown = JSON.parse(text);
    let known: unknown;
    const origin = { stored, shown, known: () => (known ??= this.#keepKnown(stored)) };
    this.#byText.set(text, origin);
    this.#track(value, origin);
  }

  #track(value: unknown, origin: Origin | undefined): void {
    if (typeof value !== 'object' || value === null || origin === undefined) return;
    this.#byObject.set(value, origin);
    if (Array.isArray(value))
      splitList(origin).items.forEach((item, index) => this.#track(value[index], item));
    else for (const [name, field] of Object.entries(value)) this.#track(field, descend(origin, name));
  }

  /**
   * What to store in place of `text` for the caller's value, whose validated JSON is `next`. The
   * first choice keeps all that was not shown. The second is for a schema that converts old fields:
   * it keeps only those that the schema ignores.
   */
  *merge(given: Given, next: unknown, text: string | undefined) {
    for (const keepsAll of [true, false]) {
      const choice: Choice = { keepsAll, losses: [] };
      yield { merged: this.#merge(given, next, this.#byText.get(text), choice), losses: choice.losses };
    }
  }

  #merge(given: Given | undefined, next: unknown, atPlace: Origin | undefined, choice: Choice): unknown {
    const { keepsAll } = choice;
    const origin = this.#byObject.get(given?.value) ?? atPlace;
    if (
      keepsAll &&
      origin !== undefined &&
      isOpaque(origin) &&
      fingerprint(origin.shown) === fingerprint(next)
    )
      return origin.stored;
    if (Array.isArray(next)) return this.#mergeList(given, next, origin, choice);
    if (!isRecord(next)) return next;
    const fields = Object.entries(next).map(([name, field]) => [
      name,
      this.#merge(given && enter(given, name), field, origin && descend(origin, name), choice),
    ]);
    const hidden = Object.entries(isRecord(origin?.stored) ? origin.stored : {}).filter(([name]) =>
      [next, origin?.shown, keepsAll || origin?.known()].every((one) => readField(one, name) === undefined),
    );
    return Object.fromEntries([...fields, ...hidden]);
  }

  /** An item is the object that was read, or a copy of it. Items that were not shown come last. */
  #mergeList(
    given: Given | undefined,
    next: readonly unknown[],
    list: Origin | undefined,
    choice: Choice,
  ): unknown[] {
    const aligned = isAligned({ stored: given?.json, shown: next }) ? given : undefined;
    const givenItems = next.map((_, index) => aligned && enter(aligned, index));
    const { items, unshown } = splitList(list);
    const same = givenItems.map((item) => this.#byObject.get(item?.value));
    const taken = new Set(same.map((item) => item?.shown));
    const matches = matchItems(
      items.map((item) => (item === undefined || taken.has(item.shown) ? undefined : item.shown)),
      next.map((item, index) => (same[index] === undefined ? item : undefined)),
      (index) => {
        const [name] = listUnknown(items[index]);
        if (name !== undefined) choice.losses.push(describeGuess(name));
      },
    );
    const origins = same.map((item, index) => item ?? items[matches[index] ?? -1]);
    const merged = next.map((item, index) => this.#merge(givenItems[index], item, origins[index], choice));
    // An item that is gone while another is new may have been copied beyond recognition.
    const kept = new Set(origins.map((item) => item?.stored));
    const gone = origins.includes(undefined) ? items.filter((item) => !kept.has(item?.stored)) : [];
    const keepsUnshown = choice.keepsAll && list !== undefined && hidesItems(list);
    const [name] = [...gone, ...(keepsUnshown ? [] : unshown)].flatMap(listUnknown);
    if (name !== undefined) choice.losses.push(describeLostField(name));
    if (keepsUnshown) return [...merged, ...unshown.map(({ stored }) => stored)];
    if (list !== undefined && hidesItems(list)) choice.losses.push(LOST_ITEMS);
    return merged;
  }
}

/** The names of the stored fields of an item that the schema does not know. */
function listUnknown(item: Origin | undefined): string[] {
  return typeof item?.stored === 'object' ? listMissing(item.stored, item.known()) : [];
}

function describeGuess(name: string): string {
  return (
    `an update had to guess which list item owns the stored field ${JSON.stringify(name)}, which is not in the schema; ` +
    'add it to the schema, give the items an id, or change them in place'
  );
}

function describeLostField(name: string): string {
  return (
    `an update replaced a list item and dropped its stored field ${JSON.stringify(name)}, which is not in the schema; ` +
    'to keep the field, add it to the schema, give the items an id, or change them in place'
  );
}

function enter({ value, json, found }: Given, name: string | number): Given {
  const field = peekField(value, name) ?? found.get(value)?.get(String(name));
  return { value: field, json: readField(json, name), found };
}

function descend(origin: Origin, name: string | number): Origin | undefined {
  const [stored, shown] = [readField(origin.stored, name), readField(origin.shown, name)];
  if (stored === undefined || shown === undefined) return undefined;
  return { stored, shown, known: () => readField(origin.known(), name) };
}

/** The origin of each item that was shown, and the stored items that none of them stands for. */
function splitList(list: Origin | undefined): { items: (Origin | undefined)[]; unshown: Origin[] } {
  const { stored, shown } = list ?? {};
  if (list === undefined || !Array.isArray(stored) || !Array.isArray(shown))
    return { items: [], unshown: [] };
  if (isAligned(list)) return { items: shown.map((_, index) => descend(list, index)), unshown: [] };
  const originAt = (index: number, item?: unknown): Origin => ({
    stored: stored[index],
    shown: item,
    known: () => readField(list.known(), index),
  });
  const matches = matchItems(stored, shown);
  const matched = new Set(matches);
  return {
    items: matches.map((index, at) => (index === undefined ? undefined : originAt(index, shown[at]))),
    unshown: [...stored.keys()].filter((index) => !matched.has(index)).map((index) => originAt(index)),
  };
}

/**
 * What was shown has no parts that stand for the stored ones, so it can only be kept as a whole. It
 * may be a fallback, as for a member of an enum that the schema does not know.
 */
function isOpaque(origin: Origin): boolean {
  const { stored, shown } = origin;
  if (Array.isArray(shown)) return !Array.isArray(stored) || hidesItems(origin);
  return !isRecord(shown) || !isRecord(stored);
}

/** Duplicates are no loss. */
function hidesItems({ stored, shown }: Origin): boolean {
  if (!Array.isArray(stored) || !Array.isArray(shown) || stored.length <= shown.length) return false;
  return new Set(stored.map((item) => fingerprint(item))).size > shown.length;
}

/** False if the schema has filtered or sorted the list. */
function isAligned({ stored, shown }: Omit<Origin, 'known'>): boolean {
  if (!Array.isArray(stored) || !Array.isArray(shown) || stored.length !== shown.length) return false;
  const contents = shown.map((item) => fingerprint(item));
  const all = new Set(contents);
  return stored.every((item, index) => {
    const content = fingerprint(overlay(item, shown[index]));
    return content === contents[index] || !all.has(content);
  });
}

/** `shown`, with the stored value in each of its fields that has one. */
function overlay(stored: unknown, shown: unknown): unknown {
  if (!isRecord(stored) || !isRecord(shown)) return stored === undefined ? shown : stored;
  return Object.fromEntries(
    Object.entries(shown).map(([name, field]) => [name, overlay(readField(stored, name), field)]),
  );
}

/** The names of the fields, at any depth, that `part` lacks. */
function listMissing(whole: unknown, part: unknown): string[] {
  if (typeof whole !== 'object' || whole === null) return [];
  return Object.entries(whole).flatMap(([name, field]) =>
    readField(part, name) === undefined ? name : listMissing(field, readField(part, name)),
  );
}
