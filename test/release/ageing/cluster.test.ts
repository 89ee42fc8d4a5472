/** The short form of `npm run bench -- ageing`, which exits with 1 if a verdict fails. */

import { readdirSync } from 'node:fs';
import test from 'ava';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { installNode, run, temporaryFolder } from '../../real/programs.js';

test('a quiet cluster stays small, also while a member is down', async (t) => {
  // Its pools of buffers have 64 KiB, so a slice that is kept costs eight times as much as on 20.
  const { env } = await installNode(t, '24');
  const dir = temporaryFolder(t);
  const sizes = ['--minutes', '6', '--speed', '30'];
  const output = await run(
    ROOT,
    ['node', 'dist/scripts/bench/main.js', 'ageing', ...sizes, '--dir', dir],
    env,
  );
  t.is(output.match(/^ok: /gm)?.length, 6, output);
  t.is(output.match(/^\| 3\.0 \| node/gm)?.length, 2, 'a member is down in the middle');
  t.is(output.match(/^\| 6\.0 \| node/gm)?.length, 3, 'it is back at the end');
  t.regex(output, /^\| backups \| archive \| [1-9]/m);
  t.deepEqual(readdirSync(dir), [], 'nothing is left behind');
});
