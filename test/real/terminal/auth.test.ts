import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { ExecutionContext } from 'ava';
import { clientOf } from '../../client/helpers.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { waitFor } from '../../support/wait-for.js';
import { TERMINAL, needs } from '../../support/needs.js';

function startOnTerminal(t: ExecutionContext, address: string, args: string) {
  const child = spawn('script', ['-qec', `${process.execPath} bin/kv.js ${args}`, '/dev/null'], {
    env: { ...process.env, KV_ENDPOINTS: address, KV_HISTORY: '', TERM: 'xterm' },
  });
  t.teardown(() => child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
  return {
    async typeAfter(shown: string, keys: string): Promise<void> {
      await waitFor(shown, () => output.includes(shown));
      output = output.slice(output.indexOf(shown) + shown.length);
      child.stdin.write(keys);
    },
    code: once(child, 'close').then(([code]: unknown[]) => code),
  };
}

needs(TERMINAL)('kv auth asks before it drops a limit or creates a misspelt user', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const { auth } = clientOf(t, address);
  await auth.setQuota('shop/', { keysMax: 10, bytesMax: 1024 });
  await auth.setUser('shop', {});

  const quota = startOnTerminal(t, address, 'auth quota shop/ --keys none --bytes none');
  await quota.typeAfter('Delete the quota for shop/ (10 keys and 1KiB)?', 'n\n');
  t.is(await quota.code, 1);
  t.like(await auth.quotas(), [{ keysMax: 10, bytesMax: 1024 }]);

  const user = startOnTerminal(t, address, 'auth users set shpo --password');
  await user.typeAfter('There is no user shpo (did you mean shop?). Create it? [y/N] ', 'y\n');
  await user.typeAfter('y', 'long enough\n');
  t.is(await user.code, 0);
  t.like((await auth.status()).users[1], { name: 'shpo', hasPassword: true });
});

needs(TERMINAL)('the prompt asks too, and Ctrl-C means no', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const { auth } = clientOf(t, address);
  await auth.setQuota('shop/', { keysMax: 10 });
  const prompt = startOnTerminal(t, address, '');
  for (const [keys, outcome, left] of [
    ['\x03', 'nothing was changed', 1],
    ['y\r', 'deleted the quota', 0],
  ] as const) {
    await prompt.typeAfter('kv> ', 'auth quota shop/ --keys none\r');
    await prompt.typeAfter('Delete the quota for shop/ (10 keys)?', keys);
    await prompt.typeAfter(outcome, '');
    t.is((await auth.quotas()).length, left);
  }
  await prompt.typeAfter('kv> ', 'exit\r');
  t.is(await prompt.code, 0);
});
