import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { clientOf } from '../../client/helpers.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { waitFor } from '../../support/wait-for.js';
import { TERMINAL, needs } from '../../support/needs.js';

needs(TERMINAL)('kv queue delete counts the jobs, and asks on a terminal', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const mail = clientOf(t, address).queue('mail');
  await Promise.all([mail.enqueue('a'), mail.enqueue('b', { delayMs: '1h' })]);
  for (const [answer, code, waiting] of [
    ['n', 1, 1],
    ['y', 0, 0],
  ]) {
    const command = `${process.execPath} bin/kv.js queue delete mail --endpoints ${address}`;
    const child = spawn('script', ['-qec', command, '/dev/null']);
    t.teardown(() => child.kill('SIGKILL'));
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
    await waitFor('kv asks', () => output.includes('mail (jobs: 2, schedules: 0)? [y/N]'));
    child.stdin.write(`${answer}\n`);
    t.deepEqual(await once(child, 'close'), [code, null]);
    t.like(await mail.stats(), { waiting });
  }
});
