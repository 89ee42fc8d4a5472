/** Exports and backups may hold an expiry that was given in microseconds, which nodes refuse. */

import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { applyBatch } from '../../../apps/cli/backups/prefix/apply.js';
import { EntryWriter } from '../../../apps/cli/files/entry-writer.js';
import { parseEntry } from '../../../apps/cli/files/entry.js';
import { valueCodec } from '../../../apps/cli/value.js';
import { startNode } from '../../server/http/harness.js';

const MICROSECONDS = 1_799_524_615_413_007;
const IN_33658 = 1e15 - 1;

async function start(t: ExecutionContext) {
  const client = new KVClient({ endpoints: (await startNode(t)).url, codec: valueCodec });
  t.teardown(() => client.close());
  return { client, signal: new AbortController().signal };
}

test('an import converts microseconds, and loads a key that was stored with them', async (t) => {
  const { client, signal } = await start(t);
  const dates = { number: MICROSECONDS, exported: '+058994-09-10T00:00:00.000Z' };
  for (const [key, expiresAt] of Object.entries(dates))
    await new EntryWriter(client, signal).write(parseEntry(JSON.stringify({ key, value: '', expiresAt })));
  t.like(await client.getEntry('number'), { expiresAt: Math.floor(MICROSECONDS / 1000) });
  t.like(await client.getEntry('exported'), { expiresAt: IN_33658 });
});

test('the restore of a prefix loads a key that was stored with microseconds', async (t) => {
  const context = await start(t);
  const expiry = { expiresAtMs: MICROSECONDS, hasDate: true };
  await applyBatch(context, [{ action: 'create', key: 'a', revision: null, value: Buffer.of(), ...expiry }]);
  t.like(await context.client.getEntry('a'), { expiresAt: IN_33658 });
});
