/**
 * Ava loads this before each test file, also in watch mode. It builds what is outdated, and lets
 * `test/NAME.ts` stand for `dist/test/NAME.js`. Tests always run compiled, since many of them start
 * programs and threads from `dist/`.
 */
import module from 'node:module';
import test from 'ava';
import { ensureBuilt, ROOT, withLock } from '../prepare.mjs';
import { resolve } from './resolve-compiled.mjs';

// The variable is set below `scripts/test.mjs`, and below a test that runs ava itself.
if (process.env.TEST_BUILT_ROOT !== ROOT) await withLock(ensureBuilt);
process.env.TEST_BUILT_ROOT = ROOT;

if (test.meta.file.endsWith('.ts')) {
  // Node.js 20 has only `register`, which Node.js 26 deprecates.
  if (module.registerHooks === undefined) module.register('./resolve-compiled.mjs', import.meta.url);
  else module.registerHooks({ resolve });
}
