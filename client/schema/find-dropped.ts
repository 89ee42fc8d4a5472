/** Finds the stored data that a schema leaves out of its output. */

import { fingerprint, groupBy, type Path, readPath } from './compare.js';

/** Each field costs a run of the schema, which adds up for the keys of a large record. */
const FALLBACK_CHECKS_MAX = 100;

/** A stored object or list in which the schema has changed a single value. */
interface Changed {
  readonly path: Path;
  readonly shown: unknown;
}

/**
 * The path of a stored field or list item that the schema drops, or of an object or list that it
 * replaces with a fallback. A single value may change.
 *
 * @param parse returns a new copy of the stored value each time
 */
export function findDropped(parse: () => unknown, validate: (value: unknown) => unknown): Path | undefined {
  const changed: Changed[] = [];
  const missing = findMissing(parse(), validate(parse()), [], changed);
  if (missing !== undefined) return missing;
  const fields = groupBy(changed, ({ path }) =>
    JSON.stringify(path.map((at) => typeof at === 'string' && at)),
  );
  for (const group of [...fields.values()].slice(0, FALLBACK_CHECKS_MAX)) {
    const fallback = findFallback(group, parse(), validate);
    if (fallback !== undefined) return fallback.path;
  }
  return undefined;
}

function findMissing(stored: unknown, shown: unknown, path: Path, changed: Changed[]): Path | undefined {
  const shownParts = new Map(listParts(shown));
  const changedBefore = changed.length;
  let isChanged = false;
  for (const [name, part] of listParts(stored)) {
    const partPath = [...path, typeof name === 'number' ? name : String(name)];
    if (!shownParts.has(name) && part !== undefined) return partPath;
    const shownPart = shownParts.get(name);
    if (part === shownPart) continue;
    const missing = findMissing(part, shownPart, partPath, changed);
    if (missing !== undefined) return missing;
    isChanged ||= listParts(part).length === 0 && fingerprint(part) !== fingerprint(shownPart);
  }
  if (isChanged || changed.length > changedBefore) changed.push({ path, shown });
  return undefined;
}

/** The fields or items of a value as it would be stored. A single value has none. */
function listParts(given: unknown): (readonly [name: unknown, part: unknown])[] {
  if (typeof given !== 'object' || given === null || ArrayBuffer.isView(given)) return [];
  const { toJSON } = given as { toJSON?: unknown };
  const value: unknown = typeof toJSON === 'function' ? toJSON.call(given) : given;
  if (Array.isArray(value) || value instanceof Set) return [...Array.from<unknown>(value).entries()];
  // An object as a key has no identity in another copy of the value, so its position stands for it.
  if (value instanceof Map)
    return [...value.keys()].some((key) => key instanceof Object) ? [...[...value].entries()] : [...value];
  return typeof value === 'object' && value !== null ? Object.entries(value) : [];
}

/**
 * A fallback may have the same fields as the stored object. It is recognized because the schema
 * also returns it for an input of the wrong type.
 */
function findFallback(
  group: readonly Changed[],
  stored: unknown,
  validate: (value: unknown) => unknown,
): Changed | undefined {
  const root = [stored];
  try {
    for (const { path } of group) {
      const [parent, name] = [readPath(root, [0, ...path].slice(0, -1)), path.at(-1) ?? 0];
      if (parent instanceof Map) parent.set(name, false);
      else Reflect.set(parent as object, name, false);
    }
    const output = validate(root[0]);
    return group.find(({ path, shown }) => fingerprint(readPath(output, path)) === fingerprint(shown));
  } catch {
    // The schema rejects the input, so it has no fallback there.
    return undefined;
  }
}
