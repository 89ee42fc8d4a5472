/** A leader goes silent while its connections stay open. */

import dns from 'node:dns';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import test from 'ava';
import type { Dial } from '../../../server/common/ports.js';
import { HostProbes, PROBE_ATTEMPTS } from '../../../server/node/host-probes.js';
import { prepareDial } from '../../../server/rpc/connection/dial-host.js';
import { onLinux } from '../../support/needs.js';
import { longTest, tableTest } from '../../support/size.js';
import { waitFor } from '../../support/wait-for.js';
import { startCluster } from '../cluster.js';
import { read, write } from '../requests.js';
import { virtualClock } from '../virtual-clock.js';

const SILENT: Dial = () => () => undefined;
const ACCEPTING: Dial = (onAnswer) => {
  onAnswer();
  return () => undefined;
};

async function silenceLeader(dial: Dial | undefined, slowNodeTimeoutMs: number | 'auto' = 'auto') {
  const cluster = await startCluster({
    raft: { slowNodes: { ticks: 200, isConnected: () => true } },
    dialer: () => Promise.resolve(dial),
    slowNodeTimeoutMs,
  });
  const old = await cluster.leader();
  const followers = cluster.followers();
  await cluster.clock.run(100);
  cluster.partition(followers);
  return { cluster, old, followers };
}

test('a leader whose machine accepts no connection is replaced within a second', async (t) => {
  const { cluster, old, followers } = await silenceLeader(SILENT);
  await cluster.clock.run(950);
  t.true(followers.some(({ node }) => node.isLeader()));
  t.false(old.node.isLeader());
});

for (const [name, dial, setting] of [
  ['its kernel or a proxy accepts connections', ACCEPTING, 'auto'],
  ['its name does not resolve', undefined, 'auto'],
  ['slowNodeTimeout is set', SILENT, 2000],
] as const)
  tableTest(`a silent leader keeps its grace period if ${name}`, async (t) => {
    const { cluster, old, followers } = await silenceLeader(dial, setting);
    await cluster.clock.run(1900);
    t.true(cluster.nodes.every(({ node }) => node.raftStatus.leader === old.id));
    await cluster.clock.run(700);
    t.true(followers.some(({ node }) => node.isLeader()));
  });

longTest('a follower holds a write while its leader is overdue, and gives it to the next one', async (t) => {
  const { cluster, followers } = await silenceLeader(ACCEPTING);
  await cluster.clock.run(200);
  await write(cluster, followers[0]!, 'k', 'v');
  t.is(await read(cluster, followers[1]!, 'k'), 'v');
});

test('one answer shows that a machine is up, and each silence has its own probe', async (t) => {
  const clock = virtualClock(() => undefined);
  const count = { opened: 0, closed: 0 };
  const dial: Dial = (onAnswer) => {
    count.opened += 1;
    if (count.opened === 2 * PROBE_ATTEMPTS) onAnswer();
    return () => void (count.closed += 1);
  };
  const probes = new HostProbes(() => Promise.resolve(dial), clock, 300);
  for (const [heardTick, isDown] of [
    [1, true],
    [2, false],
  ] as const) {
    t.false(probes.isDown('n1', heardTick));
    await clock.run(1000);
    t.is(probes.isDown('n1', heardTick), isDown);
  }
  t.deepEqual(count, { opened: 2 * PROBE_ATTEMPTS, closed: 2 * PROBE_ATTEMPTS });
});

test('a port answers a probe without sending anything, and so does a closed one', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const dial = (await prepareDial([`127.0.0.1:${(server.address() as AddressInfo).port}`]))!;
  const probe = () => new Promise<void>((resolve) => t.teardown(dial(resolve)));
  await t.notThrowsAsync(probe());
  server.close();
  await t.notThrowsAsync(probe());
  t.is(await prepareDial([]), undefined);
});

onLinux('a probe tries all addresses of a name at once, since any of them may be filtered', async (t) => {
  const addresses = ['127.0.0.2', '127.0.0.1'];
  const reached = new Set<string>();
  let port = 0;
  for (const address of addresses) {
    const server = createServer(() => reached.add(address)).listen(port, address);
    t.teardown(() => void server.close());
    await once(server, 'listening');
    ({ port } = server.address() as AddressInfo);
  }
  const { lookup } = dns;
  const found = addresses.map((address) => ({ address, family: 4 }));
  Object.assign(dns, {
    lookup: (...[, , done]: ((...answer: unknown[]) => void)[]) => setImmediate(() => done!(null, found)),
  });
  const prepared = prepareDial([`node.test:${port}`]);
  dns.lookup = lookup;
  t.teardown((await prepared)!(() => undefined));
  await waitFor('both addresses are reached', () => reached.size === 2);
  t.deepEqual([...reached].sort(), addresses.toSorted());
});
