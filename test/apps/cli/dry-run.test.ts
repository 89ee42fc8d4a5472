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
  t.is(stderr, 'kv: this would delete 2 keys; nothing was changed\n');
  t.like(await kv(t, address, ['delete', 'b', '--dry-run']), {
    code: 1,
    stderr: 'kv: --dry-run needs --prefix\n',
  });
  t.is((await store.entries()).size, 3);
});
