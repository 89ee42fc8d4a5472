/** `kv health check` on nodes that do not form one cluster. */

import test from 'ava';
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
