/** `kv health check` on nodes that do not form one cluster. */

import test from 'ava';
import { waitFor } from '../integration/wait-for.js';
import { peersOf, testNodes } from '../server/startup/nodes.js';
import { longTest } from '../size.js';
import { kv } from './kv.js';

longTest('health check fails for nodes without peers, each of which is a cluster', async (t) => {
  const nodes = await testNodes(t, 3);
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  const [first, ...others] = nodes.map(({ address }) => address);
  const { code, stdout, stderr } = await kv(t, [first, ...others].join(), ['health', 'check']);
  t.is(code, 1);
  t.is(String(stdout).match(/leads to another cluster/g)?.length, 2);
  t.true(stderr.includes(`different clusters: that of n1 lacks ${others.join(', ')}. `), stderr);
  t.regex(stderr, /lists no peers/);
});

test('health check says what a node waits for that has no cluster yet', async (t) => {
  const nodes = await testNodes(t, 2);
  const [waiting] = nodes;
  waiting!.start(peersOf(nodes));
  await waiting!.waitForResponse('/readyz', ({ text }) => text.includes('n2'));
  const { code, stderr } = await kv(t, waiting!.address, ['health', 'check']);
  t.is(code, 1);
  t.regex(stderr, /^kv: unhealthy: no leader; .*n2/m);
});

longTest('health check names the node that knows no leader, if another one is ready', async (t) => {
  const [waiting, absent, ready] = await testNodes(t, 3);
  waiting!.start(peersOf([waiting!, absent!]));
  ready!.start();
  await waiting!.waitForResponse('/readyz', ({ text }) => text.includes('n2'));
  await ready!.waitUntilReady();
  let stderr = '';
  // On a busy machine, `kv` may pass over the first endpoint.
  await waitFor('the waiting node has answered first', async () => {
    ({ stderr } = await kv(t, `${waiting!.address},${ready!.address}`, ['health', 'check']));
    return stderr.includes('1 of 2 nodes are not ready');
  });
  t.regex(stderr, /^kv: unhealthy: n1 knows no leader;/m);
});
