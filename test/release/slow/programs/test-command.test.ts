/** `scripts/test.mjs` and plain ava, in a small project whose build only copies its files. */

import { spawn, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { waitFor } from '../../../support/wait-for.js';
import { temporaryFolder } from '../../../real/programs.js';

const PREPARE = `
  import { cpSync, readdirSync } from 'node:fs';
  export { PrepareError, ROOT, npmCommand, run, withLock } from './real-prepare.mjs';
  export const ensureInstalled = () => {};
  export function ensureBuilt() {
    for (const name of readdirSync('test', { recursive: true }))
      if (name.endsWith('.ts')) cpSync('test/' + name, 'dist/test/' + name.replace(/ts$/, 'js'));
  }`;
const LISTS = `
  export const SUITES = { both: ['one', 'two'] };
  export const LONGEST = [];
  export const [BACKGROUND, WHOLE, REDUCED_SIZES] = [[], ['two'], {}];`;
const TESTS = {
  'one/a': "test('quiet', (t) => t.true((console.error('a warning'), true)));",
  'two/b': `test("it's mended", (t) => t.true(existsSync('dist/mended')));`,
  'release/first': "test('first', (t) => t.true(existsSync('dist')));",
  'release/second': "test('second', (t) => t.true(existsSync('dist/mended')));",
};

function createProject(t: ExecutionContext) {
  const cwd = temporaryFolder(t);
  const write = (file: string, text = ''): void => {
    mkdirSync(path.dirname(path.join(cwd, file)), { recursive: true });
    writeFileSync(path.join(cwd, file), text);
  };
  for (const file of [
    'ava.config.js',
    'bin',
    'scripts/build',
    'scripts/checks',
    'scripts/test.mjs',
    'scripts/tests',
    'dist/test/support/one-at-a-time.js',
    'dist/test/support/needs.js',
    'dist/test/support/size.js',
  ])
    cpSync(path.join(ROOT, file), path.join(cwd, file), { recursive: true });
  cpSync(path.join(ROOT, 'scripts/prepare.mjs'), path.join(cwd, 'scripts/real-prepare.mjs'));
  cpSync(path.join(ROOT, 'package.json'), path.join(cwd, 'package.json'));
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(cwd, 'node_modules'));
  write('.gitignore', 'dist\nnode_modules\n');
  write('scripts/prepare.mjs', PREPARE);
  write('scripts/tests/lists.mjs', LISTS);
  for (const file of ['support/seed', 'persistence/engines']) write(`dist/test/${file}.js`);
  for (const [name, code] of Object.entries(TESTS))
    write(`test/${name}.test.ts`, `import { existsSync } from 'node:fs'; import test from 'ava'; ${code}`);
  const shell = (command: string) => spawnSync('sh', ['-c', command], { cwd, encoding: 'utf8' });
  return { cwd, write, shell };
}

test('a failure names its file and a command that repeats it, and a success prints no details', (t) => {
  const { write, shell } = createProject(t);
  const failed = shell('npm test');
  t.is(failed.status, 1);
  t.regex(failed.stdout, /^1 passed, 1 failed, 0 skipped$/m);
  t.notRegex(failed.stdout, /quiet|todo/);
  const [, repeat = ''] = /^ +(npm test -- test\/two\/b\.test\.ts .*)$/m.exec(failed.stdout) ?? [];
  t.regex(shell(repeat).stdout, /it's mended.*^0 passed, 1 failed/ms);

  write('dist/mended');
  const passed = shell('npm test');
  t.is(passed.status, 0);
  t.regex(passed.stdout, /^ok \[1\/1\] both \(2 tests, /m);
  t.notRegex(passed.stdout + passed.stderr, /a warning/);
});

test('plain ava runs the present source: by either path of a test, and in watch mode', async (t) => {
  const { cwd, write, shell } = createProject(t);
  const [ava, file] = ['node_modules/.bin/ava', 'test/one/a.test.ts'];
  const setTitle = (title: string) => write('test/title.ts', `export const title = '${title}';`);
  write(file, "import test from 'ava'; import { title } from '../title.js'; test(title, (t) => t.is(1, 1));");
  for (const [at, name] of [path.join(cwd, file), 'dist/test/one/a.test.js'].entries()) {
    setTitle(`edit ${at}`);
    t.regex(shell(`${ava} ${name}`).stdout, new RegExp(`edit ${at}.*1 test passed`, 's'));
  }

  let output = '';
  // Ava refuses to watch in CI, and stops at the end of its input.
  const watcher = spawn(process.execPath, [ava, '--watch', file], {
    cwd,
    env: { ...process.env, CI: 'false' },
  });
  t.teardown(() => watcher.kill());
  watcher.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  await waitFor('the first run', () => output.includes('1 test passed'));
  setTitle('edit 2');
  await waitFor('a run of the edit', () => /edit 2.*1 test passed/s.test(output));
});

test('the long list adds the long tests and some whole files, and a release the long sizes', (t) => {
  const { write, shell } = createProject(t);
  const lines = [
    "import test from 'ava';",
    "import { bySize, longTest } from '../support/size.js';",
    "test('sized', (t) => t.is(bySize({ short: 1, long: 2 }), 2));",
    "longTest('long', (t) => t.is(process.env.TEST_SIZE, 'long'));",
    "longTest.serial('broken', (t) => t.fail());",
  ];
  write('test/one/a.test.ts', lines.join('\n'));
  write('dist/mended');
  const { stdout } = shell('node scripts/test.mjs long');
  t.regex(stdout, /^ok .* both-whole \(1 test, /m);
  t.regex(stdout, /a\.test\.ts --match 'broken'\n+2 passed, 1 failed, 0 skipped$/m);
  t.regex(shell('node scripts/test.mjs release --only both').stdout, /^2 passed, 1 failed, 0 skipped$/m);
});

test('the release tests go on where they stopped, and start again after a change', (t) => {
  const { cwd, write, shell } = createProject(t);
  t.is(
    shell('git init -q && git add . && git -c user.name=t -c user.email=t@example.com commit -qm t').status,
    0,
  );
  const release = (options = '') => {
    const { stdout, status } = shell(`node scripts/test.mjs release ${options}`);
    return [status, ...(stdout.match(/(?<=\] release\/)\w+/g) ?? []).toSorted()];
  };
  t.deepEqual(release('--minutes 0.000001'), [1]);
  t.deepEqual(release(), [1, 'first', 'second']);
  t.deepEqual(release(), [1, 'second']);
  write('test/new-helper.ts');
  t.deepEqual(release(), [1, 'first', 'second']);
  write('dist/mended');
  t.deepEqual(release(), [0, 'second']);
  rmSync(path.join(cwd, 'dist/mended'));
  t.deepEqual(release(), [1, 'first', 'second']);
});
