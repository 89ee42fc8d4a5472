/**
 * `npm test` runs generators, tables and simulations at a short size. `npm run test:long` adds each
 * `longTest`, and `npm run test:release` runs the whole files at the long size. They find the files
 * by their imports. So import this module in the test file itself, and pass the sizes to helpers.
 */

import test from 'ava';
import { leftOut, type Test } from './needs.js';

const isLong = process.env['TEST_SIZE'] === 'long';

/** Chooses by the size of this run, as in `const seeds = bySize({ short: 3, long: 30 })`. */
export function bySize<T>(choices: { readonly short: T; readonly long: T }): T {
  return isLong ? choices.long : choices.short;
}

/** All rows of a table at the long size. At the short size, the first and then every `step`th. */
export function thinOut<T>(rows: readonly T[], step: number): readonly T[] {
  return isLong ? rows : rows.filter((_, at) => at % step === 0);
}

/** The long list selects its tests by this end of their titles. */
const suffix = process.env['LONG_TEST_SUFFIX'] ?? '';

function addSuffix(declare: Test['serial']): Test['serial'] {
  return (title, body) => declare(title + suffix, body);
}

/** Declares a test that `npm test` leaves out: a large one, or a costly further case. */
export const longTest: Test = isLong
  ? Object.assign(addSuffix(test), { serial: addSuffix(test.serial) })
  : leftOut;

/** The places in the test files that have called `tableTest`. */
const tables = new Set<string | undefined>();

function splitRows(first: Test['serial'], further: Test['serial']): Test['serial'] {
  return (title, body) => {
    const caller = new Error().stack?.split('\n')[2];
    const declare = tables.has(caller) ? further : first;
    tables.add(caller);
    declare(title, body);
  };
}

/** For tests in a loop: the first is a plain test, and each further one is a `longTest`. */
export const tableTest: Test = Object.assign(splitRows(test, longTest), {
  serial: splitRows(test.serial, longTest.serial),
});
