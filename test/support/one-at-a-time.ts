/**
 * Imported first by each suite whose test files share a process. Otherwise ava would start all
 * their tests at once, and those with deadlines would wait for all the others.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';

let isRunning = false;
const waiting: (() => void)[] = [];

test.beforeEach(async () => {
  if (isRunning) await new Promise<void>((resolve) => waiting.push(resolve));
  isRunning = true;
});

test.afterEach.always(async () => {
  // Lets the process report results between tests that never wait.
  await nextTurn();
  isRunning = false;
  waiting.shift()?.();
});
