import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import test from 'ava';
import { KVClient, type KVVersion } from 'quorumkv-client';
import type { StatusResponse } from '../../../../api/types.js';
import { WAIT_MS, waitFor } from '../../../support/wait-for.js';
import { testNodes } from '../../../server/startup/nodes.js';

const run = promisify(execFile);

test('the history of a key, its compaction, and a snapshot without it, on a real node', async (t) => {
  const node = (await testNodes(t, 1))[0]!;
  node.start();
  await node.waitUntilReady();
  const url = `http://${node.address}`;
  const kv = async (...args: string[]): Promise<string> =>
    (
      await run(process.execPath, [
        'bin/kv.js',
        '--endpoints',
        url,
        '--timeout',
        `${WAIT_MS}ms`,
        '--output',
        'json',
        ...args,
      ])
    ).stdout;
  const client = new KVClient({ endpoints: url, timeoutMs: WAIT_MS });
  t.teardown(() => client.close());
  const versionsOf = async (key: string): Promise<KVVersion[]> => {
    const versions = [];
    for await (const version of client.history(key)) versions.push(version);
    return versions;
  };

  const startMs = Date.now();
  const first = await client.set('a', '1');
  await client.delete('a');
  const second = await client.set('a', '2');
  await client.set('a', '3');
  const versions = await versionsOf('a');
  t.deepEqual(
    versions.map((one) => (one.type === 'put' ? one.value : 'deleted')),
    ['3', '2', 'deleted', '1'],
  );
  for (const { time } of versions) t.true(Number(time) > startMs - 1100 && Number(time) < Date.now() + 1100);
  t.is(await client.get('a', first), '1');
  t.like(JSON.parse(await kv('history', 'a', '--limit', '1')), { type: 'put', value: '3', version: 2 });
  await t.throwsAsync(kv('history', 'never'), { code: 2 });
  t.is((await fetch(`${url}/history?key=a&cursor=x`)).status, 400);

  await t.throwsAsync(client.compact('999999'), { message: /revision 999999 does not exist yet/ });
  t.deepEqual(JSON.parse(await kv('compact', second.revision)), { oldestRevision: second.revision });
  t.deepEqual(await client.compact(first.revision), { oldestRevision: second.revision });
  await t.throwsAsync(client.get('a', first), { code: 'revision-compacted' });
  t.is(await client.get('a', second), '2');
  t.is((await versionsOf('a')).length, 2);

  // 1 MiB of keys and 15 MiB of history, of which the snapshot takes 2.
  const value = (): string => randomBytes(32 * 1024).toString('hex');
  for (let round = 0; round < 16; round += 1)
    await Promise.all(Array.from({ length: 16 }, (_, at) => client.set(`big/${at}`, value())));
  t.is((await versionsOf('big/0')).length, 16);
  const snapshotBytes = await waitFor('a snapshot within the time of a request', async () => {
    const response = await fetch(`${url}/snapshot`, { method: 'POST' });
    return ((await response.json()) as { bytes?: number }).bytes;
  });
  t.true(snapshotBytes < 3.1 * 1024 * 1024, `${snapshotBytes}`);
  const status = async (): Promise<StatusResponse> =>
    (await fetch(`${url}/status`)).json() as Promise<StatusResponse>;
  await waitFor(
    'the size of the history',
    async () => ((await status()).history?.bytes ?? 0) > 15 * 1024 * 1024,
  );
  t.regex(
    await (await fetch(`${url}/metrics`)).text(),
    new RegExp(`^kv_history_oldest_revision ${second.revision}$`, 'm'),
  );
});
