/** Places inside JSON values. */

import { type Path, readField } from '../json.js';

export function readPath(value: unknown, path: Path): unknown {
  return path.reduce(readField, value);
}

/** Changes `root`, and returns it; the empty path replaces it. Throws if the parent is missing. */
export function writePath(root: unknown, path: Path, value: unknown): unknown {
  const name = path.at(-1);
  if (name === undefined) return value;
  // An assignment to `__proto__` would change the prototype.
  const field = { value, enumerable: true, writable: true, configurable: true };
  Object.defineProperty(readPath(root, path.slice(0, -1)), name, field);
  return root;
}

/** The key of a path in a `Set` or a `Map`. */
export function encodePath(path: Path): string {
  return JSON.stringify(path);
}

/** Puts the path before a message, as in `tags.0: expected a string`. */
export function describeAt(path: Path, message: string): string {
  return path.length === 0 ? message : `${path.join('.')}: ${message}`;
}

/** From the empty path to the path itself. */
export function listPrefixes(path: Path): Path[] {
  return [[], ...path.map((_, index) => path.slice(0, index + 1))];
}

/** The paths of all parts that are neither objects nor arrays. */
export function listLeaves(value: unknown, path: Path = []): Path[] {
  if (!isContainer(value)) return [path];
  return listNames(value).flatMap((name) => listLeaves(readField(value, name), [...path, name]));
}

/** The places at which two values differ. A part that only one of them has is one place. */
export function listDifferences(one: unknown, other: unknown, path: Path = []): Path[] {
  if (one === other) return [];
  if (!isContainer(one) || !isContainer(other) || Array.isArray(one) !== Array.isArray(other)) return [path];
  return [...new Set([...listNames(one), ...listNames(other)])].flatMap((name) =>
    listDifferences(readField(one, name), readField(other, name), [...path, name]),
  );
}

/** More names than these are taken for the keys of a record. */
const FIELDS_MAX = 16;

/** Puts `items.0.id` and `items.1.id` into one group, since one schema is likely to cover both. */
export function groupByField(paths: readonly Path[]): Path[][] {
  return groupBy(paths, (names) => names.slice(-1));
}

/**
 * Like `groupByField`, for paths that may end in the keys of a record. If there are many such as
 * `seen.ada` and `seen.bob`, they form one group, so that a larger value has no more groups.
 */
export function groupByFieldOrRecord(paths: readonly Path[]): Path[][] {
  const byField = groupByField(paths);
  if (byField.length <= FIELDS_MAX) return byField;
  const byParent = groupBy(paths, (names) => names.slice(-2, -1));
  return byParent.length <= FIELDS_MAX ? byParent : groupBy(paths, () => []);
}

/** Groups the paths of equal length for which `select` returns the same names. */
function groupBy(paths: readonly Path[], select: (names: Path) => Path): Path[][] {
  const groups = new Map<string, Path[]>();
  for (const path of paths) {
    const key = encodePath([path.length, ...select(path.filter((name) => typeof name === 'string'))]);
    const group = groups.get(key) ?? [];
    group.push(path);
    groups.set(key, group);
  }
  return [...groups.values()];
}

function isContainer(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function listNames(container: object): Path {
  return Array.isArray(container) ? [...container.keys()] : Object.keys(container);
}
