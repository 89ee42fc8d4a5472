import { execFileSync } from 'node:child_process';
import { statSync } from 'node:fs';
import path from 'node:path';

// The tests start the bundled programs; after `tsc` alone, those are outdated.
const changedMs = (file) => statSync(new URL(file, import.meta.url), { throwIfNoEntry: false })?.mtimeMs ?? 0;
if (changedMs('dist/bundle/LICENSES.txt') < changedMs('dist/.tsbuildinfo')) {
  execFileSync(process.execPath, ['scripts/bundle.mjs'], { cwd: import.meta.dirname, stdio: 'inherit' });
}

/** The long tests run first, so that none runs alone at the end while other CPUs are idle. */
const LONG =
  /[\\/+](bench|cli|client|integration|linearizability|main|server-http|server\.test|simulation|soak|startup|sweep)\b/;
/** By name, so that simulations, which never wait, run beside tests of clusters, which often do. */
const byName = (a, b) => (path.basename(a) < path.basename(b) ? -1 : 1);

export default {
  files: ['dist/test/**/*.test.js'],
  // The rocksdb binding can only be loaded once per process, which rules out a thread per file.
  workerThreads: false,
  timeout: '2m',
  // Most code of a test runs too seldom to be worth optimizing, which Node.js 20 does early.
  // Further threads for garbage collection only add work, since every CPU is busy.
  nodeArguments: process.versions.node.startsWith('20.')
    ? ['--interrupt-budget=300000', '--single-threaded-gc']
    : [],
  // One more than a small machine has CPUs, since tests of clusters often wait.
  concurrency: 3,
  sortTestFiles: (a, b) => LONG.test(b) - LONG.test(a) || byName(a, b),
  failWithoutAssertions: true,
};
