/** What `kv` does with its arguments and its output, whatever the command. */

import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import test from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { refusing } from '../../client/scripted-server.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

longTest('a value that begins with a dash is refused with the remedy, and stored after --', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  for (const value of ['-param', '-Very', '-----BEGIN KEY-----\nx']) {
    const { code, stderr } = await kv(t, address, ['set', 'k', value]);
    t.is(code, 1, value);
    t.regex(stderr, /^error: unknown option [^]* goes after --/);
  }
  const { stdout } = await kv(t, address, [], 'set --ttl 1h k -- -Very\nget k\nget -V k\n');
  t.regex(String(stdout), /^\d+\n-Very\n\d+\.\d+\.\d+\n$/);
});

longTest('kv help describes a subcommand, and refuses an unknown command', async (t) => {
  const address = await refusing();
  const script = ['help', 'help put k', 'help queue add', 'help auth users set'].join('\n');
  const { code, stdout } = await kv(t, address, [], script);
  t.is(code, 0);
  t.deepEqual(String(stdout).match(/(?<=^Usage: )[a-z ]*[a-z]/gm), [
    'kv',
    'kv set',
    'kv queue add',
    'kv auth users set',
  ]);
  t.like(await kv(t, address, ['help', 'sett']), {
    code: 1,
    stderr: "error: unknown command 'sett'\n(Did you mean set?)\n",
  });
});

test('habits from Redis and etcdctl get the matching command, with the line of the script', async (t) => {
  const script = ['SET k v', '', 'set k v EX 60', 'set k two words', 'get --prefix a/', 'snapshot save a.db'];
  const { code, stderr } = await kv(t, await refusing(), [], script.join('\n'));
  t.is(code, 1);
  for (const hint of [
    /^kv: line 1: .*Did you mean set\?/m,
    /^kv: line 3: .*use --ttl/m,
    /^kv: line 4: .*in quotes/m,
    /^kv: line 5: .*use kv list/m,
    /^kv: line 6: .*use kv backup/m,
  ])
    t.regex(stderr, hint);
});

longTest("completion offers each command's own values for an option", async (t) => {
  const { stdout } = await kv(t, await refusing(), ['completion', 'bash']);
  const cases = {
    'export --format j': 'jsonl',
    'export --format e': 'env',
    'import --format e': '',
    'apply c/ --format j': 'json',
    'queue schedule q s --missed o': 'once',
    'get k -o j': 'json',
    'completion z': 'zsh',
  };
  const calls = Object.keys(cases).map(
    (line) => `COMP_WORDS=(kv ${line}); COMP_CWORD=${line.split(' ').length}; _kv; echo "\${COMPREPLY[*]}"`,
  );
  const offered = spawnSync('bash', ['-c', [String(stdout), ...calls].join('\n')], { encoding: 'utf8' });
  t.deepEqual(offered.stdout.split('\n'), [...Object.values(cases), '']);
});

longTest('kv says why it could not write its output', (t) => {
  // Like a full disk, a file that is open for reading refuses every write.
  const output = openSync('package.json', 'r');
  t.teardown(() => closeSync(output));
  const { status, stderr } = spawnSync(process.execPath, ['bin/kv.js', 'version'], {
    stdio: ['ignore', output, 'pipe'],
  });
  t.is(status, 1);
  t.regex(String(stderr), /^kv: could not write to standard output: E[A-Z]+: .*\n$/);
});

longTest('kv help restore says that kept changes are restored', async (t) => {
  const { stdout } = await kv(t, await refusing(), ['help', 'restore']);
  t.regex(String(stdout).replace(/\s+/g, ' '), /Kept changes \(kv keep\) are restored/);
});
