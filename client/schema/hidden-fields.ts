/**
 * Decides what an update does with the stored fields that a schema has hidden. A Standard Schema
 * doesn't tell whether it has ignored a field or converted it, so it is run on altered input.
 */

import { isRecord, readField } from '../json.js';
import {
  describeAt,
  differsOnlyInFields,
  fingerprint,
  groupBy,
  listDifferences,
  listNames,
  type Path,
  readPath,
  toComparable,
} from './compare.js';

/** Each field costs a run of the schema, which adds up for the keys of a large record. */
const FIELDS_MAX = 1000;
const CHANGES_MAX = 100;
/** A default that is drawn from a few values may repeat, and then looks like a converted field. */
const TRIALS = 16;
/** A value that no typed field accepts. */
const INVALID = [[{}], 0];

const REMEDY = 'extend the schema, or replace the value with set and ifRevision';

/**
 * True if the schema has only stripped fields and filled in defaults. Otherwise it has migrated the
 * value, and the converted fields are to be dropped. Throws if others would be lost too, or a value
 * that the schema has replaced with a fallback.
 */
export function isStrippedOnly(text: string, shown: unknown, read: (text: string) => unknown): boolean {
  const stored: unknown = JSON.parse(text);
  const isUnchanged = differsOnlyInFields(stored, shown);
  const hidden = listHidden(stored, shown);
  const ignores = (paths: readonly Path[], values: unknown[] = [INVALID, undefined]): boolean =>
    values.every((value) => readsAlike(replaceFields(text, paths, value), text, shown, read));
  for (const paths of isUnchanged ? [] : groupChanges(stored, shown)) {
    const [path = []] = paths;
    // A migration may accept any old version number, but the old fields don't fit the new one.
    if (ignores(paths, [INVALID, undefined, readPath(shown, path)])) {
      const place = describeAt(path, JSON.stringify(readPath(stored, path)).slice(0, 60));
      throw new Error(
        `the schema shows a fallback for the stored value (${place}), which would be lost; ${REMEDY}`,
      );
    }
  }
  if (hidden.length === 0) return isUnchanged;
  if (isUnchanged && ignores(hidden)) return true;
  const fields = groupBy(
    hidden.flatMap((path) => listFields(readPath(stored, path), path)),
    nameField,
  );
  if (fields.size > FIELDS_MAX)
    throw new Error(
      `the schema converts more than ${FIELDS_MAX} fields; replace the value with set and ifRevision`,
    );
  for (const [name, paths] of fields)
    if (ignores(paths))
      throw new Error(
        `the schema changes the stored value, so writing it back would lose the stored field ${JSON.stringify(name)}, which is not in the schema; ${REMEDY}`,
      );
  return false;
}

/** The places at which the schema shows something else than a stored value, by field. */
function groupChanges(stored: unknown, shown: unknown): Path[][] {
  const paths = listDifferences(stored, shown).filter(
    (path) => (readPath(stored, path) ?? null) !== null && readPath(shown, path) !== undefined,
  );
  return [...groupBy(paths, nameField).values()].slice(0, CHANGES_MAX);
}

/** The fields of `stored` that `shown` lacks. Throws if it lacks distinct list items. */
function listHidden(stored: unknown, shown: unknown, path: Path = []): Path[] {
  if (Array.isArray(stored) ? !Array.isArray(shown) : !isRecord(shown)) return listChildren(stored, path);
  if (Array.isArray(stored) && Array.isArray(shown) && stored.length > shown.length) {
    if (new Set(stored.map(fingerprint)).size > shown.length)
      throw new Error(
        `the schema hides items of the stored list ${JSON.stringify(nameField(path))}, which would be lost; ${REMEDY}`,
      );
  }
  return listNames(stored).flatMap((name) => {
    const [part, field] = [readField(shown, name), [...path, name]];
    return part === undefined && typeof name === 'string'
      ? [field]
      : listHidden(readField(stored, name), part, field);
  });
}

/** The outermost fields inside a value. List items don't count as fields. */
function listChildren(value: unknown, path: Path): Path[] {
  return listNames(value).flatMap((name) =>
    typeof name === 'string' ? [[...path, name]] : listChildren(readField(value, name), [...path, name]),
  );
}

/** The field at `path`, and all fields inside it. */
function listFields(value: unknown, path: Path): Path[] {
  const inner = listChildren(value, []).flatMap((child) =>
    listFields(readPath(value, child), [...path, ...child]),
  );
  return [path, ...inner];
}

/** The same name for a field in all items of a list, as in `items.note`. */
function nameField(path: Path): string {
  return path.filter((name) => typeof name === 'string').join('.');
}

/** The JSON text with `value` in these fields. Undefined removes them. */
function replaceFields(text: string, paths: readonly Path[], value: unknown): string {
  const root: unknown[] = [JSON.parse(text)];
  for (const path of paths)
    Reflect.set(readPath(root, [0, ...path].slice(0, -1)) as object, path.at(-1) ?? 0, value);
  return JSON.stringify(root).slice(1, -1);
}

/** Whether `altered` reads like `text`, apart from random or time-based values. */
function readsAlike(altered: string, text: string, shown: unknown, read: (text: string) => unknown): boolean {
  const varying = new Set<string>();
  try {
    for (let trial = 0; trial < TRIALS; trial += 1) {
      const output = toComparable(read(altered));
      const differences = listDifferences(shown, output);
      if (differences.length === 0) return true;
      for (const path of listDifferences(shown, toComparable(read(text)))) varying.add(nameField(path));
      const varies = (path: Path) => varying.has(nameField(path)) && readPath(output, path) !== undefined;
      if (differences.every(varies)) return true;
    }
  } catch {
    // The schema rejects the altered value, so it depends on those fields.
  }
  return false;
}
