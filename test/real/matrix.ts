/**
 * Some tests are repeated for each of several variants, such as package managers or releases of
 * Node.js. `npm run test:long` sets `MATRIX=reduced`, and declares them only for a few.
 * `npm run test:release` runs each test file that imports this module again, with all variants.
 */

import test from 'ava';
import { leftOut, type Test } from '../support/needs.js';

const matrix = process.env['MATRIX'] ?? 'full';
if (!['full', 'reduced'].includes(matrix))
  throw new Error(`MATRIX is "${matrix}"; set it to full or reduced`);

export const isFullMatrix = matrix === 'full';

/** All rows of a table before a release, and otherwise only its first one. */
export function firstOrAll<T>(rows: readonly T[]): readonly T[] {
  return isFullMatrix ? rows : rows.slice(0, 1);
}

/** Declares a costly further case, which `npm run test:long` leaves out. */
export const releaseTest: Test = isFullMatrix ? test : leftOut;
