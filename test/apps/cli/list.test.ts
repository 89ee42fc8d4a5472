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

longTest('tables and "key not found" mark hidden spaces, and output for scripts does not', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const run = async (...commands: string[]) => {
    const { stdout, stderr } = await kv(t, address, [], commands.join('\n'));
    return { stdout: String(stdout), stderr };
  };
  const { stdout, stderr } = await run(
    ...['keep k/', 'set "k/a b " " 1  "', 'set "k/c\u00a0d" "2\u3000"'],
    ...['list -o table', 'history "k/a b " -o table', 'history --prefix k/ -o table'],
    ...['get "k/x "', 'history "k/x\u00a0"', 'list -o plain', 'list --keys-only', 'list -o json'],
  );
  const [key, value, other] = ['k/a b␣', '␣1␣␣', String.raw`k/c\u{a0}d`];
  t.deepEqual(stdout.match(/(?<=│ )[^│]*[␣\\][^ ]*/g), [key, value, other, '2\\u{3000}', value, other, key]);
  t.deepEqual(stderr.match(/(?<=key not found: ).*/g), ['k/x␣', 'k/x\\u{a0}']);
  const forScripts = stdout.slice(stdout.lastIndexOf('┘'));
  t.regex(
    forScripts,
    /^k\/a b \t 1 {2}\t\d+\nk\/c\u00a0d\t2\u3000\t\d+\nk\/a b \nk\/c\u00a0d\n\{"key":"k\/a b "/m,
  );
});
