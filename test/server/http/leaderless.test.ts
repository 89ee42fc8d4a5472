/** A node without a leader closes its connections, so that a load balancer can route elsewhere. */

import test from 'ava';
import { startCluster } from '../cluster.js';
import { longTest } from '../../support/size.js';
import { startNode } from './harness.js';

longTest('a node counts as leaderless while it is cut off, whether it led or followed', async (t) => {
  for (const role of ['leader', 'follower']) {
    const cluster = await startCluster();
    const leader = await cluster.leader();
    const victim = role === 'leader' ? leader : cluster.followers()[0]!;
    const others = cluster.nodes.filter((node) => node !== victim);
    cluster.partition(others);
    await cluster.clock.run(2500);
    t.true(victim.service.isLeaderless(), role);
    t.false(others.some(({ service }) => service.isLeaderless()));
    cluster.heal();
    await cluster.leader();
    t.false(victim.service.isLeaderless());
  }
});

longTest('no node counts as leaderless during an ordinary election', async (t) => {
  const cluster = await startCluster();
  for (let elections = 0; elections < 5; elections += 1) {
    const old = await cluster.leader();
    const others = cluster.followers();
    await cluster.clock.run(3000);
    cluster.partition(others);
    while (!others.every(({ service }) => (service.leader()?.id ?? old.id) !== old.id)) {
      await cluster.clock.run(10);
      t.false(others.some(({ service }) => service.isLeaderless()));
    }
    cluster.heal();
    await cluster.clock.run(1000);
  }
});

test('a leaderless node closes the connection after a response, except to stale reads and polls', async (t) => {
  const { service, url } = await startNode(t);
  const readHeader = async (path: string, init?: RequestInit) => {
    const response = await fetch(url + path, init);
    await response.arrayBuffer();
    return response.headers.get('connection');
  };
  const set = { method: 'POST', body: '{"key":"k","value":"v"}' };
  t.is(await readHeader('/set', set), 'keep-alive');
  Object.assign(service, { isLeaderless: () => true });
  t.is(await readHeader('/set', set), 'close');
  t.is(await readHeader('/get?key=missing'), 'close');
  t.is(await readHeader('/get?key=k&consistency=stale'), 'keep-alive');
  t.is(await readHeader('/pipeline', { method: 'POST', body: '{"ops":[{"op":"get","key":"k"}]}' }), 'close');
  t.is(await readHeader('/livez'), 'keep-alive');
  t.is(await readHeader('/cluster/members'), 'keep-alive');
});
