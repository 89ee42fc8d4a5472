import path from 'node:path';
import { writeSuites } from './scripts/suites.mjs';

const SEED = './dist/test/seed.js';

/** The suites and files that take longest start first, so that none runs on alone at the end. */
const LONGEST = [
  ...['server', 'client', 'testing', 'server/http'],
  // The first two also build and pack what others need.
  ...['real/upgrade-data', 'real/packages', 'real/slow/integration'],
  ...['real/helm', 'real/slow/startup', 'real/upgrade', 'real/manual'],
  ...['real/node-releases', 'real/slow/cli', 'real/helm/recovery', 'real/runtimes', 'real/slow/failover'],
  ...['real/slow/simulation', 'real/slow/programs', 'real/previous-release/programs', 'real/overload'],
  ...['real/systems/windows', 'real/workflows', 'real/sweeps/watch-soak'],
];

function rank(file) {
  const stem = file.replace(/(\.test)?\.js$/, '');
  const at = LONGEST.findIndex((name) => stem.endsWith(path.join('test', name)));
  return at < 0 ? LONGEST.length : at;
}

/** `npm test` without arguments sets SUITES. Otherwise each test file has a process of its own. */
function suiteOptions() {
  return {
    files: writeSuites(import.meta.dirname, (file) => !file.startsWith('test/real/')),
    // It has a top-level await, and ava needs all tests of a process declared in one tick.
    require: [SEED, './dist/test/persistence/engines.js'],
    // A suite runs one test at a time, and often waits.
    concurrency: 4,
  };
}

/** `npm run test:real` runs the folders of `test/real/slow/` as suites. */
function realOptions() {
  const suites = writeSuites(import.meta.dirname, (file) => file.startsWith('test/real/slow/'));
  return { files: [...suites, 'dist/test/real/**/*.test.js'] };
}

/** So the sweeps, which never wait, run beside tests that often do. */
const byName = (a, b) => (path.basename(a) < path.basename(b) ? -1 : 1);

/**
 * Sends ava's own counts to `scripts/test.mjs`. Its TAP output won't do: that lacks the line of a
 * failed assertion, and ends the whole run at an error without a stack, such as a `ServiceError`.
 */
async function sendCounts({ events }) {
  for await (const { type, stats } of events) {
    if (type !== 'stats') continue;
    const failed = stats.failedTests + stats.failedHooks;
    const unfinished = [...stats.byFile].filter(([, file]) => file.remainingTests > 0).map(([name]) => name);
    process.send({ passed: stats.passedTests, failed, skipped: stats.skippedTests, unfinished });
  }
}

export default {
  files: ['dist/test/**/*.test.js'],
  require: [SEED],
  // Tests send signals, and load native modules that don't support threads.
  workerThreads: false,
  // Longer than the waits of tests, whose errors say more.
  timeout: '5m',
  // Most code of a test runs too seldom to be worth optimizing, which Node.js 20 does early.
  // Further threads for garbage collection only add work, since every CPU is busy.
  nodeArguments: process.versions.node.startsWith('20.')
    ? ['--interrupt-budget=300000', '--single-threaded-gc']
    : [],
  // One more than a small machine has CPUs, since tests of clusters often wait.
  concurrency: 3,
  sortTestFiles: (a, b) => rank(a) - rank(b) || byName(a, b),
  failWithoutAssertions: true,
  ...(process.connected && { nonSemVerExperiments: { observeRunsFromConfig: true }, observeRun: sendCounts }),
  ...(process.env.SUITES === 'true' && suiteOptions()),
  ...(process.env.SUITES === 'real' && realOptions()),
};
