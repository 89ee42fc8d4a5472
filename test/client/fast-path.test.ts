/** got and the fast path must agree on whether a request may have been applied. */

import test from 'ava';
import { KVError } from 'quorumkv-client';
import { clientOf, QUICK } from './helpers.js';
import { broken, hung, ok, scripted } from './scripted-server.js';

const ONCE = { ...QUICK, attemptsMax: 1 };
const written = ok({ revision: '4' });

for (const fastPath of [true, false]) {
  const by = fastPath ? 'by the fast path' : 'by got';

  test(`${by}, a write whose connection breaks is repeated under the same number`, async (t) => {
    const node = await scripted(t, broken, written, ok({ status: 'deleted', deleted: true }));
    const kv = clientOf(t, node.address, { fastPath });
    t.like(await kv.set('k', 'v'), { revision: '4' });
    t.true(await kv.delete('k'));
    t.is(node.seen.length, 3);
    t.truthy(node.seen[0]!.session);
    t.is(node.seen[1]!.session, node.seen[0]!.session);
    t.deepEqual(node.seen[1]!.body, { key: 'k', value: 'v' });
  });

  test(`${by}, a write that was sent once and not answered has an unknown outcome`, async (t) => {
    for (const step of [broken, hung]) {
      const node = await scripted(t, written, step);
      const kv = clientOf(t, node.address, { fastPath, retry: ONCE });
      await kv.set('k', 'opens the connection');
      const stop = new AbortController();
      const failed = t.throwsAsync(kv.set('k', 'v', { signal: stop.signal }), { instanceOf: KVError });
      await node.arrived(2);
      if (step === hung) stop.abort();
      t.is((await failed).outcome, 'unknown');
      t.is(node.seen.length, 2);
    }
  });

  test(`${by}, a write without a connection is not applied`, async (t) => {
    const node = await scripted(t, ok({ revision: '4' }), broken);
    const kv = clientOf(t, node.address, { fastPath, retry: ONCE });
    await kv.set('k', 'opens the session');
    await t.throwsAsync(kv.set('k', 'closes the connection'));
    await node.stop();
    await t.throwsAsync(kv.get('k'));
    t.is((await t.throwsAsync(kv.set('other', 'v'), { instanceOf: KVError })).outcome, 'not-applied');
  });
}
