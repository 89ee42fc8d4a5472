/** The tests of what depends on the release of Node.js, under every supported release. */

import { existsSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { installNode, programIn, run } from '../real/programs.js';

/** The oldest supported release, and the newest of each later line. */
const VERSIONS = ['20.19.0', '22', '24', '26'];

/** Native modules, the start of a node and of `npm start`, loading the SDK, and `execve`. */
const TEST_FILES = [
  'persistence/directory/choose-engine',
  'persistence/engine/engine',
  'persistence/state/disk-state-store',
  'server/engine',
  'real/slow/programs/npm-start',
  'client/modules',
  'client/keyv',
  'release/keyv-6',
  'apps/manager/manager',
  'apps/cli/config/replace',
].map((name) => path.join('dist/test', `${name}.test.js`));

for (const version of VERSIONS)
  test.serial(`engines, start-up and SDK work under Node.js ${version}`, async (t) => {
    // Ava ignores a file that doesn't exist.
    for (const file of TEST_FILES) t.true(existsSync(path.join(ROOT, file)), file);
    const { env } = await installNode(t, version);
    t.true((await run(ROOT, ['node', '--version'], env)).startsWith(`v${version}`));
    const command = [programIn(ROOT, 'ava'), '--no-color', ...TEST_FILES];
    // The short size omits most tests that start a process, including all of `server/engine`.
    t.regex(await run(ROOT, command, { ...env, TEST_SIZE: 'long' }), /\d+ tests passed/);
  });
