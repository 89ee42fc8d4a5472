import test from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

longTest('a listing of several pages prints each entry once, in order, in every format', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const keys = Array.from({ length: 1100 }, (_, at) => `k${String(at).padStart(4, '0')}`);
  await Promise.all(keys.map((key) => store.put(key, 'v')));
  const commands = ['list', 'list --keys-only', 'list -o json', 'list -o table'];
  const { code, stdout, stderr } = await kv(t, address, [], commands.join('\n'));
  t.is(code, 0, stderr);
  t.deepEqual(
    String(stdout).match(/k\d{4}/g),
    commands.flatMap(() => keys),
  );
  t.is(String(stdout).match(/\bkey\s.*\bvalue\s.*\brevision\b/gi)?.length, 3, 'a table has up to 500 rows');
});

test('list -0 prints the keys before a key with a NUL, and then fails', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  for (const key of ['a', 'b\0', 'c']) await store.put(key, 'v');
  const { code, stdout, stderr } = await kv(t, address, ['list', '--keys-only', '-0']);
  t.is(code, 1);
  t.is(String(stdout), 'a\0');
  t.regex(stderr, /contains a NUL/);
});
