/**
 * An update changes what the schema has shown of a stored value, and must keep the rest. That is a
 * merge of three versions: if `{ visits: 1, banned: true }` was shown as `{ visits: 1 }`, then
 * `{ visits: 2 }` is stored as `{ visits: 2, banned: true }`.
 */

import { type FoundObjects, isRecord, peekField, readField } from '../json.js';
import { differsOnlyInFields, listDifferences, listNames, matchItems, readPath } from './compare.js';
import { isStrippedOnly } from './hidden-fields.js';

/** Where a value that was read, or a part of it, has come from. */
interface Origin {
  readonly stored: unknown;
  /** The schema's output, as JSON. */
  readonly shown: unknown;
  /** False if the schema has migrated the value. Throws if writing it back would lose data. */
  readonly keepsHidden: () => boolean;
}

/** The caller's value, or a part of it. It has been encoded, so its getters must not run again. */
interface Given {
  readonly value: unknown;
  readonly json: unknown;
  readonly found: FoundObjects;
}

/** What one merge has found. */
interface Trace {
  /** The stored objects that have a successor. */
  readonly kept: Set<unknown>;
  /** The written objects that have no origin. */
  readonly added: object[];
}

export class Origins {
  readonly #read: (text: string) => unknown;
  readonly #byText = new Map<string | undefined, Origin>();
  /** Lets an object keep its fields when it moves, within a list or to another key. */
  readonly #byObject = new Map<unknown, Origin>();

  constructor(read: (text: string) => unknown) {
    this.#read = read;
  }

  /** Notes that the schema has made `value`, whose JSON is `shown`, of the stored `text`. */
  add(value: unknown, text: string, shown: unknown): void {
    let verdict: boolean | undefined;
    const keepsHidden = () => (verdict ??= isStrippedOnly(text, shown, this.#read));
    const origin = { stored: JSON.parse(text) as unknown, shown, keepsHidden };
    this.#byText.set(text, origin);
    this.#track(value, origin);
  }

  #track(value: unknown, origin: Origin): void {
    if (typeof value !== 'object' || value === null) return;
    this.#byObject.set(value, origin);
    for (const name of listNames(origin.shown)) this.#track(peekField(value, name), descend(origin, name));
  }

  /** What to store instead of `text` for the caller's value, whose validated JSON is `next`. */
  merge(given: Given, next: unknown, text: string | undefined): unknown {
    const trace: Trace = { kept: new Set(), added: [] };
    const replaced = this.#byText.get(text);
    const keepsHidden = replaced?.keepsHidden() === true;
    const merged = this.#merge(given, next, replaced, trace);
    if (keepsHidden && trace.added.length > 0) refuseCopies(replaced, trace);
    return merged;
  }

  #merge(given: Given | undefined, next: unknown, atPlace: Origin | undefined, trace: Trace): unknown {
    const found = this.#byObject.get(given?.value) ?? atPlace;
    const origin = found?.keepsHidden() === true ? found : undefined;
    if (Array.isArray(next)) return this.#mergeList(given, next, origin, trace);
    if (!isRecord(next)) return next;
    if (isRecord(origin?.stored)) trace.kept.add(origin.stored);
    else trace.added.push(next);
    const fields = Object.entries(next).map(([name, field]) => [
      name,
      this.#merge(given && enter(given, name), field, origin && descend(origin, name), trace),
    ]);
    const hidden = Object.entries(isRecord(origin?.stored) ? origin.stored : {}).filter(([name]) =>
      [next, origin?.shown].every((one) => readField(one, name) === undefined),
    );
    return Object.fromEntries([...fields, ...hidden]);
  }

  /** An item is the object that was read, or a copy with the same content or `id`. */
  #mergeList(given: Given | undefined, next: unknown[], list: Origin | undefined, trace: Trace): unknown[] {
    // The schema may have sorted or filtered the caller's list.
    const aligned = isAligned(given?.json, next) ? given : undefined;
    const givenItems = next.map((_, index) => aligned && enter(aligned, index));
    const same = givenItems.map((item) => this.#byObject.get(item?.value));
    const taken = new Set(same.map((item) => item?.shown));
    const items = list && Array.isArray(list.shown) ? list.shown.map((_, at) => descend(list, at)) : [];
    const old = items.filter(({ shown }) => !taken.has(shown));
    const copies = next.filter((_, index) => same[index] === undefined);
    const matches = matchItems(
      old.map(({ shown }) => shown),
      copies,
    );
    // Without ids, a changed copy can't be told from a new item, and may equal another old one.
    const matchCount = matches.filter((index) => index !== undefined).length;
    const isUncertain = matchCount < Math.min(old.length, copies.length);
    if (isUncertain && !(hasIds(old.map(({ shown }) => shown)) && hasIds(copies))) old.forEach(refuseHidden);
    const origins = matches.map((index) => old[index ?? -1]).values();
    return next.map((item, at) => this.#merge(givenItems[at], item, same[at] ?? origins.next().value, trace));
  }
}

/** Throws if a removed object has hidden fields, and an object elsewhere may be its copy. */
function refuseCopies(origin: Origin, trace: Trace): void {
  const { stored, shown } = origin;
  const names = listNames(shown);
  const mayBeCopy = (added: object) =>
    readField(added, 'id') === readField(shown, 'id') && names.every((name) => Object.hasOwn(added, name));
  const hasHidden = listNames(stored).some((name) => readField(shown, name) === undefined);
  if (hasHidden && !trace.kept.has(stored) && trace.added.some(mayBeCopy)) refuseHidden(origin);
  for (const name of names) refuseCopies(descend(origin, name), trace);
}

function refuseHidden({ stored, shown }: Origin): void {
  const path = listDifferences(stored, shown).find((one) => readPath(shown, one) === undefined);
  if (path === undefined) return;
  throw new Error(
    `the stored field ${JSON.stringify(path.join('.'))} is not in the schema, and its object was replaced by what may be a copy; ` +
      'change the object in place, give list items an id, or add the field to the schema',
  );
}

function hasIds(items: readonly unknown[]): boolean {
  const ids = items.map((item) => readField(item, 'id')).filter((id) => typeof id !== 'object');
  return new Set(ids.filter((id) => id !== undefined)).size === items.length;
}

/** Whether each validated item stands for the given one at its position. */
function isAligned(given: unknown, next: readonly unknown[]): boolean {
  if (!Array.isArray(given) || given.length !== next.length) return false;
  const matches = (item: unknown, at: number) =>
    differsOnlyInFields(item, next[at]) ||
    (hasIds([item]) && readField(item, 'id') === readField(next[at], 'id'));
  return given.every(matches);
}

function enter({ value, json, found }: Given, name: string | number): Given {
  const field = peekField(value, name) ?? found.get(value)?.get(String(name));
  return { value: field, json: readField(json, name), found };
}

function descend({ stored, shown, keepsHidden }: Origin, name: string | number): Origin {
  const part = readField(shown, name);
  // A hidden field that the caller sets is replaced whole.
  return { stored: part === undefined ? undefined : readField(stored, name), shown: part, keepsHidden };
}
