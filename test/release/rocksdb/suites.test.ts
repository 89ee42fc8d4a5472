/** The tests that `npm test` runs on each engine, on the package `rocksdb`. */

import { ROOT } from '../../../scripts/launcher/cluster.js';
import { withEngine } from '../../persistence/engines.js';
import { programIn, run } from '../../real/programs.js';

const FILES = ['dist/test/persistence/**/*.test.js', 'dist/test/server/engine.test.js'];
const ONLY_ROCKSDB = ['--match=*rocksdb*', '--match=!*rocksdb-native*'];

withEngine('rocksdb')('the package rocksdb passes the suites of engines', async (t) => {
  const command = [programIn(ROOT, 'ava'), '--no-color', ...ONLY_ROCKSDB, ...FILES];
  t.regex(await run(ROOT, command), /\d{2,} tests passed/);
});
