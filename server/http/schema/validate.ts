/** Checks a body or a query against its schema. */

import type { z } from 'zod';
import { ServiceError } from '../../../api/service-error.js';
import { isPlainObject } from '../../../configs/tree.js';
import { compileSchema } from '../../common/compile-schema.js';
import { badField, displayName } from '../errors.js';

/** A field that the schema lacks. Its route may take it in another place. */
export class UnknownField extends ServiceError {
  readonly field: string;

  constructor(field: string, reason: string) {
    const name = displayName(field);
    super('bad-request', `${name} ${reason}`, { field: name });
    this.field = name;
  }
}

/**
 * Python and Go send `null` for an option that is not set, so it counts as absent. In these fields,
 * it may also stem from a failed look-up, or mean "none", and to drop it would change the request.
 */
const NEVER_NULL: ReadonlySet<string> = new Set([
  // Conditions.
  ...['ifRevision', 'ifAbsent', 'ifExists', 'min', 'max', 'checks', 'compares', 'operator', 'version'],
  // Values.
  ...['value', 'valueBase64', 'result', 'resultBase64', 'by'],
  // The keys that are meant.
  ...['key', 'prefix', 'start', 'end'],
  // Settings that stay as they are if they are absent.
  ...['roles', 'rules', 'ranges', 'paused'],
]);

/** Returns the converted input. Throws for the first invalid field, unknown ones first. */
export function validate<Schema extends z.ZodType>(schema: Schema, given: unknown): z.output<Schema> {
  const result = compileSchema(schema).safeParse(given);
  if (result.success) return result.data;
  const { issues } = result.error;
  const unknown = issues.find((issue) => issue.code === 'unrecognized_keys');
  if (unknown !== undefined)
    throw new UnknownField([...unknown.path, unknown.keys[0]].join('.'), unknown.message);
  // Only a refused null is dropped, since some fields give it a meaning of their own.
  const dropped = issues.filter(({ path }) => dropNull(given, path));
  if (dropped.length > 0) return validate(schema, given);
  const { path = [], message = 'is not valid' } = issues[0] ?? {};
  if (path.length === 0) throw new ServiceError('bad-request', message);
  const note = findAt(given, path) === null ? '; null is not treated as an omitted field here' : '';
  throw badField(path.join('.'), message + note);
}

/** Removes the field if it is a null that certainly means "absent"; returns whether it did. */
function dropNull(given: unknown, path: readonly PropertyKey[]): boolean {
  const [parent, name] = [findAt(given, path.slice(0, -1)), String(path.at(-1))];
  if (!isPlainObject(parent) || parent[name] !== null) return false;
  // In `{ value: 'text', valueBase64: null }`, the value is given.
  const otherForm = name.endsWith('Base64') ? name.replace('Base64', '') : `${name}Base64`;
  if (NEVER_NULL.has(name) && typeof parent[otherForm] !== 'string') return false;
  return Reflect.deleteProperty(parent, name);
}

function findAt(given: unknown, path: readonly PropertyKey[]): unknown {
  return path.reduce(
    (part, name) => (part as Partial<Record<PropertyKey, unknown>> | undefined)?.[name],
    given,
  );
}
