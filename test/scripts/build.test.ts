/** `scripts/build/`, in a project whose tools only say that they were called. */

import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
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

const COMPILE = `
  import { writeFileSync } from 'node:fs';
  import { run } from '../prepare.mjs';
  export const compileModules = (files) => writeFileSync('compiled', files.join(' ')) ?? run();
  export const writeDeclarations = run;`;

const STEPS: Readonly<Record<string, string>> = {
  SDK: 'sdk',
  modules: 'compile',
  schemas: 'schemas',
  native: 'vendor',
  programs: 'bundle',
  console: 'console',
  declarations: 'types',
  bill: 'audit',
};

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
  write('scripts/build/compile.mjs', COMPILE);
  for (const file of [...OUTPUTS, 'kv/a.ts']) write(file);
  /** Returns the steps that ran. */
  const build = (...options: string[]): string => {
    const args = ['scripts/build/main.mjs', '--outdated', ...options];
    const { stdout } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' });
    return (stdout.match(/(?<=^Building the )\w+/gm) ?? []).map((word) => STEPS[word]).join(' ');
  };
  const read = (file: string): string => readFileSync(path.join(cwd, file), 'utf8');
  return { write, read, build, remove: (file: string) => rmSync(path.join(cwd, file)) };
}

test('a build runs the steps whose input has changed, or that have failed', (t) => {
  const { write, read, build, remove } = createProject(t);
  t.is(build(), Object.values(STEPS).join(' '));
  t.is(build(), '');
  write('test/a.test.ts');
  t.is(build(), 'compile');
  t.is(read('compiled'), 'test/a.test.ts');
  write('api/a.ts');
  t.is(build(), 'sdk compile schemas bundle console types audit');
  remove('kv/a.ts');
  write('fails');
  t.is(build(), 'compile');
  remove('fails');
  t.is(build(), 'compile bundle audit');
});

longTest('a file is compiled again after a failure, and every file after a change of options', (t) => {
  const { write, read, build, remove } = createProject(t);
  build();
  for (const file of ['kv/b.ts', 'fails']) write(file);
  build();
  remove('fails');
  write('kv/c.ts');
  build();
  t.is(read('compiled'), 'kv/b.ts kv/c.ts');
  write('tsconfig.json');
  build();
  t.regex(read('compiled'), /^kv\/a.ts kv\/b.ts kv\/c.ts /);
});

longTest('npm start builds less, a full build adds the rest, and npm start then keeps it full', (t) => {
  const { write, read, build, remove } = createProject(t);
  remove('dist/sbom.cdx.json');
  write('test/a.test.ts');
  write('docs/openapi.json', '{ "components": { "schemas": { "Status": {} } } }');
  t.is(build('--minimal'), 'sdk compile schemas vendor bundle console');
  t.notRegex(read('compiled'), /a\.test/);
  t.is(read('dist/answer-schemas.json'), '{"Status":{}}');
  t.is(build('--minimal'), '');
  t.is(build(), 'sdk compile schemas bundle types audit');
  t.is(read('compiled'), 'test/a.test.ts');
  write('dist/sbom.cdx.json');
  t.is(build('--minimal'), '');
});
