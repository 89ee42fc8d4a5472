/**
 * Ava loads this before every test file, so that a property test without a seed of its own tries
 * the same inputs in every run. `SEED=7 npm test` tries others.
 */

import fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env['SEED'] ?? 1) });
