/** Trees of plain objects and arrays, which are read and copied by path. */

import type { Path } from './problem.js';

export type Tree = Record<string, unknown>;

export function isPlainObject(value: unknown): value is Tree {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

type Frozen<T> = { readonly [Key in keyof T]: Frozen<T[Key]> };

export function deepFreeze<T>(value: T): Frozen<T> {
  if (typeof value === 'object' && value !== null) {
    Object.values(value).forEach(deepFreeze);
    Object.freeze(value);
  }
  return value;
}

function child(parent: unknown, step: string | number): unknown {
  if (Array.isArray(parent)) return typeof step === 'number' ? (parent as unknown[])[step] : undefined;
  return isPlainObject(parent) && Object.hasOwn(parent, step) ? parent[step] : undefined;
}

/** The value at a path; undefined if there is none. */
export function getAt(root: unknown, path: Path): unknown {
  return path.reduce<unknown>(child, root);
}

/**
 * Copies the tree with a value set. Creates missing objects along the path. A value of another type
 * in the way is kept, so that validation reports it.
 */
export function withValueAt(root: unknown, [step, ...rest]: Path, value: unknown): unknown {
  if (step === undefined) return value;
  if (typeof step === 'number') {
    if (!Array.isArray(root)) return root;
    return root.map((item: unknown, index) => (index === step ? withValueAt(item, rest, value) : item));
  }
  const tree = root ?? {};
  return isPlainObject(tree) ? { ...tree, [step]: withValueAt(child(tree, step), rest, value) } : root;
}

/** Copies the tree without the last key of each path, or without the list that contains it. */
export function withoutKeysAt(root: unknown, paths: readonly Path[]): unknown {
  const below = new Map<string | number, Path[]>();
  for (const [step, ...rest] of paths) {
    if (step === undefined) return undefined;
    const group = below.get(step) ?? [];
    group.push(rest);
    below.set(step, group);
  }
  if (!isPlainObject(root) || below.size === 0) return root;
  const kept = Object.entries(root).flatMap(([key, value]): [string, unknown][] => {
    const group = below.get(key) ?? [];
    return group.every(([next]) => typeof next === 'string') ? [[key, withoutKeysAt(value, group)]] : [];
  });
  return Object.fromEntries(kept);
}
