/** How an import replaces keys: what it costs, and what other clients may do meanwhile. */

import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { EntryWriter } from '../../../apps/cli/files/entry-writer.js';
import { valueCodec } from '../../../apps/cli/value.js';
import { MIB } from '../../server/http/harness.js';
import { longTest } from '../../support/size.js';
import { startScene, TOKEN } from './config/scene.js';

const HOUR_MS = 3_600_000;

/** `afterRead` runs between each of the writer's reads and its next write. */
async function start(t: ExecutionContext, afterRead = (): Promise<unknown> => Promise.resolve()) {
  const { client, node } = await startScene(t);
  const observed = new KVClient({ endpoints: node.url, auth: { token: TOKEN }, codec: valueCodec });
  t.teardown(() => observed.close());
  const [set, transaction] = [observed.set.bind(observed), observed.transaction.bind(observed)];
  const calls = { reads: 0, sets: 0 };
  observed.set = (...args) => {
    calls.sets += 1;
    return set(...args);
  };
  observed.transaction = async (body, options) => {
    const result = await transaction(body, options);
    if (body.compares !== undefined) return result;
    calls.reads += 1;
    await afterRead();
    return result;
  };
  const writer = new EntryWriter(observed, new AbortController().signal);
  const write = (keys: readonly string[], value = 'imported') =>
    Promise.all(keys.map((key) => writer.write({ key, value })));
  /** Makes the writer expect existing keys. */
  const replaceOne = async () => {
    await client.set('first', 'old');
    await write(['first']);
  };
  return { client, calls, write, replaceOne };
}

const listKeys = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${at}`);

test('adding reads nothing, and replacing takes one write per key and one read for all', async (t) => {
  const { client, calls, write, replaceOne } = await start(t);
  const keys = listKeys('k', 20);
  await write(keys, 'old');
  t.deepEqual(calls, { reads: 0, sets: 20 });
  await replaceOne();
  Object.assign(calls, { reads: 0, sets: 0 });
  await write(keys);
  t.deepEqual(calls, { reads: 1, sets: 20 });
  t.deepEqual(new Set(await client.getMany(keys)), new Set(['imported']));
  await write(listKeys('new', 20));
  await write(listKeys('newer', 20));
  t.deepEqual(calls, { reads: 2, sets: 60 });
});

longTest('a lock or lease that takes a key after the import has read it is left unchanged', async (t) => {
  const steps: (() => Promise<unknown>)[] = [];
  const { client, write, replaceOne } = await start(t, async () => steps.shift()?.());
  const lease = await client.leases.grant(HOUR_MS);
  const takers = {
    lease: (key: string) => client.set(key, 'up', { lease }),
    lock: (key: string) => client.delete(key).then(() => client.lock(key, { ttlMs: HOUR_MS })),
  };
  for (const [name, take] of Object.entries(takers))
    for (const updates of [0, 1]) {
      const key = `${name}${updates}`;
      await replaceOne();
      await client.set(key, 'old');
      if (updates > 0) steps.push(() => client.set(key, 'updated'));
      steps.push(() => take(key));
      t.deepEqual(await write([key]), ['held'], key);
      t.not(await client.get(key), 'imported');
    }
});

longTest('a key that is updated after every read is still replaced', async (t) => {
  const { client, write, replaceOne } = await start(t, (): Promise<unknown> => client.set('busy', 'updated'));
  await replaceOne();
  t.deepEqual(await write(['busy']), ['written']);
  t.is(await client.get('busy'), 'imported');
});

longTest('keys are replaced although their old values exceed one response', async (t) => {
  const { client, write, replaceOne } = await start(t);
  const keys = listKeys('k', 40);
  for (const key of keys) await client.set(key, 'x'.repeat(MIB));
  await replaceOne();
  await write(keys);
  t.deepEqual(new Set(await client.getMany(keys)), new Set(['imported']));
});
