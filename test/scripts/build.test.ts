/** `scripts/build/`, in a project whose tools only say that they were called. */

import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { longTest } from '../support/size.js';

/** One process for each tool would take most of the time. */
const PREPARE = `
  import { existsSync } from 'node:fs';
  export const ROOT = process.cwd();
  export const INSTALLED = 'node_modules/.package-lock.json';
  export const OUTPUTS = [];
  export const removeOrphans = () => false;
  export const withLock = (action) => action();
  export const run = () => Number(existsSync('fails'));`;

const STEPS = ['sdk', 'compile', 'schemas', 'vendor', 'bundle', 'console', 'types', 'audit'];

const OUTPUTS = [
  'client/dist/index.mjs',
  'dist/server/a',
  'dist/types/a',
  'dist/answer-schemas.json',
  'dist/vendor/a',
  'dist/bundle/a',
  'dist/ui/index.html',
  'dist/sbom.cdx.json',
];

function createProject(t: ExecutionContext) {
  const cwd = mkdtempSync(path.join(tmpdir(), 'quorumkv-build-'));
  t.teardown(() => rmSync(cwd, { recursive: true }));
  let edits = 0;
  const write = (file: string, text = ' '.repeat((edits += 1))): void => {
    mkdirSync(path.dirname(path.join(cwd, file)), { recursive: true });
    writeFileSync(path.join(cwd, file), text);
  };
  cpSync(path.join(ROOT, 'scripts/build'), path.join(cwd, 'scripts/build'), { recursive: true });
  write('scripts/prepare.mjs', PREPARE);
  write(
    'scripts/build/compile.mjs',
    `export { run as compileModules, run as writeDeclarations } from '../prepare.mjs';`,
  );
  for (const file of [...OUTPUTS, 'kv/a.ts']) write(file);
  /** Returns the steps that ran. */
  const build = (...testFiles: string[]): string => {
    const args = ['scripts/build/main.mjs', '--outdated', ...testFiles];
    const { stdout } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' });
    const numbers = stdout.match(/(?<=^Building .* \(step )\d(?= of 8\))/gm) ?? [];
    return numbers.map((number) => STEPS[Number(number) - 1]).join(' ');
  };
  t.is(build(), STEPS.join(' '));
  return { write, build, remove: (file: string) => rmSync(path.join(cwd, file)) };
}

test('a build runs the steps whose input has changed, or that have failed', (t) => {
  const { write, build, remove } = createProject(t);
  t.is(build(), '');
  write('test/a.test.ts');
  t.is(build(), 'compile');
  write('api/a.ts');
  t.is(build(), 'sdk compile schemas bundle console audit');
  remove('kv/a.ts');
  write('fails');
  t.is(build(), 'compile');
  remove('fails');
  t.is(build(), 'compile bundle audit');
});

longTest('a test file gets the programs only if it might use them, and never outdated ones', (t) => {
  const { write, build } = createProject(t);
  write('dist/test/a.test.js', "import '../kv/a.js';");
  write('dist/kv/a.js', "const url = '/ui/';");
  write('kv/a.ts');
  t.is(build('test/a.test.ts'), 'compile');

  write('dist/test/b.test.js', "new URL('./helper.js', import.meta.url);");
  for (const code of ["resolve('bin/kv.js')", "import 'node:child_process'", 'import(name)']) {
    write('dist/test/helper.js', code);
    t.regex(build('test/a.test.ts', 'test/b.test.ts'), /bundle audit$/, code);
    write('kv/a.ts');
  }
});
