/** The engines that load under this Node.js, for suites that run on each. */

import type { Engine, EngineName } from '../../persistence/engine/engine.js';
import { ENGINE_NAMES } from '../../persistence/engine/engine.js';
import { EngineUnavailableError } from '../../persistence/errors.js';
import { loadEngine } from '../../persistence/engine/load-engine.js';
import { needs, onlyOn, type Test } from '../support/needs.js';

/** npm does not install the package `rocksdb`, so only the tests of `test/real/` ask for it. */
export const TESTED_ENGINES = ENGINE_NAMES.filter(
  (name) => name !== 'rocksdb' || process.env['WITH_ROCKSDB'] === 'true',
);

const loaded = await Promise.all(
  TESTED_ENGINES.map(async (name) => {
    try {
      return await loadEngine(name);
    } catch (error) {
      if (error instanceof EngineUnavailableError) return error;
      throw error;
    }
  }),
);

const skipped = new Set<Error>();

/** Declares a test that needs this engine. */
export function withEngine(name: EngineName): Test {
  // It is discontinued, and tested where someone has installed it.
  if (name === 'rocksdb')
    return onlyOn('Node.js 20 with the package rocksdb', engineNamed(name) !== undefined);
  return needs({ name: `the engine ${name}`, isMet: () => engineNamed(name) !== undefined });
}

/** Registers tests for each engine. */
export function onEachEngine(register: (engine: Engine) => void): void {
  for (const [at, engine] of loaded.entries()) {
    if (!(engine instanceof Error)) {
      register(engine);
    } else if (!skipped.has(engine)) {
      // Once, since the titles of a process are unique.
      skipped.add(engine);
      const name = TESTED_ENGINES[at]!;
      withEngine(name)(`the suites of ${name}`, (t) => t.fail(engine.message));
    }
  }
}

/** Undefined if it can't be loaded. */
export function engineNamed(name: EngineName): Engine | undefined {
  return loaded.find((engine) => !(engine instanceof Error) && engine.name === name) as Engine | undefined;
}

/** For tests that need any one engine: the default where it loads. */
export const anyEngine = ((): Engine => {
  const engine = loaded.find((each) => !(each instanceof Error));
  if (engine === undefined || engine instanceof Error) throw new Error('no engine can be loaded');
  return engine;
})();
