/** Every method on a single key shares requests, and takes every value that `set` takes. */

import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { MIB, startNode } from '../server/http/harness.js';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

/** Each is called on a key that has this value, and resolves with whether its result is right. */
const METHODS = {
  get: async (kv, key, value) => (await kv.get(key)) === value,
  getEntry: async (kv, key, value) => (await kv.getEntry(key))?.value === value,
  getMany: async (kv, key, value) => (await kv.getMany([key]))[0] === value,
  has: (kv, key) => kv.has(key),
  set: async (kv, key, value) => 'revision' in (await kv.set(key, value)),
  update: async (kv, key, value) => (await kv.update(key, (old) => old!)) === value,
  expire: (kv, key) => kv.expire(key, '1h'),
  delete: (kv, key) => kv.delete(key),
  getAndDelete: async (kv, key, value) => (await kv.getAndDelete(key)) === value,
  increment: async (kv, key) => (await kv.increment(`${key}/n`)) === 1,
  incrementEntry: async (kv, key) => (await kv.incrementEntry(`${key}/n`)).value === 1,
  lock: async (kv, key) => (await kv.lock(`${key}/lock`, { ttlMs: '1h' })).release(),
  history: async (kv, key, value) => {
    for await (const version of kv.history(key)) return 'value' in version && version.value === value;
    return false;
  },
  historyPages: async (kv, key, value) => {
    for await (const { versions } of kv.historyPages(key))
      return versions[0]?.type === 'put' && versions[0].value === value;
    return false;
  },
  revert: async (kv, key, value) => {
    await kv.delete(key);
    await kv.revert(key);
    return (await kv.get(key)) === value;
  },
  eraseHistory: async (kv, key) => (await kv.eraseHistory(key)).erased === 0,
} satisfies Partial<Record<keyof KVClient, (kv: KVClient, key: string, value: string) => Promise<boolean>>>;

/** These work on the history. The reference of `history` says why that takes its own requests. */
const UNSHARED = ['history', 'historyPages', 'revert', 'eraseHistory'];

/** These are on many keys or on none, or return an object whose methods make the calls. */
const OTHERS = `constructor atomic close compact count deletePrefix election lease list listPages mirror
  namespace publish queue queues register semaphore subscribe transact transaction watch
  historyRules keepHistory keptChanges listPage removeHistoryRule`.split(/\s+/);

test('each method of the client is known to be on a single key, or not', (t) => {
  const names = Object.entries(Object.getOwnPropertyDescriptors(KVClient.prototype))
    .filter(([, { value }]) => typeof value === 'function')
    .map(([name]) => name);
  t.deepEqual(
    names.filter((name) => !(name in METHODS) && !OTHERS.includes(name)),
    [],
  );
});

longTest('concurrent calls of each method on single keys share requests', async (t) => {
  const server = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, server.address, { autoPipeline: true });
  for (const [name, call] of Object.entries(METHODS).filter(([name]) => !UNSHARED.includes(name))) {
    const keys = Array.from({ length: 40 }, (_, at) => `${name}/${at}`);
    await Promise.all(keys.map((key) => kv.set(key, 'v')));
    const before = server.seen.length;
    t.false((await Promise.all(keys.map((key) => call(kv, key, 'v')))).includes(false), name);
    t.true(server.seen.length - before <= 4, `${name}: ${server.seen.length - before} requests`);
  }
});

longTest('each method on a single key takes a value that is too large for a transaction', async (t) => {
  const { port } = await startNode(t, { valueBytes: 8 * MIB });
  const kv = clientOf(t, `127.0.0.1:${port}`, { autoPipeline: true, discovery: false });
  const value = 'x'.repeat(4.1 * MIB);
  for (const [name, call] of Object.entries(METHODS)) {
    if (!(await kv.has('k'))) await kv.set('k', value);
    await kv.delete('k/n');
    t.true(await call(kv, 'k', value), name);
  }
});
