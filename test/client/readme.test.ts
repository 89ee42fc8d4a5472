/**
 * Every example of the client's pages is compiled and run, in order, as one program; `console.log`
 * prints what is shown. So are those of the pages on queues and steps, which the manual's reader
 * skips.
 */

import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { blocksOf } from '../docs/blocks.js';
import { bySize, longTest } from '../support/size.js';
import { checkProgram, examplesOf } from './check-program.js';

/** The declarations of the package and of Node.js take most of the time. */
const skipLibCheck = bySize({ short: true, long: false });

const readPrograms = (page: string) =>
  blocksOf(readFileSync(page, 'utf8')).filter(({ language }) => language === 'ts');

longTest('the examples compile and print what they show', async (t) => {
  const documented = readdirSync('client')
    .filter((name) => name.endsWith('.ts'))
    .flatMap((name) => examplesOf(readFileSync(join('client', name), 'utf8')));
  t.true(documented.length > 10);
  await checkProgram(
    t,
    [
      ...['README', 'RULES', 'STORES'].flatMap((page) => readPrograms(`client/${page}.md`)),
      ...documented.map((text) => ({ text: `{\n${text}\n}` })),
    ],
    { skipLibCheck },
  );
});

for (const page of ['queues', 'steps'])
  longTest(`the examples of the page about ${page} compile and print what they show`, (t) =>
    checkProgram(t, readPrograms(`docs/applications/${page}.md`), { skipLibCheck }),
  );

longTest('the examples of the guide to coordination compile and print what they show', (t) =>
  checkProgram(t, readPrograms('docs/applications/coordination.md'), { shownMin: 1, skipLibCheck }),
);
