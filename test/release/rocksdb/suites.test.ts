/** The tests that run on each engine, on the package `rocksdb`. */

import { ROOT } from '../../../scripts/launcher/cluster.js';
import { withEngine } from '../../persistence/engines.js';
import { programIn, run } from '../../real/programs.js';

const FILES = ['dist/test/persistence/**/*.test.js', 'dist/test/server/engine.test.js'];
const ONLY_ROCKSDB = ['--match=*rocksdb*', '--match=!*rocksdb-native*'];

withEngine('rocksdb')('the package rocksdb passes the suites of engines', async (t) => {
  const command = [programIn(ROOT, 'ava'), '--no-color', ...ONLY_ROCKSDB, ...FILES];
  // The short size runs the tests of kills and failed writes only on the first engine.
  t.regex(await run(ROOT, command, { TEST_SIZE: 'long' }), /\d{2,} tests passed/);
});
