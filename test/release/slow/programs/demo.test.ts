/** `npm run demo`, and with it the cluster and the report that `npm run chaos` shares. */

import { spawnSync } from 'node:child_process';
import test from 'ava';

test('the demo succeeds and ends with 0', (t) => {
  const args = ['dist/scripts/demo.js'];
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 100_000 });
  t.is(status, 0, stdout);
  t.true(stdout.includes('ok get colour: no such key'), stdout);
  t.true(stdout.endsWith('Everything worked as expected.\n'), stdout);
});
