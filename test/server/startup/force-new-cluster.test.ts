/** `--force-new-cluster` must not leave two clusters that serve, or stop a copy's original. */

import { once } from 'node:events';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import { parseAddress } from '../../../configs/address.js';
import { loadConfig } from '../../../configs/load.js';
import { readStateMarker, writeStateMarker } from '../../../persistence/state/state-marker.js';
import { forceNewCluster } from '../../../server/startup/data/force-new-cluster.js';
import { longTest } from '../../support/size.js';
import { waitFor } from '../../support/wait-for.js';
import { peersOf, testNodes, type TestNode } from './nodes.js';

/** With the settings of the node's last start. */
function force({ dataDir }: TestNode): Promise<void> {
  return forceNewCluster(loadConfig(`${dataDir}.json`, {}), pino({ enabled: false }));
}

const DIVERGED = { kind: 'diverged', what: 'its hash differs' } as const;

const takeSnapshot = ({ address }: TestNode) => fetch(`http://${address}/snapshot`, { method: 'POST' });
const listSnapshots = ({ dataDir }: TestNode) => readdirSync(`${dataDir}/snapshots`);

async function startThree(t: ExecutionContext) {
  const nodes = (await testNodes(t, 3)) as [TestNode, TestNode, TestNode];
  const failures = new Map<string, string>();
  for (const node of nodes) {
    node.onFatal = (error) => {
      failures.set(node.id, String(error));
      void node.stop();
    };
    node.start(peersOf(nodes));
  }
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  await nodes[0].request('/set', { key: 'a', value: 'kept' });
  return { nodes, failures };
}

longTest('a new cluster is not forced while the configured peers have a leader', async (t) => {
  const { nodes } = await startThree(t);
  const { leader } = JSON.parse((await nodes[0].request('/health')).text) as { leader: string };
  const node = nodes.find(({ id }) => id === leader)!;
  const clusterId = await node.clusterId();
  await node.stop();
  await t.throwsAsync(force(node), { message: /have a leader.*nothing was changed/ });
  node.start(peersOf(nodes));
  await node.waitUntilReady();
  t.is(await node.clusterId(), clusterId);
});

test('a new cluster is not forced on the first node, while those that joined it have a leader', async (t) => {
  const [first, ...joined] = (await testNodes(t, 3)) as [TestNode, TestNode, TestNode];
  first.start();
  for (const node of joined) node.start({ join: [first.address] });
  await first.waitForVoters(3);
  const clusterId = await first.clusterId();
  await first.stop();
  await t.throwsAsync(force(first), { message: /\(n[23], n[23]\) have a leader.*nothing was changed/ });
  first.start();
  await first.waitUntilReady();
  t.is(await first.clusterId(), clusterId);
});

longTest('a refusal leaves a diverged node its marker and its snapshots', async (t) => {
  const { nodes } = await startThree(t);
  const [node] = nodes;
  await takeSnapshot(node);
  await node.stop();
  const snapshots = listSnapshots(node);
  t.not(snapshots.length, 0);
  writeStateMarker(node.dataDir, DIVERGED);
  await t.throwsAsync(force(node), { message: /have a leader.*nothing was changed/ });
  t.like(readStateMarker(node.dataDir), { kind: 'diverged' });
  t.deepEqual(listSnapshots(node), snapshots);

  await Promise.all(nodes.map((one) => one.stop()));
  await force(node);
  node.start(peersOf(nodes));
  await node.waitUntilReady();
  t.regex((await node.request('/kv/a')).text, /"kept"/);
});

longTest('a diverged survivor with a compacted log is refused, and keeps its snapshots', async (t) => {
  const [node] = (await testNodes(t, 1)) as [TestNode];
  node.raftSettings = { trailingLog: 0 };
  node.start();
  await node.waitUntilReady();
  await node.request('/set', { key: 'a', value: 'kept' });
  await takeSnapshot(node);
  await node.waitForResponse('/status', ({ text }) => /"firstLogIndex":(?!1,)/.test(text));
  await node.stop();
  const snapshots = listSnapshots(node);
  writeStateMarker(node.dataDir, DIVERGED);
  await t.throwsAsync(force(node), { message: /too short to rebuild.*nothing was changed/ });
  t.deepEqual(listSnapshots(node), snapshots);

  rmSync(`${node.dataDir}/state.unusable`);
  await force(node);
  node.start();
  await node.waitUntilReady();
  t.regex((await node.request('/kv/a')).text, /"kept"/);
});

longTest("a new cluster is not forced while a member rejects the command's credentials", async (t) => {
  const [first, second] = (await testNodes(t, 2)) as [TestNode, TestNode];
  const peerSecret = 's'.repeat(32);
  for (const node of [first, second]) node.settings = { auth: { peerSecret } };
  first.start();
  second.start({ join: [first.address] });
  await second.waitUntilReady();
  await first.stop();
  const file = `${first.dataDir}.json`;
  writeFileSync(file, readFileSync(file, 'utf8').replace(peerSecret, ''));
  await t.throwsAsync(force(first), { message: /may have a leader.*rejected this node's credentials/ });
});

longTest('lost nodes that return stop when they hear from the survivor, and can rejoin it', async (t) => {
  const { nodes, failures } = await startThree(t);
  const [survivor, ...lost] = nodes;
  await Promise.all(nodes.map((node) => node.stop()));
  await force(survivor);
  for (const node of lost) node.start(peersOf(nodes));
  await Promise.all(lost.map((node) => node.waitUntilReady()));
  survivor.start(peersOf(nodes));
  await survivor.waitUntilReady();
  await waitFor('the lost nodes stop', () => failures.size === 2);
  for (const node of lost) {
    t.regex(failures.get(node.id)!, /n1 has replaced this node's cluster.*--rejoin/);
    await node.restart(peersOf(nodes), true);
  }
  await Promise.all(lost.map((node) => node.waitUntilReady()));
  await survivor.waitForVoters(3);
  t.regex((await lost[0].request('/kv/a')).text, /"kept"/);
  t.false(failures.has(survivor.id));
});

longTest('a staging copy is forced beside its running original, and never stops it', async (t) => {
  const { nodes, failures } = await startThree(t);
  const [original, ...others] = nodes;
  const [copy] = (await testNodes(t, 1)) as [TestNode];
  copy.start();
  await copy.waitUntilReady();
  await Promise.all([copy.stop(), original.stop()]);
  rmSync(copy.dataDir, { recursive: true });
  cpSync(original.dataDir, copy.dataDir, { recursive: true });
  await force(copy);
  copy.start();
  await copy.waitUntilReady();

  // The original's address now leads to the copy, as an outdated DNS record would.
  const relay = await relayTo(t, original.address, copy.address);
  await waitFor('the others reach the copy', () =>
    others.some(({ log }) => log.some((line) => line.includes('cluster id mismatch'))),
  );
  await relay.close();
  original.start(peersOf(nodes));
  await original.waitUntilReady();
  t.is((await original.request('/set', { key: 'a', value: 'newer' })).status, 200);
  t.regex((await copy.request('/kv/a')).text, /"kept"/);
  t.deepEqual([...failures], []);
});

async function relayTo(t: ExecutionContext, from: string, to: string) {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    const target = connect(parseAddress(to));
    sockets.add(socket).add(target);
    pipeline(socket, target, socket, () => undefined);
  });
  await once(server.listen(parseAddress(from)), 'listening');
  const close = (): Promise<unknown> => {
    for (const socket of sockets) socket.destroy();
    return new Promise((resolve) => server.close(resolve));
  };
  t.teardown(close);
  return { close };
}
