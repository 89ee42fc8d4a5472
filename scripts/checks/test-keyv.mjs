/**
 * `npm run test:keyv [-- REPOSITORY]`: runs the official test suites of Keyv 5 and 6 with the store
 * for Keyv, on a single node. Their packages are installed into a temporary directory. The suite of
 * Keyv 6 is not published: it comes from a clone of Keyv's repository, or of the given one.
 */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { npmCommand, prepare, ROOT, run, temporaryFolder } from '../prepare.mjs';

const [repository = 'https://github.com/jaredwray/keyv.git'] = process.argv.slice(2);
const STORE = pathToFileURL(path.join(ROOT, 'client/dist/keyv.mjs')).href;

/** The packages, and the code of a vitest file. The suites need a new `store()` each time. */
const SUITES = [
  {
    packages: ['keyv@5', '@keyv/test-suite@2.1.2'],
    test: `
      import * as test from 'vitest';
      import suite, { keyvIteratorTests } from '@keyv/test-suite';
      suite(test, Keyv, store);
      keyvIteratorTests(test, Keyv, store);`,
  },
  {
    packages: ['keyv@6', 'vitest@4', '@faker-js/faker@10', 'bignumber.js@11', 'json-bigint@1'],
    sources: 'core/test-suite/src',
    test: `
      import { it } from 'vitest';
      import { keyvIteratorTests, keyvTestSuite, storageTestSuite } from './suite/index.js';
      keyvTestSuite(it, Keyv, store);
      keyvIteratorTests(it, Keyv, store);
      storageTestSuite(it, store);
      // As Keyv uses the store.
      storageTestSuite(it, () => new Keyv({ store: store() }).store);`,
  },
];

const directory = temporaryFolder('keyv');

async function runOrThrow(command, options) {
  if ((await run(command, options)) !== 0) throw new Error(`failed: ${command.join(' ')}`);
}

async function install({ packages, sources, test }, endpoint) {
  const home = path.join(directory, packages[0]);
  mkdirSync(home);
  writeFileSync(path.join(home, 'package.json'), '{"type": "module"}');
  // Only tests of other stores need compiled dependencies.
  await runOrThrow(
    npmCommand(['install', '--prefix', home, '--ignore-scripts', '--loglevel=error', ...packages]),
  );
  if (sources !== undefined) {
    const clone = path.join(directory, 'clone');
    await runOrThrow(['git', 'clone', '--quiet', '--depth=1', repository, clone]);
    cpSync(path.join(clone, sources), path.join(home, 'suite'), { recursive: true });
  }
  const store = `
    import { Keyv } from 'keyv';
    import { KeyvQuorum } from ${JSON.stringify(STORE)};
    const store = () => new KeyvQuorum(${JSON.stringify(endpoint)});`;
  writeFileSync(path.join(home, 'store.test.js'), store + test);
  return home;
}

await prepare();
const { startCluster } = await import('../../dist/bench/systems/cluster.js');
const cluster = await startCluster(1, directory);
try {
  for (const suite of SUITES) {
    console.log(`\n== ${suite.packages[0]}`);
    const home = await install(suite, cluster.nodes[0].http);
    const vitest = path.join(home, 'node_modules/vitest/vitest.mjs');
    if ((await run([process.execPath, vitest, 'run', '--root', home])) !== 0) process.exitCode = 1;
  }
} finally {
  await cluster.stop();
}
