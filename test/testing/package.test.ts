/** Everything that `quorumkv/testing` and `quorumkv/node` import is in the package. */

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';

/** The files that a compiled file or its types import, relative to the root. */
function reached(file: string, found = new Set<string>()): Set<string> {
  if (found.has(file)) return found;
  found.add(file);
  const text = readFileSync(path.join(ROOT, file), 'utf8');
  for (const [, target = ''] of text.matchAll(/(?:from|import) '(\.[^']+)'/g))
    reached(
      path.join(path.dirname(file), file.endsWith('.d.ts') ? target.replace(/\.js$/, '.d.ts') : target),
      found,
    );
  return found;
}

test('the package contains everything that it needs', (t) => {
  const args = ['pack', '--dry-run', '--json', '--ignore-scripts'];
  const output = execFileSync('npm', args, {
    cwd: ROOT,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const [packed] = JSON.parse(output.slice(output.indexOf('['))) as { files: { path: string }[] }[];
  const files = new Set(packed?.files.map((file) => file.path));
  const needed = [
    ...reached('dist/bundle/testing.js'),
    ...reached('dist/apps/testing/index.d.ts'),
    ...reached('dist/server/embedded/index.d.ts'),
  ];
  t.true(needed.includes('dist/apps/testing/faults/fault-kinds.d.ts'));
  t.deepEqual(
    needed.filter((file) => !files.has(file)),
    [],
  );
  t.false(files.has('dist/apps/testing/cluster/cluster.js'), 'it is in the bundle');
});

test('every package that the programs import is declared as a dependency', (t) => {
  const manifest = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as Record<
    string,
    object
  >;
  const declared = ['dependencies', 'optionalDependencies', 'peerDependencies'].flatMap((field) =>
    Object.keys(manifest[field] ?? {}),
  );
  const folder = path.join(ROOT, 'dist/bundle');
  const imported = readdirSync(folder)
    .flatMap((file) => [
      ...readFileSync(path.join(folder, file), 'utf8').matchAll(
        /(?:^import .*?|\bimport\()"((?:@[\w-]+\/)?\w[^"/]*)/gm,
      ),
    ])
    .map(([, name = '']) => name);
  t.true(imported.includes('koa'));
  t.deepEqual(
    imported.filter((name) => !isBuiltin(name) && !declared.includes(name) && name !== 'quorumkv'),
    [],
  );
});
