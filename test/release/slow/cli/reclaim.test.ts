/** `kv reclaim` with real files. */

import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import { measureData } from '../../../../server/node/maintenance/data-sizes.js';
import { directory, kv } from '../../../apps/cli/kv.js';
import { clientOf } from '../../../client/helpers.js';
import { peersOf, testNodes } from '../../../server/startup/nodes.js';

const MIB = 1024 * 1024;

test('every member gives back the space of small and large values, encrypted or not', async (t) => {
  const nodes = await testNodes(t, 2);
  const keyFile = path.join(await directory(t), 'key');
  await writeFile(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
  nodes[1]!.settings = { storage: { encryption: { keyFile } } };
  for (const node of nodes) node.start(peersOf(nodes));
  for (const node of nodes) await node.waitUntilReady();
  const { address } = nodes[0]!;
  const client = clientOf(t, address, { timeoutMs: 60_000 });
  await client.set('kept', 'v');
  for (let round = 0; round < 30; round += 1) {
    const write = client.atomic().set(`old/${round}`, randomBytes(MIB / 4).toString('hex'));
    for (let at = 0; at < 100; at += 1) write.set(`old/${round}/${at}`, randomBytes(2700).toString('base64'));
    await write.commit();
  }
  await client.deletePrefix('old/');

  const refused = await kv(t, address, ['reclaim']);
  t.is(refused.code, 1);
  t.regex(refused.stderr, /will discard:\n- the change history[^]*nothing was changed; add --yes/);

  await client.compact((await client.set('kept', 'w')).revision);
  const { code, stdout, stderr } = await kv(t, address, ['reclaim', '--yes', '--timeout', '1m']);
  t.is(code, 0, stderr);
  const rows = stdout.toString().trim().split('\n');
  t.is(rows.length, 2);
  for (const [id, before, after] of rows.map((row) => row.split('\t'))) {
    t.true(Number(before) > 25 * MIB, `${id}: ${before} bytes before`);
    // What remains is mostly the newest file of the log.
    t.true(Number(after) < 12 * MIB, `${id}: ${after} bytes after`);
  }
  for (const node of nodes) await node.restart(peersOf(nodes));
  t.is(await client.get('kept'), 'w');
});

for (const isEncrypted of [false, true])
  test(`values that were deleted in between others give their space back (encrypted: ${isEncrypted})`, async (t) => {
    const node = (await testNodes(t, 1))[0]!;
    const keyFile = path.join(await directory(t), 'key');
    await writeFile(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
    if (isEncrypted) node.settings = { storage: { encryption: { keyFile } } };
    node.start();
    await node.waitUntilReady();
    const client = clientOf(t, node.address, { timeoutMs: 60_000 });
    const values = Array.from({ length: 400 }, () => randomBytes(75_000).toString('base64'));
    const isDeleted = (at: number): boolean => at % 20 < 18 && at % 2 === 0;
    for (let first = 0; first < values.length; first += 20)
      await Promise.all(
        values.slice(first, first + 20).map((value, at) => client.set(`${first + at}`, value)),
      );
    // This also writes all values to their files, so that no delete finds its value in a buffer.
    await kv(t, node.address, ['reclaim', '--yes', '--timeout', '1m']);
    for (const at of values.keys()) if (isDeleted(at)) await client.delete(`${at}`);
    await client.compact((await client.set('last', 'v')).revision);

    const { code, stdout, stderr } = await kv(t, node.address, ['reclaim', '--yes', '--timeout', '1m']);
    t.is(code, 0, stderr);
    const { state: stateBytes } = await measureData(node.dataDir);
    t.true(stateBytes < 1.1 * 220 * 100_000, `the state has ${stateBytes} bytes: ${stdout.toString()}`);
    t.regex(
      stderr,
      /n1 still uses 2\d(\.\d)? MiB in its state: .*\n.*n1 still uses [\d.]+ MiB in snapshots: /,
    );

    await node.restart();
    await node.waitUntilReady();
    for (const [at, value] of values.entries())
      t.true((await client.get(`${at}`)) === (isDeleted(at) ? undefined : value), `value ${at}`);
  });
