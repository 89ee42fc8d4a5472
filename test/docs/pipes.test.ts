/** The reader's shell has `pipefail`, so following a page does not show that it lacks it. */

import { readdirSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { blocksOf, readPage } from './blocks.js';

/** Without input, `grep` fails itself. `source` is that of fish, which has no `pipefail`. */
const PIPE_FROM_KV = /\bkv [^|\n]* \| (?!grep |source\b)/;

test('no pipe of the manual hides a failure of kv', (t) => {
  const pages = readdirSync(path.join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md') && !name.startsWith('site'))
    .map((name) => path.join('docs', name));
  const pipes = ['README.md', ...pages].flatMap((page) =>
    blocksOf(readPage(page))
      .filter(({ text }) => PIPE_FROM_KV.test(text))
      .map(({ text, line }) => ({ text, where: `${page}:${line}` })),
  );
  t.not(pipes.length, 0);
  t.deepEqual(
    pipes.filter(({ text }) => !text.includes('pipefail')).map(({ where }) => where),
    [],
  );
});
