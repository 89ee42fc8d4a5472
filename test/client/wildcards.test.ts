/** A prefix such as `users/*` would silently match nothing. */

import test from 'ava';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

test('a prefix that ends in * is rejected, with the remedy', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const prefix = 'users/*';
  const calls: (() => unknown)[] = [
    () => kv.deletePrefix(prefix),
    () => kv.atomic().deletePrefix(prefix),
    () => kv.transaction({ compares: [], then: [{ op: 'delete', prefix }] }),
    () => kv.list({ prefix }).next(),
    () => kv.listPage({ prefix }),
    () => kv.count({ prefix }),
    () => kv.watch({ prefix }),
    () => kv.mirror(prefix),
    () => kv.subscribe({ prefix }),
    () => kv.keepHistory(prefix),
    () => kv.keptChanges(prefix).next(),
  ];
  for (const call of calls)
    await t.throwsAsync(async () => await call(), { code: 'invalid-argument', message: /pass "users\/"/ });
});

test('a channel that ends in * is rejected, unless the * is literal', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, address);
  await t.throwsAsync(kv.subscribe('room.*'), { message: /pass \{ prefix: "room\." \}/ });
  await using literal = await clientOf(t, address, { literalPrefixes: true }).subscribe('room.*');
  await kv.publish('room.*', 'hi');
  t.like((await literal.next()).value, { channel: 'room.*', value: 'hi' });
});

longTest('a key may end in *, and so may a prefix with literalPrefixes', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, address);
  await kv.set('certs/*', 'pem');
  t.like((await kv.watch({ key: 'certs/*' }, { initial: true }).existing().next()).value, { value: 'pem' });
  const literal = clientOf(t, address, { literalPrefixes: true }).namespace('certs/');
  await using mirror = await literal.mirror('*');
  t.deepEqual(
    [mirror.size, await literal.count({ prefix: '*' }), await literal.deletePrefix('*')],
    [1, 1, 1],
  );
});
