import test from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { kv } from './kv.js';

test('delete --dry-run lists the keys of the prefix, and deletes nothing', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  for (const key of ['app/a', 'apple', 'b']) await store.put(key, 'x');
  const { code, stdout, stderr } = await kv(t, address, ['delete', '--prefix', 'app', '--dry-run']);
  t.is(code, 0);
  t.is(String(stdout), 'app/a\napple\n');
  t.regex(stderr, /^kv: this would delete 2 keys; nothing was changed\nkv: the delete needs --allow-overlap/);
  t.like(await kv(t, address, ['delete', 'b', '--dry-run']), {
    code: 1,
    stderr: 'kv: --dry-run needs --prefix\n',
  });
  t.is((await store.entries()).size, 3);
});

test('delete --prefix refuses a prefix that ends in a letter or digit, unless it may overlap', async (t) => {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const keys = ['docs/4/a', 'docs/42/a', 'docs/é/a'];
  for (const key of keys) await store.put(key, 'x');
  const refused = ['delete --prefix docs/4', 'rm --prefix docs/é', 'delete docs/4/a --allow-overlap'];
  const dryRuns = ['delete --prefix docs/4/ --dry-run', 'delete --prefix docs/4 --dry-run --allow-overlap'];
  const { code, stderr } = await kv(t, address, [], [...refused, ...dryRuns].join('\n'));
  t.is(code, 1);
  t.regex(stderr, /line 1: nothing was deleted.*"docs\/40".*"docs\/4\/".*--allow-overlap/);
  t.regex(stderr, /line 2: nothing was deleted/);
  t.regex(stderr, /line 3: --allow-overlap needs --prefix\n.*delete 1 key;.*\n.*delete 2 keys;.*\n$/);
  t.deepEqual([...(await store.entries()).keys()], keys);
});
