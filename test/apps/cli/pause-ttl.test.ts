/** `pauseTtl` in the commands of `kv`, and in its files. */

import path from 'node:path';
import test from 'ava';
import { parseEntry } from '../../../apps/cli/files/entry.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { directory, kv } from './kv.js';

test('an import reads pauseTtl as spreadsheets write it, and only with ttlMs', (t) => {
  const parse = (fields: object) => parseEntry(JSON.stringify({ key: 'a', value: '', ...fields }));
  for (const pauseTtl of [true, 'TRUE', 1, '1.0']) t.true(parse({ ttlMs: 5, pauseTtl }).pauseTtl);
  for (const pauseTtl of [false, 'False', 0, '', null]) t.is(parse({ pauseTtl }).pauseTtl, undefined);
  t.throws(() => parse({ ttlMs: 5, pauseTtl: 'soon' }), { message: /must be true, false, 1 or 0/ });
  for (const expiry of [{}, { ttlMs: 5, expiresAt: 2e12 }])
    t.throws(() => parse({ ...expiry, pauseTtl: true }), { message: /requires "ttlMs"/ });
});

longTest('kv sets a TTL that pauses, and every export and its import keep the pause', async (t) => {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const run = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await kv(t, address, args);
    t.is(code, 0, stderr);
    return String(stdout);
  };
  const listPaused = async () =>
    [...(await node.entries()).values()].flatMap(({ key, pauseTtl }) => (pauseTtl ? key : []));
  for (const key of ['k/expire', 'k/real', 'k/txn']) await node.put(key, 'v', 3_600_000);
  await run('set', 'k/set', 'v', '--ttl', '1h', '--pause-ttl');
  await run('expire', 'k/expire', '1h', '--pause-ttl');
  await run(
    'txn',
    JSON.stringify({ ops: [{ op: 'expire', key: 'k/txn', ttlMs: 3_600_000, pauseTtl: true }] }),
  );
  const paused = ['k/expire', 'k/set', 'k/txn'];
  t.deepEqual(await listPaused(), paused);
  t.regex(await run('list', '--json'), /"pauseTtl": ?true/);

  const folder = await directory(t);
  for (const name of ['export.jsonl', 'export.csv']) {
    await run('export', path.join(folder, name));
    await run('txn', JSON.stringify({ ops: [{ op: 'delete', prefix: 'k/' }] }));
    await run('import', path.join(folder, name));
    t.deepEqual(await listPaused(), paused, name);
  }
  for (const args of [
    ['set', 'a', 'v'],
    ['expire', 'k/set', 'never'],
  ])
    t.regex((await kv(t, address, [...args, '--pause-ttl'])).stderr, /--pause-ttl requires/);
});
