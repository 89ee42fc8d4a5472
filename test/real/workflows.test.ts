import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { run } from './programs.js';

test('actionlint finds nothing wrong with the workflows', async (t) => {
  const workflows = ['ci', 'frameworks', 'release', 'site'].map((name) => `.github/workflows/${name}.yml`);
  t.is(await run(ROOT, ['actionlint', ...workflows]), '');
});

test('a workflow builds the image', (t) => {
  t.regex(readFileSync(path.join(ROOT, '.github/workflows/ci.yml'), 'utf8'), /^ +- run: docker build /m);
});
