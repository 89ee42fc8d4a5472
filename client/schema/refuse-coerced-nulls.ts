/** JSON makes null of an invalid `Date` and of `NaN`, and a schema may make 1970 or 0 of null. */

import type { Findings, Path } from '../json.js';
import { toComparable } from './fingerprint.js';
import { describeAt, groupByFieldOrRecord, readPath, writePath } from './paths.js';

const EPOCH = '1970-01-01T00:00:00.000Z';

/**
 * Throws if the schema has made a value of such a null in `text` that it does not make of the
 * original. So a field may stay null, be dropped, or get a fallback for null or invalid values.
 */
export function refuseCoercedNulls(
  nulls: Findings['nulls'],
  text: string,
  value: unknown,
  validate: (value: unknown) => unknown,
): void {
  if (nulls.length === 0) return;
  const output = toComparable(value);
  // A transform may have moved the field, so that only the date shows what has happened.
  const hasNewEpoch = JSON.stringify(output).split(EPOCH).length > text.split(EPOCH).length;
  const changed = nulls.filter(({ path, value: given }) => {
    const made = readPath(output, path);
    if (made === undefined) return hasNewEpoch;
    // Another object may be the date of a library, or may mean null.
    return typeof given === 'number' || given instanceof Date ? made !== null : made === EPOCH;
  });
  // `Number` and `Date` make the same of false as of null. A fallback such as `x ?? 0` does not.
  const isCoercion = (paths: readonly Path[]): boolean => {
    const probe = paths.reduce<unknown>((root, path) => writePath(root, path, false), JSON.parse(text));
    try {
      const made = toComparable(validate(probe));
      return paths.some(
        (path) => JSON.stringify(readPath(made, path)) === JSON.stringify(readPath(output, path)),
      );
    } catch {
      return false;
    }
  };
  const coercedPaths = new Set(
    groupByFieldOrRecord(changed.map(({ path }) => path))
      .filter(isCoercion)
      .flat(),
  );
  const coerced = changed.filter(
    ({ path, value: given }) =>
      coercedPaths.has(path) || (given instanceof Date && readPath(output, path) === EPOCH),
  );
  let [refused] = coerced;
  if (refused === undefined) return;
  const original = coerced.reduce<unknown>(
    (root, part) => writePath(root, part.path, part.value),
    JSON.parse(text),
  );
  try {
    const intended = toComparable(validate(original));
    refused = coerced.find(({ path }) => readPath(intended, path) === null);
  } catch {
    // The schema refuses the original.
  }
  if (refused === undefined) return;
  const what = typeof refused.value === 'number' ? String(refused.value) : 'an invalid date';
  throw new Error(
    describeAt(
      refused.path,
      `${what} becomes null in JSON, which the schema would coerce to a different value; pass a valid value`,
    ),
  );
}
