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

/** The objects that `stringifyChecked` has found in the fields of each object, by their names. */
export type FoundObjects = Map<unknown, Map<string, object>>;

/**
 * Like `JSON.stringify`, but calls `onLoss` for each part that becomes `{}` or null. Getters and
 * `toJSON` may have effects, so the one pass that writes the text also checks the parts.
 */
export function stringifyChecked(value: unknown, onLoss: OnLoss, found?: FoundObjects): string | undefined {
  return JSON.stringify(value, function (this: object, name, part: unknown) {
    if (typeof part === 'number') {
      if (!Number.isFinite(part))
        onLoss(`JSON would store ${part}${describePlace(name)} as null; store a finite number`, false);
    } else if (part === null) {
      // The `toJSON` of a Date has already run.
      if (peekField(this, name) instanceof Date)
        onLoss(`JSON would store an invalid Date${describePlace(name)} as null; store a valid one`, false);
    } else if (typeof part === 'object') {
      found?.set(this, (found.get(this) ?? new Map<string, object>()).set(name, part));
      if (!Array.isArray(part) && Object.getPrototypeOf(part) !== Object.prototype)
        checkInstance(part, name, onLoss);
    }
    return part;
  });
}

function checkInstance(part: object, name: string, onLoss: OnLoss): void {
  // Not by `instanceof`, since Jest has several of each class.
  const tag = Object.prototype.toString.call(part).slice('[object '.length, -1);
  const [isCollection, isEmpty] = [tag === 'Set' || tag === 'Map', Object.keys(part).length === 0];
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
