/** JSON for the values of users. */

/**
 * Called for each part of a value that JSON can't hold.
 * `isCollection` is true for a `Set` or a `Map` of which nothing would be stored.
 */
export type OnLoss = (message: string, isCollection: boolean) => void;

const REMEDIES: Readonly<Record<string, string>> = {
  Set: 'convert it with [...set]',
  Map: 'convert it with Object.fromEntries(map)',
  Promise: 'await it',
  Error: 'store its message',
};

/** The types that JSON holds, also if they have no fields. */
const PLAIN_TYPES = new Set(['Object', 'Array', 'Number', 'String', 'Boolean']);

/** A value that is nested more deeply may be circular. */
const PLAIN_DEPTH_MAX = 32;

/** The objects that `stringifyChecked` has found in the fields of each object, by their names. */
export type FoundObjects = Map<unknown, Map<string, object>>;

/** The names and indexes that lead to a part of a value. */
export type Path = readonly (string | number)[];

/** What `stringifyChecked` notes for a caller, who must not run the getters of the value again. */
export interface Findings {
  /** It may stay empty for a value without getters. */
  readonly objects?: FoundObjects | undefined;
  /** The numbers and objects that have become null, such as an invalid `Date`. */
  readonly nulls: { readonly path: Path; readonly value: unknown }[];
}

/**
 * Like `JSON.stringify`, but calls `onLoss` for each part that becomes `{}` or null. Getters and
 * `toJSON` may have effects, so the one pass that writes the text also checks the parts.
 */
export function stringifyChecked(value: unknown, onLoss: OnLoss, findings?: Findings): string | undefined {
  // A replacer doubles the time, and has nothing to report about plain data.
  if (isPlainData(value, 0)) return JSON.stringify(value);
  const found = findings?.objects;
  const paths = findings && new Map<object, Path>();
  const findPath = (parent: object, name: string): Path => paths?.get(parent)?.concat(name) ?? [];
  return JSON.stringify(value, function (this: object, name, part: unknown) {
    if (part === null || (typeof part === 'number' && !Number.isFinite(part))) {
      // The `toJSON` of a Date has already run.
      const given = part ?? peekField(this, name) ?? null;
      if (given !== null) findings?.nulls.push({ path: findPath(this, name), value: given });
      if (part !== null)
        onLoss(`JSON would store ${part}${describePlace(name)} as null; store a finite number`, false);
      else if (given instanceof Date)
        onLoss(`JSON would store an invalid Date${describePlace(name)} as null; store a valid one`, false);
    } else if (typeof part === 'object') {
      paths?.set(part, findPath(this, name));
      found?.set(this, (found.get(this) ?? new Map<string, object>()).set(name, part));
      if (!Array.isArray(part) && Object.getPrototypeOf(part) !== Object.prototype)
        checkInstance(part, name, onLoss);
    }
    return part;
  });
}

/** True if JSON holds all of the value, and no field has a getter or a `toJSON` of the caller. */
function isPlainData(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object' || value === null) return typeof value !== 'function';
  if (depth > PLAIN_DEPTH_MAX) return false;
  const { toJSON } = value as { toJSON?: unknown };
  if (toJSON !== undefined)
    return value instanceof Date && toJSON === Date.prototype.toJSON && !Number.isNaN(value.getTime());
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index += 1)
      if (!isPlainData(value[index], depth + 1)) return false;
    return true;
  }
  if (Object.prototype.toString.call(value) !== '[object Object]') return false;
  let isEmpty = true;
  for (const name in value) {
    const field = Object.getOwnPropertyDescriptor(value, name);
    if (field === undefined || field.get !== undefined) return false;
    if (typeof field.value !== 'string' && !isPlainData(field.value, depth + 1)) return false;
    isEmpty = false;
  }
  // An object without fields may be the promise of a library.
  return !isEmpty || !('then' in value);
}

/** True for a field that JSON leaves out, as far as that shows without calling a getter. */
function isLeftOut(part: object, name: string): boolean {
  const field = Object.getOwnPropertyDescriptor(part, name);
  return field?.get === undefined && ['undefined', 'function', 'symbol'].includes(typeof field?.value);
}

function checkInstance(part: object, name: string, onLoss: OnLoss): void {
  // Not by `instanceof`, since Jest has several of each class.
  const tag = Object.prototype.toString.call(part).slice('[object '.length, -1);
  const isCollection = tag === 'Set' || tag === 'Map';
  const isEmpty = Object.keys(part).every((field) => isLeftOut(part, field));
  if (!isCollection && !isEmpty) return;
  const type = typeof Reflect.get(part, 'then') === 'function' ? 'Promise' : tag;
  if (PLAIN_TYPES.has(type)) return;
  const what =
    name === '' ? `${/^[AEIO]/.test(type) ? 'an' : 'a'} ${type}` : `the ${type}${describePlace(name)}`;
  const remedy = REMEDIES[type] ?? 'convert it to plain data';
  const how = isEmpty ? 'as {}' : 'without its items';
  onLoss(`JSON would store ${what} ${how}; ${remedy}`, isCollection && isEmpty);
}

function describePlace(name: string): string {
  return name === '' ? '' : ` in ${JSON.stringify(name)}`;
}

/** A JSON object, as opposed to an array, a plain value or null. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Reads a field. Undefined unless the value is an object that has this field of its own. */
export function readField(value: unknown, name: string | number): unknown {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? Reflect.get(value, name)
    : undefined;
}

/** Like `readField`, but calls no getter: such a field is undefined. */
export function peekField(value: unknown, name: string | number): unknown {
  return typeof value === 'object' && value !== null
    ? Object.getOwnPropertyDescriptor(value, name)?.value
    : undefined;
}
