/** The prompt on a terminal, with history and completion. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { directory } from '../../apps/cli/kv.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { needs, permission, TERMINAL } from '../../support/needs.js';
import { waitFor } from '../../support/wait-for.js';

needs(TERMINAL)('on a terminal: completion, history, exit', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  await store.put('greeting', 'hello there');
  const history = join(await directory(t), 'history');
  const command = `${process.execPath} ${resolve('bin/kv.js')}`;
  const child = spawn('script', ['-qec', command, '/dev/null'], {
    env: { ...process.env, KV_ENDPOINTS: address, KV_HISTORY: history, TERM: 'xterm' },
  });
  t.teardown(() => child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const shown = async (text: string) => {
    while (!output.includes(text)) await new Promise((again) => child.stdout.once('data', again));
    output = output.slice(output.indexOf(text) + text.length);
  };
  await shown('kv> ');
  child.stdin.write('ge\t');
  await shown('get ');
  child.stdin.write('gree\t');
  await shown('greeting');
  child.stdin.write('\r');
  await shown('hello there');
  await shown('kv> ');
  // The history is searched as in a shell.
  child.stdin.write('\x12gree');
  await shown('bck-i-search: gree');
  child.stdin.write('\r');
  await shown('hello there');
  await shown('kv> ');
  // The commands of the REPL would evaluate JavaScript.
  child.stdin.write('.load file.js\r');
  await shown('Invalid REPL keyword');
  await shown('kv> ');
  child.stdin.write('half a line\x03');
  child.stdin.write('exit\r');
  const code = await new Promise((ended) => child.on('close', ended));
  t.is(code, 0);
  t.true(readFileSync(history, 'utf8').split('\n').includes('get greeting'));
  t.is(statSync(history).mode & 0o777, 0o600);
});

/** A user that /etc/passwd doesn't list, as in a container. */
const AS_UNKNOWN_USER = 'unshare --user --map-user=54321';

for (const [title, home] of Object.entries({ unknown: '-u HOME', missing: 'HOME=/nonexistent' }))
  needs(TERMINAL, permission('create a user namespace', `${AS_UNKNOWN_USER} true`)).serial(
    `the prompt works if the home directory is ${title}`,
    async (t) => {
      const store = await startProxiedNode(t);
      const { address } = await store.serve();
      await store.put('greeting', 'hello there');
      const command = `${AS_UNKNOWN_USER} env -u KV_HISTORY ${home} ${process.execPath} ${resolve('bin/kv.js')}`;
      const child = spawn('script', ['-qec', command, '/dev/null'], {
        env: { ...process.env, KV_ENDPOINTS: address, TERM: 'xterm' },
      });
      t.teardown(() => child.kill('SIGKILL'));
      const closed = once(child, 'close');
      let output = '';
      child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
      child.stdin.on('error', () => undefined);
      const shown = (pattern: RegExp) =>
        waitFor(
          `kv has printed ${pattern.source}, or exited`,
          () => pattern.test(output) || child.exitCode !== null,
        );
      await shown(/kv> /);
      child.stdin.write('get greeting\r');
      await shown(/hello there[^]*kv> /);
      child.stdin.write('exit\r');
      t.deepEqual(await closed, [0, null], output);
      t.regex(output, /hello there/);
    },
  );
