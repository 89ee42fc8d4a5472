/**
 * Programs that worked keep working: the previous release's tests of the SDK, and the programs in
 * its manual, run against this build. `RELEASE=0.5.0` takes those of an earlier one.
 */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { startCluster } from '../../support/cluster.js';
import { shared } from '../../support/shared-fixture.js';
import { blocksOf } from '../../docs/blocks.js';
import { Reader } from '../../docs/reader.js';
import { needs, TERMINAL } from '../../support/needs.js';
import { programIn, run } from '../programs.js';
import { RELEASES } from '../releases.js';
import { checkOut, listTestFolders, writeSuite } from './checkout.js';
import { DIFFERENCES } from './differences.js';

const RUN_MS_MAX = 900_000;
/** The pages whose examples none of the release's tests of the SDK runs. */
const PAGES = [
  'README.md',
  ...['embedding', 'publish', 'web-application'].map((name) => `docs/applications/${name}.md`),
];
/** The handler of the web application, and its unit test. */
const SAVED_FILES = ['orders.mjs', 'orders.test.mjs'];

const version = process.env['RELEASE'] ?? Object.keys(RELEASES).at(-1)!;
const commit = new Map(Object.entries(RELEASES)).get(version);
if (commit === undefined || !(version in DIFFERENCES))
  throw new Error(`RELEASE must be one of ${Object.keys(DIFFERENCES).join(', ')}`);
const release = shared((scope) => checkOut(scope, commit));

for (const tests of listTestFolders(commit))
  test.serial(`${tests} of ${version} passes, but for the listed differences`, async (t) => {
    t.timeout(RUN_MS_MAX);
    const config = writeSuite(await release(), tests, Object.keys(DIFFERENCES[version] ?? {}));
    // It rejects with the report if a test fails.
    const report = await run(ROOT, [programIn(ROOT, 'ava'), '--config', config], { SUITES: 'false' });
    const passed = Number(/(\d+) tests passed/.exec(report)?.[1]);
    t.log(`${passed} tests passed`);
    t.true(passed > 50, report);
  });

needs(TERMINAL).serial(`the programs in the manual of ${version} print what they show`, async (t) => {
  t.timeout(RUN_MS_MAX);
  const [folder, cluster, reader] = [await release(), await startCluster(t, { nodes: 1 }), new Reader(t)];
  const programs = PAGES.map((page) => path.join(folder, page))
    .filter((page) => existsSync(page))
    .flatMap((page) => blocksOf(readFileSync(page, 'utf8')))
    .flatMap(({ language, attributes, text }) => {
      const file = attributes.get('file') ?? '';
      if (SAVED_FILES.includes(file)) return `\`\`\`js file=${file}\n${text}\n\`\`\``;
      const runs = (language === 'ts' && attributes.size === 0) || text.startsWith('node --test');
      return runs ? `\`\`\`${language}\n${text}\n\`\`\`` : [];
    });
  t.true(programs.length >= 10, `only ${programs.length} programs`);
  const page = path.join(folder, 'programs.md');
  writeFileSync(page, programs.join('\n'));
  for (const port of [8080, 8090, 8100])
    reader.addresses.assign(`localhost:${port}`, new URL(cluster.urls[0]!).host);
  await reader.enterClone();
  t.deepEqual(await reader.follow(path.relative(ROOT, page)), []);
});
