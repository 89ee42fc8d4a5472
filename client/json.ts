/** JSON for the values of users. */

/** Called for each part of a value that JSON can't hold. A collection is a `Set` or a `Map`. */
export type OnLoss = (message: string, isCollection: boolean) => void;

const REMEDIES: Readonly<Record<string, string>> = {
  Set: 'convert it with [...set]',
  Map: 'convert it with Object.fromEntries(map)',
  Promise: 'await it',
  Error: 'store its message',
};

/** The types that JSON holds, also if they have no fields. */
const PLAIN_TYPES = new Set(['Object', 'Array', 'Number', 'String', 'Boolean']);

/** Like `JSON.stringify`, but calls `onLoss` for each part that becomes `{}` or null. */
export function stringifyChecked(value: unknown, onLoss: OnLoss): string | undefined {
  const text = JSON.stringify(value) as string | undefined;
  // A walk takes a fraction of the time that a replacer would.
  if (text !== undefined && (text.includes('{}') || text.includes('null'))) findLosses(value, '', onLoss);
  return text;
}

function findLosses(given: unknown, name: string | number, onLoss: OnLoss): void {
  if (typeof given === 'number' && !Number.isFinite(given))
    onLoss(`JSON would store ${given}${describePlace(name)} as null; store a finite number`, false);
  if (typeof given !== 'object' || given === null) return;
  if (given instanceof Date && Number.isNaN(given.getTime()))
    onLoss(`JSON would store an invalid Date${describePlace(name)} as null; store a valid one`, false);
  const { toJSON } = given as { toJSON?: (name: string) => unknown };
  const part =
    typeof toJSON === 'function' && !(given instanceof Date) ? toJSON.call(given, String(name)) : given;
  if (typeof part !== 'object' || part === null || part instanceof Date) return;
  if (Array.isArray(part)) {
    for (let index = 0; index < part.length; index += 1) findLosses(part[index], index, onLoss);
    return;
  }
  const names = Object.keys(part);
  // Not by `instanceof`, since Jest has several of each class.
  const tag: unknown = Reflect.get(part, Symbol.toStringTag);
  if (tag === 'Set' || tag === 'Map' || names.length === 0) checkEmpty(part, name, onLoss);
  for (const field of names) findLosses((part as Record<string, unknown>)[field], field, onLoss);
}

function checkEmpty(part: object, name: string | number, onLoss: OnLoss): void {
  const isThenable = typeof Reflect.get(part, 'then') === 'function';
  const type = isThenable ? 'Promise' : Object.prototype.toString.call(part).slice('[object '.length, -1);
  if (PLAIN_TYPES.has(type)) return;
  const what =
    name === '' ? `${/^[AEIO]/.test(type) ? 'an' : 'a'} ${type}` : `the ${type}${describePlace(name)}`;
  const remedy = REMEDIES[type] ?? 'convert it to plain data';
  onLoss(`JSON would store ${what} as {}; ${remedy}`, type === 'Set' || type === 'Map');
}

function describePlace(name: string | number): string {
  return name === '' ? '' : ` in ${JSON.stringify(String(name))}`;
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
