/** Paths that seem to mean something else, and other settings that deserve a warning. */

import { execFile } from 'node:child_process';
import fs, { existsSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { homedir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { readPath } from '../../configs/checks/paths.js';
import { findWarnings } from '../../configs/checks/warnings.js';
import { directory } from '../apps/cli/kv.js';
import { longTest } from '../support/size.js';
import { load, refused } from './fixture.js';

const ID = 'raft: { nodeID: n1 }\n';

/** A working directory with a home directory in it, and a way to run the programs there. */
async function openMachine(t: ExecutionContext) {
  const cwd = realpathSync(await directory(t));
  const home = path.join(cwd, 'home');
  mkdirSync(home);
  const run = (program: string, ...args: string[]): Promise<string> =>
    new Promise((resolve) => {
      const command = [path.resolve(`bin/${program}.js`), ...args];
      execFile(process.execPath, command, { cwd, env: { HOME: home } }, (_, out, errors) =>
        resolve(errors + out),
      );
    });
  return { cwd, home, run };
}

test('paths: an ordinary target is not looked up, since its file server may be down', (t) => {
  const original = fs.existsSync;
  const lookedUp: string[] = [];
  fs.existsSync = (file) => {
    if (String(file).startsWith('/mnt/')) lookedUp.push(String(file));
    return original(file);
  };
  syncBuiltinESMExports();
  try {
    findWarnings(load(t, `${ID}backups: { to: /mnt/quorumkv/backups/production }`));
    readPath('/mnt/$share/production');
  } finally {
    fs.existsSync = original;
    syncBuiltinESMExports();
  }
  t.deepEqual(lookedUp, ['/mnt/$share', '/mnt/$share/production']);
});

test('paths: ~ is the home directory, in every kind of setting', (t) => {
  const { backups, raft, manager } = load(
    t,
    'raft: { nodeID: n1, dataDir: ~/kv/data, traceFile: ~/kv/trace }\nbackups: { to: ~/kv/backups }\nmanager: { outputDir: "~" }',
  );
  t.deepEqual(
    [raft.dataDir, raft.traceFile, backups.to, manager.outputDir],
    ['kv/data', 'kv/trace', 'kv/backups', ''].map((end) => path.join(homedir(), end)),
  );
});

longTest('paths: one that means something else is refused, and not shown', (t) => {
  const meanings = {
    'a home directory': ['~hunter2/backups'],
    'a variable': [
      '$HOME/a',
      '~/$USER',
      '/srv/data-$HOSTNAME',
      '$(pwd)/a',
      '%APPDATA%\\a',
      '%h/a',
      '/srv/{{ .Name }}',
    ],
    'quoted text': ['"/srv/a"'],
    'a Windows path': ['C:\\a', 'D:/a', '\\\\nas\\a'],
    'a URL or a path on another machine': [
      'me@nas:a',
      'nas.test:/a',
      '10.0.0.1:/a',
      's3:bucket',
      'arn:aws:s3:::a',
      'b.s3.amazonaws.com/a',
    ],
  };
  const refusals = (text: string): string[] =>
    refused(
      t,
      JSON.stringify({ raft: { nodeID: 'n1', dataDir: text, traceFile: text }, backups: { to: text } }),
    );
  for (const [meaning, texts] of Object.entries(meanings)) {
    for (const text of texts) {
      const problems = refusals(text).filter((line) => line.includes(`looks like ${meaning};`));
      t.is(problems.length, 3, text);
    }
  }
  for (const text of [
    'gs://bucket',
    's3:/bucket',
    'S3://bucket',
    'nas:/a',
    'sftp://me:hunter2@nas/a',
    'file:///a',
  ]) {
    t.is(refusals(text).length, 3, text);
    t.notRegex(refusals(text).join(), /hunter2/);
  }
});

test('paths: ordinary ones stay as they are', (t) => {
  const texts = [
    '',
    '-',
    ':memory:',
    'a~/b',
    './~/a',
    './nas:/a',
    '/mnt/c$/a',
    '/a/50%/%C3%A4',
    'at-14:05.snap',
    'node:1',
    '//a',
  ];
  for (const text of texts) t.deepEqual(readPath(text), { ok: true, value: text });
  const isKept = fc.property(fc.stringMatching(/^[\w ./-]*$/), (text) =>
    t.deepEqual(readPath(text), { ok: true, value: text }),
  );
  fc.assert(isKept, { seed: 54 });
});

longTest('paths: data that an earlier release has stored in a folder named ~ stays in use', async (t) => {
  const { cwd, home, run } = await openMachine(t);
  mkdirSync(path.join(cwd, '~/data'), { recursive: true });
  const check = () => run('kv-server', '--check', '--id', 'n1', '--data-dir', '~/data');
  const output = await check();
  t.true(
    output.includes(`raft.dataDir: ~/data looks like a home directory, but is treated as ${cwd}/~/data`),
    output,
  );
  t.regex(output, /^ {2}dataDir: ~\/data$/m);
  mkdirSync(path.join(home, 'data'));
  t.regex(await check(), /raft\.dataDir: could be \S+~\/data or \S+home\/data, which both exist/);
});

longTest('paths: options are read like settings', async (t) => {
  const { cwd, home, run } = await openMachine(t);
  writeFileSync(path.join(home, 'node.yaml'), ID);
  t.regex(await run('kv-server', '--check', '--config=~/node.yaml'), /nodeID: n1/);
  t.regex(
    await run('kv', 'restore', '--from=~/backups', '--data-dir=~/data'),
    /home\/backups does not exist/,
  );
  t.regex(await run('kv', 'backup', 's3://bucket/a.snap'), /It looks like a URL/);
  t.false(existsSync(path.join(cwd, '~')));
});

test('a backups.keep that may mean months is refused, and a very short one gets a warning', (t) => {
  const warn = (settings: string): string =>
    findWarnings(load(t, `${ID}backups: { to: b, ${settings} }`)).join();
  t.regex(refused(t, `${ID}backups: { keep: 3m }`).join(), /could mean minutes or months; write 3min or 90d/);
  t.regex(warn('keep: 7s'), /only the two newest full backups are kept/);
  for (const settings of ['keep: 7 days', 'keep: 3', 'keep: 90m', 'keep: 6min, every: 1m', 'every: 1w'])
    t.is(warn(settings), '', settings);
  t.regex(refused(t, `${ID}backups: { keep: 3 months }`).join(), /uses months, which vary in length/);
});
