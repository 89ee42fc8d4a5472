/**
 * Converts a step's error to JSON and back. Every run, even the first, gets the error rebuilt from
 * that JSON, so that a `catch` in the handler behaves the same in all runs.
 */

import { JOB_ERROR_LENGTH_MAX } from '../../../../api/queues.js';
import { isUnrecoverable, UnrecoverableError } from '../unrecoverable-error.js';
import { readMessage } from './failure.js';
import type { ErrorClass } from './types.js';
import { isDate, isRecord } from '../../../json.js';

const DEPTH_MAX = 5;
const FIELDS_MAX = 32;
/** If an error's JSON is longer than this, its deepest level is left out. */
const LENGTH_MAX = 8192;
/** HTTP clients attach their requests to errors, with the credentials. */
const OMITTED = /^(_.*|stack|config|options|req|request|socket|.*authorization|.*cookie)$/i;
const CLASSES = [TypeError, RangeError, SyntaxError, ReferenceError, URIError, AggregateError];
/** The field with the names of an error's classes, its own first. */
const LINEAGE = '$classes';

export function encodeError(thrown: unknown): string {
  const message = readMessage(thrown).slice(0, JOB_ERROR_LENGTH_MAX);
  let text = JSON.stringify({ message });
  for (let depth = 1; depth <= DEPTH_MAX && isRecord(thrown); depth += 1) {
    const deeper = JSON.stringify({ ...copyFields(thrown, depth, [thrown]), message });
    if (depth > 1 && deeper.length > LENGTH_MAX) break;
    text = deeper;
  }
  return text;
}

function copyValue(value: unknown, depth: number, parents: readonly unknown[]): unknown {
  if (typeof value === 'string') return value.slice(0, JOB_ERROR_LENGTH_MAX);
  if (value === null || isDate(value) || ['number', 'boolean'].includes(typeof value)) return value;
  if (typeof value !== 'object' || depth === 0 || parents.includes(value) || ArrayBuffer.isView(value))
    return undefined;
  const path = [...parents, value];
  if (!Array.isArray(value)) return copyFields(value, depth, path);
  return value.slice(0, FIELDS_MAX).map((item) => copyValue(item, depth - 1, path));
}

function copyFields(source: object, depth: number, path: readonly unknown[]): object {
  const names = new Set(['name', 'message', 'code', 'cause', 'errors']);
  // With the inherited ones, such as the `status` of a `Response`.
  for (const name in source) if (names.size < FIELDS_MAX && !OMITTED.test(name)) names.add(name);
  const fields: Record<string, unknown> = {};
  for (const name of names) {
    try {
      fields[name] = copyValue(Reflect.get(source, name), depth - 1, path);
    } catch {
      // Its getter has thrown.
    }
  }
  if (!(source instanceof Error)) return fields;
  const lineage: string[] = [];
  for (
    let type: unknown = source.constructor;
    typeof type === 'function' && type !== Error;
    type = Object.getPrototypeOf(type)
  )
    lineage.push(type.name);
  // A class that sets no name has inherited that of `Error`.
  if (fields['name'] === 'Error' && lineage[0]) fields['name'] = lineage[0];
  if (isUnrecoverable(source)) lineage.push('UnrecoverableError');
  return lineage.length === 0 ? fields : { ...fields, [LINEAGE]: lineage };
}

/** Uses the error's most specific class among `classes`, without running its constructor. */
export function decodeError(stored: unknown, classes: readonly ErrorClass[] = []): unknown {
  if (!isRecord(stored) || typeof stored['message'] !== 'string') return stored;
  const { [LINEAGE]: lineage, ...fields } = stored;
  const { name, message, cause, errors } = fields;
  const [type = Error] = [lineage, name]
    .flat()
    .flatMap(
      (one) =>
        [...classes, ...CLASSES].find((known) => known.name === one) ??
        (one === 'UnrecoverableError' ? UnrecoverableError : []),
    );
  if (cause !== undefined) fields['cause'] = decodeError(cause, classes);
  if (Array.isArray(errors)) fields['errors'] = errors.map((one) => decodeError(one, classes));
  return Object.setPrototypeOf(Object.assign(new Error(String(message)), fields), type.prototype as object);
}
