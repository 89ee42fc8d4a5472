const SEED = './dist/test/seed.js';

/** `scripts/test.mjs` joins test files into suites, and gives one of them to each ava. */
const suite = process.argv.find((arg) => arg.startsWith('dist/suites/'));

/** It has a top-level await, and ava needs all tests of a process declared in one tick. */
const ENGINES = './dist/test/persistence/engines.js';

const SENT_EVENTS = new Set(['declared-test', 'selected-test', 'test-passed', 'test-failed']);

/**
 * Sends ava's own events to `scripts/test.mjs`. Its TAP output won't do: that lacks the line of a
 * failed assertion, and ends the whole run at an error without a stack, such as a `ServiceError`.
 */
async function sendEvents({ events }) {
  for await (const { type, title, skip, todo } of events)
    if (SENT_EVENTS.has(type)) process.send({ type, title, skip, todo });
}

export default {
  files: [suite ?? 'dist/test/**/*.test.js'],
  require: suite === undefined || suite.includes('/real/') ? [SEED] : [SEED, ENGINES],
  // Tests send signals, and load native modules that don't support threads.
  workerThreads: false,
  // Longer than the waits of tests, whose errors say more. `scripts/test.mjs` has its own limit.
  timeout: process.connected ? '24h' : '5m',
  // Most code of a test runs too seldom to be worth optimizing, which Node.js 20 does early.
  // Further threads for garbage collection only add work, since every CPU is busy.
  nodeArguments: process.versions.node.startsWith('20.')
    ? ['--interrupt-budget=300000', '--single-threaded-gc']
    : [],
  // One more than a small machine has CPUs, since tests of clusters often wait.
  concurrency: 3,
  failWithoutAssertions: true,
  ...(process.connected && { nonSemVerExperiments: { observeRunsFromConfig: true }, observeRun: sendEvents }),
};
