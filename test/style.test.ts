/** Rules of the source that the linter has no word for. */

import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../scripts/launcher/cluster.js';

const FOLDERS = readdirSync(ROOT, { withFileTypes: true })
  .filter((entry) => entry.isDirectory() && !/^(\.|data$|dist|node_modules$)/.test(entry.name))
  .map(({ name }) => name);

test('the picture of the architecture has every folder, above those that it may import', (t) => {
  const [, picture = ''] = readFileSync(path.join(ROOT, 'docs/internals/architecture.md'), 'utf8').split(
    '```',
  );
  const rows = picture.split('\n').map((line): string[] => line.match(/[\w-]+(?=\/ )/g) ?? []);
  // A checkout may have further folders, such as those of backups or coverage.
  const hasSource = (name: string): boolean =>
    readdirSync(path.join(ROOT, name), { recursive: true, encoding: 'utf8' }).some((file) =>
      file.endsWith('.ts'),
    );
  t.deepEqual(
    rows.flat().sort(),
    FOLDERS.filter((name) => rows.flat().includes(name) || hasSource(name)).sort(),
  );
  const { forbidden } = createRequire(import.meta.url)(path.join(ROOT, '.dependency-cruiser.cjs')) as {
    forbidden: { name: string; to: { path: string } }[];
  };
  for (const [at, row] of rows.entries())
    for (const folder of row) {
      const refused = new RegExp(forbidden.find(({ name }) => name === `folder-${folder}`)!.to.path);
      t.deepEqual(
        rows.flat().filter((other) => !refused.test(`${other}/`)),
        rows.slice(at + 1).flat(),
        folder,
      );
    }
});

test('each module has a folder of tests', (t) => {
  const tested = readdirSync(path.join(ROOT, 'test'));
  const modules = FOLDERS.filter(
    (name) =>
      !/^(api|examples|test)$/.test(name) &&
      readdirSync(path.join(ROOT, name)).some((file) => file.endsWith('.ts')),
  );
  t.true(modules.includes('state-machine'));
  t.deepEqual(
    modules.filter((name) => !tested.includes(name)),
    [],
  );
});

test('the core is synchronous: same inputs, same outputs, in one step', (t) => {
  for (const folder of ['raft', 'membership', 'state-machine']) {
    for (const name of readdirSync(path.join(ROOT, folder), { recursive: true, encoding: 'utf8' })) {
      if (!name.endsWith('.ts') || (folder === 'membership' && name.startsWith('lifecycle'))) continue;
      const source = readFileSync(path.join(ROOT, folder, name), 'utf8');
      const code = source.replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
      t.notRegex(code, /(?<!')\b(?:async|await)\b/, `${folder}/${name}`);
    }
  }
});

test('a folder of the source has at most thirty files of code', (t) => {
  const counts = new Map<string, number>();
  for (const top of FOLDERS.filter((name) => name !== 'test')) {
    for (const file of readdirSync(path.join(ROOT, top), { recursive: true, encoding: 'utf8' })) {
      if (!/\.(tsx?|m?js)$/.test(file) || /(^|\/)(dist|node_modules)\b/.test(file)) continue;
      const folder = path.join(top, path.dirname(file));
      counts.set(folder, (counts.get(folder) ?? 0) + 1);
    }
  }
  t.true(counts.has('raft'));
  t.deepEqual(
    [...counts].filter(([, count]) => count > 30),
    [],
  );
});

test('no test passes by itself, or is skipped without a reason', (t) => {
  const tests = path.join(ROOT, 'test');
  const files = readdirSync(tests, { recursive: true, encoding: 'utf8' }).filter(
    (file) => file.endsWith('.ts') && file !== path.join('support', 'needs.ts'),
  );
  const forbidden = /\bt\.pass\(|\b(?:test|serial)\.(?:skip|todo|failing|only)\b|\bt\.\w+\.skip\(/;
  t.true(files.includes('style.test.ts'));
  t.deepEqual(
    files.filter((file) => forbidden.test(readFileSync(path.join(tests, file), 'utf8'))),
    [],
    'assert what the test is about, and declare what it needs with test/support/needs.ts',
  );
});

test('only the tests in test/real/ and test/release/ need more than npm installs', (t) => {
  const tests = path.join(ROOT, 'test');
  const declaresNeeds = (file: string) => /\bneeds\(/.test(readFileSync(path.join(tests, file), 'utf8'));
  t.deepEqual(
    readdirSync(tests, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.test.ts') && !/^(real|release)\b/.test(file))
      .filter(declaresNeeds),
    [],
  );
});
