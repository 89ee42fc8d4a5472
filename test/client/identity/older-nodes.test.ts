/** The SDK has no ways for nodes before state format 9, and says so. */

import test, { type ExecutionContext } from 'ava';
import { KVClient } from '../../../client/index.js';
import { readValues, startNamed, startProxy } from './proxy.js';

/** Its format is 7 until `upgrade`. A node before 0.6.0 names that only in its status. */
async function startOlderNode(t: ExecutionContext, release: '0.5.0' | '0.6.0') {
  const node = await startNamed(t, 'own');
  const { service } = node;
  const status = service.status();
  let stateFormat = 7;
  service.status = () => ({ ...status, stateFormat });
  service.stateFormat = () => stateFormat;
  const { url } = await startProxy(t, node.url, { dropsHeaders: release === '0.5.0' });
  return { node, url, upgrade: () => void (stateFormat = 9) };
}

for (const release of ['0.5.0', '0.6.0'] as const) {
  test(`a client refuses a node of ${release} with an old format, until that is upgraded`, async (t) => {
    const { node, url, upgrade } = await startOlderNode(t, release);
    const kv = new KVClient({ endpoints: url, discovery: false, retry: { attemptsMax: 2 } });
    t.teardown(() => kv.close());
    const refusal = { code: 'upgrade-pending', message: /state format 7.*upgrade every node to 0\.6\.0/ };
    t.like(await t.throwsAsync(kv.set('a', '1'), refusal), { outcome: 'not-applied' });
    await t.throwsAsync(kv.get('a'), refusal);
    await t.throwsAsync(kv.queue('q').enqueue('job'), refusal);
    t.deepEqual(await readValues(node), {});
    upgrade();
    await kv.set('a', '2');
    t.is(await kv.get('a'), '2');
  });

  test(`a client passes over a node of ${release} that is behind`, async (t) => {
    const [behind, current] = [await startOlderNode(t, release), await startNamed(t, 'own')];
    const kv = new KVClient({ endpoints: [behind.url, current.url], discovery: false });
    t.teardown(() => kv.close());
    await kv.set('a', '1');
    t.deepEqual([await readValues(behind.node), await readValues(current)], [{}, { a: '1' }]);
  });
}
