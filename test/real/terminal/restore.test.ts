/** `kv restore --prefix` on a terminal. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { waitFor } from '../../support/wait-for.js';
import { TERMINAL, needs } from '../../support/needs.js';
import { STEP_MS_MAX } from '../../backup/restore/steps.js';
import { archivedNode } from '../../backup/restore/archived-node.js';

needs(TERMINAL).serial('--prefix asks, and keeps what others write until it has the answer', async (t) => {
  const { cluster, client, flags, good } = await archivedNode();
  await client.set('app/changed', 'bad');
  await client.set('app/created', 'bad');
  const command = [
    process.execPath,
    'bin/kv.js',
    'restore',
    ...flags,
    '--revision',
    good,
    '--prefix',
    'app/c',
  ];
  const line = command.map((word) => `'${word}'`).join(' ');
  const child = spawn('script', ['-qec', line, '/dev/null'], {
    env: { ...process.env, KV_ENDPOINTS: cluster.url('n1') },
  });
  t.teardown(() => child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
  await waitFor('kv asks', () => output.includes('[y/N]'), STEP_MS_MAX);
  await client.set('app/created', 'written meanwhile');
  child.stdin.write('y\n');
  t.deepEqual(await once(child, 'close'), [1, null]);
  t.regex(output, /% \| fetching a full backup[^]*skipped app\/created: it changed during the restore/);
  t.deepEqual(
    [await client.get('app/changed'), await client.get('app/created')],
    ['good', 'written meanwhile'],
  );
});
