/**
 * `npm test` runs generators, tables and simulations at a short size. `npm run test:long` runs the
 * tests that use this module again, at the long size. It finds them in the text of the test files.
 * So import it in the test file itself, and pass the sizes on to helpers.
 */

import test from 'ava';
import type { Test } from './needs.js';

const isLong = process.env['TEST_SIZE'] === 'long';

/** Chooses by the size of this run, as in `const seeds = bySize({ short: 3, long: 30 })`. */
export function bySize<T>(choices: { readonly short: T; readonly long: T }): T {
  return isLong ? choices.long : choices.short;
}

/** All rows of a table at the long size. At the short size, the first and then every `step`th. */
export function thinOut<T>(rows: readonly T[], step: number): readonly T[] {
  return isLong ? rows : rows.filter((_, at) => at % step === 0);
}

const leaveOut = (): void => undefined;

/** Declares a test that only the long list runs: a large one, or a costly further case. */
export const longTest: Test = isLong ? test : Object.assign(() => undefined, { serial: leaveOut });
