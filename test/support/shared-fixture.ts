/** Fixtures that the tests of a file share, since starting a node costs CPU time. */

import test from 'ava';

/** The part of a test's context that cleaning up needs. */
export interface Scope {
  teardown(teardown: () => unknown): void;
}

/** The teardowns of the current fixture. */
let teardowns: (() => unknown)[] = [];
let owner: object | undefined;

async function cleanUp(): Promise<void> {
  const [...latest] = teardowns;
  teardowns = [];
  for (const teardown of latest.toReversed()) await teardown();
}

/**
 * Declares a fixture, at the top level of a file. It is created on first use, and cleaned up after
 * the last test, or when another fixture is used in the same process.
 */
export function shared<T>(create: (scope: Scope) => Promise<T>): () => Promise<T> {
  const self = {};
  let created: Promise<T> | undefined;
  test.after.always(cleanUp);
  return async () => {
    if (owner !== self) {
      owner = self;
      await cleanUp();
      created = create({ teardown: (teardown) => void teardowns.push(teardown) });
    }
    return created!;
  };
}
