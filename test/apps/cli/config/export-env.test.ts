import { spawnSync } from 'node:child_process';
import { readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import fc from 'fast-check';
import { formatEnvLine, isPortable } from '../../../../apps/cli/config/formats/format-env.js';
import { parseSettings } from '../../../../apps/cli/config/read-settings.js';
import { directory, kv } from '../kv.js';
import { TOKEN, startScene } from './scene.js';
import { longTest } from '../../../support/size.js';

/** A shell that runs any of these leaves a file behind, or complains. */
const COMMANDS = ['$(>ran)', '`>ran`', ';>ran', '\n>ran\n'];
const anyValue = fc.string({
  unit: fc.constantFrom(...Array.from("''\"`\\\n\r\t #$=:~*!anrü\u2028"), '${A}', '\nB=', ...COMMANDS),
  maxLength: 6,
});

function formatAccepted(values: readonly string[]) {
  return values.flatMap((value, at) => {
    const line = formatEnvLine(`K${at}`, value);
    return line === undefined ? [] : { name: `K${at}`, value, line };
  });
}

/** Sources the `api.env` of a folder, with no program on the path. */
function source(shell: string, cwd: string, names: readonly string[]) {
  const script = `PATH=.; . ./api.env; printf '%s\\0' ${names.map((name) => `"$${name}"`).join(' ')}`;
  const { stdout, stderr } = spawnSync(shell, ['-c', script], { cwd, encoding: 'utf8', stdio: ['ignore'] });
  return { values: stdout.split('\0').slice(0, -1), stderr, files: readdirSync(cwd) };
}

test('the lines of a .env export are read back unchanged, whatever stands beside them', async (t) => {
  const property = fc.asyncProperty(fc.array(anyValue), async (values) => {
    const entries = formatAccepted(['first', ...values]);
    const read = await parseSettings('api.env', entries.map(({ line }) => line).join(''));
    t.deepEqual(
      [...read.values],
      entries.map(({ name, value }) => [name, value]),
    );
  });
  await fc.assert(property, { numRuns: 200 });
});

longTest('a shell that sources a .env export gets its values, and runs none of them', async (t) => {
  const folder = await directory(t);
  const entries = formatAccepted(fc.sample(anyValue, 2000));
  t.true(entries.length > 1000);
  writeFileSync(path.join(folder, 'api.env'), entries.map(({ line }) => line).join(''));
  const names = entries.map(({ name }) => name);
  const values = entries.map(({ value, line }) => (isPortable(line) ? value : value.replaceAll('\r', '\\r')));
  for (const shell of ['sh', 'bash'])
    t.deepEqual(source(shell, folder, names), { values, stderr: '', files: ['api.env'] });
});

test('a .env export refuses what has no harmless spelling', (t) => {
  for (const value of ["it's $(>ran)", "it's `>ran`", `'";>ran`, 'C:\\', 'a\0'])
    t.is(formatEnvLine('A', value), undefined, value);
  for (const name of ['', 'sub/A', 'A B', '-p', '__proto__']) t.is(formatEnvLine(name, '1'), undefined, name);
  t.is(formatEnvLine('log.file', '/a'), 'export log.file=/a\n');
});

longTest('a prefix is exported to a private .env file, against which --exit-code finds drift', async (t) => {
  const { node, client, write } = await startScene(t);
  const folder = await directory(t);
  const file = path.join(folder, 'api.env');
  const settings = { 'c/A': 'db:5432', 'c/B': "it's", 'c/C': '$(>ran)\n"#', 'c/D': '${A}' };
  await write(settings, { 'd/A': "it's $(>ran)", 'd/B': new Uint8Array([255]), 'd/C': '1' });
  await client.set('c/lock', 'holder', { ttlMs: 600_000 });
  const script = [
    ...['--prefix c/', '--prefix d/', '--prefix typo/', ''].map((flag) => `export '${file}' ${flag}`),
    `apply d/ '${file}' --exit-code --yes`,
    `export '${folder}/api.yaml' --prefix c/`,
  ];
  const { stderr } = await kv(t, node.url, ['--token', TOKEN], script.join('\n'));
  const messages = [
    /skipped keys.*: c\/lock$/,
    /misread these keys: c\/D$/,
    /nothing was written.*: d\/A, d\/B;/,
    /typo\/ has no key/,
    /needs --prefix/,
    /--exit-code needs --dry-run/,
    /can't write YAML/,
  ];
  for (const [at, message] of messages.entries()) t.regex(stderr.split('\n')[at]!, message);
  t.is(statSync(file).mode & 0o777, 0o600);
  t.regex(readFileSync(file, 'utf8'), /^A=db:5432\nB="it's"\n/);
  t.deepEqual(source('bash', folder, ['A', 'B', 'C', 'D']), {
    values: Object.values(settings),
    stderr: '',
    files: ['api.env'],
  });

  const check = ['--token', TOKEN, 'apply', 'c/', file, '--prune', '--dry-run', '--exit-code'];
  t.like(await kv(t, node.url, check), { code: 0 });
  await write({ 'c/A': 'drifted' });
  t.like(await kv(t, node.url, check), { code: 3 });
  t.is(await client.get('c/A'), 'drifted');
});
