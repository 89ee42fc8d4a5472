/**
 * Keyv's own test suites, with the store for Keyv on a single node. The suite of Keyv 6 is not
 * published on npm; it runs if `KEYV_CLONE` names a clone of Keyv's repository.
 */

import { cpSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { startCluster } from '../../scripts/launcher/cluster.js';
import { installPackages, programIn, run } from '../real/programs.js';

const KEYV_CLONE = process.env['KEYV_CLONE'];

/** Runs `code` with Vitest in `folder`. It can call `store()` for a new store. */
async function runSuite(t: ExecutionContext, folder: string, code: string): Promise<void> {
  const cluster = await startCluster(1, folder);
  t.teardown(() => cluster.stop());
  const prelude = `
    import { Keyv } from 'keyv';
    import { KeyvQuorum } from ${JSON.stringify(import.meta.resolve('quorumkv-client/keyv'))};
    const store = () => new KeyvQuorum(${JSON.stringify(cluster.nodes[0]?.http)});`;
  writeFileSync(path.join(folder, 'store.test.js'), prelude + code);
  const output = await run(folder, [programIn(folder, 'vitest'), 'run', '--no-color']);
  t.regex(output, /Tests +\d{2,} passed/);
}

test.serial('the suite of Keyv 5 passes', async (t) => {
  await runSuite(
    t,
    await installPackages(t, ['keyv@5', '@keyv/test-suite@2.1.2']),
    `import * as test from 'vitest';
     import suite, { keyvIteratorTests } from '@keyv/test-suite';
     suite(test, Keyv, store);
     keyvIteratorTests(test, Keyv, store);`,
  );
});

if (KEYV_CLONE !== undefined)
  test.serial('the suite of Keyv 6 passes', async (t) => {
    const packages = ['keyv@6', 'vitest@4', '@faker-js/faker@10', 'bignumber.js@11', 'json-bigint@1'];
    const folder = await installPackages(t, packages);
    cpSync(path.join(KEYV_CLONE, 'core/test-suite/src'), path.join(folder, 'suite'), { recursive: true });
    await runSuite(
      t,
      folder,
      `import { it } from 'vitest';
       import { keyvIteratorTests, keyvTestSuite, storageTestSuite } from './suite/index.js';
       keyvTestSuite(it, Keyv, store);
       keyvIteratorTests(it, Keyv, store);
       storageTestSuite(it, store);
       // As Keyv uses the store.
       storageTestSuite(it, () => new Keyv({ store: store() }).store);`,
    );
  });
