/** Whichever node stops last, and in whichever role: its writes are archived, or it says so. */

import { once } from 'node:events';
import { request } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { KEY, openS3, startS3 } from '../../../backup/s3.js';
import { waitFor } from '../../../support/wait-for.js';
import { peersOf, testNodes, type TestNode } from '../../../server/startup/nodes.js';
import { get, restoreKeys, set, shipEvery, whenArchived } from '../../../server/backups/steps.js';
import { s3Error } from '../../../../scripts/bench/systems/memory-s3.js';

const UNARCHIVED = /"level":50.*stopped at revision/;

async function startCluster(t: ExecutionContext) {
  shipEvery(t, 200);
  const s3 = await startS3(t);
  const nodes = await testNodes(t, 3);
  for (const node of nodes) {
    node.settings = { backups: { to: 's3://bucket', s3: { ...KEY, endpoint: s3.endpoint } } };
    node.start(peersOf(nodes));
  }
  await whenArchived(nodes[0]!, await set(nodes[0]!, 'a'));
  for (const node of nodes) await get(node, '/cluster/alarms');
  const leader = await waitFor('a leader', async () => {
    const id = await readLeader(nodes[0]!);
    return nodes.find((node) => node.id === id);
  });
  const restore = async (): Promise<string[]> => (await restoreKeys(t, openS3(t, s3))).keys;
  const isClosed = (): boolean =>
    [...s3.objects.values()].some((stored) => String(stored).includes('"closedAt"'));
  return { s3, nodes, leader, followers: nodes.filter((node) => node !== leader), restore, isClosed };
}

async function readLeader(node: TestNode): Promise<string | null> {
  return (await get<{ leader: string | null }>(node, '/health')).leader;
}

/** A request whose body does not come, for which a stop waits. The result ends it. */
async function holdRequest({ address }: TestNode): Promise<() => void> {
  const headers = { 'content-length': 100, expect: '100-continue' };
  const held = request(`http://${address}/set`, { method: 'POST', headers, agent: false });
  await once(
    held.on('error', () => undefined),
    'continue',
  );
  return () => void held.destroy();
}

/** Only the former leader is left, with a write that the target has refused. */
async function strandLeader(t: ExecutionContext) {
  const cluster = await startCluster(t);
  const { s3, leader, followers } = cluster;
  s3.intercept = () => s3Error(403, 'AccessDenied');
  await set(leader, 'b');
  await Promise.all(followers.map((node) => node.stop()));
  await waitFor('the loss of the majority', async () => (await readLeader(leader)) === null);
  // Only an archiver knows the contents of the archive.
  await leader.waitForResponse('/backups', ({ text }) => text.includes('"archive":null'));
  return cluster;
}

test.serial('a node that becomes the leader while it stops archives what it has committed', async (t) => {
  const { nodes, leader, followers, restore } = await startCluster(t);
  // Of two followers with the same log, the first becomes the successor.
  const [successor, third] = followers as [TestNode, TestNode];
  const release = await holdRequest(successor);
  const stopped = successor.stop();
  await leader.stop();
  // On a slow machine the successor may be gone already; the simulator has the exact order.
  const { status } = await third.request('/set', { key: 'b', value: 'v' });
  await third.stop();
  release();
  await stopped;
  const acknowledged = status === 200 ? ['a', 'b'] : ['a'];
  t.deepEqual((await restore()).slice(0, acknowledged.length), acknowledged);
  t.notRegex(nodes.flatMap(({ log }) => log).join(''), UNARCHIVED);
});

test.serial('a former leader archives at its stop what an outage has held up', async (t) => {
  const { s3, leader, restore, isClosed } = await strandLeader(t);
  s3.intercept = (_, serve) => serve();
  await leader.stop();
  t.deepEqual(await restore(), ['a', 'b']);
  t.notRegex(leader.log.join(''), UNARCHIVED);
  t.true(isClosed());
});

test.serial('a former leader that stops during the outage says what the archive lacks', async (t) => {
  const { leader } = await strandLeader(t);
  await leader.stop();
  t.regex(leader.log.join(''), /"level":50.*stopped at revision.*AccessDenied.*keep the data directory/);
});

test.serial('a rolling restart leaves the archive open, and the stop of all nodes closes it', async (t) => {
  const { nodes, isClosed } = await startCluster(t);
  for (const node of nodes) {
    await node.stop();
    t.false(isClosed());
    node.start(peersOf(nodes));
    await node.waitUntilReady();
  }
  await set(nodes[0]!, 'b');
  for (const node of nodes) await node.stop();
  t.true(isClosed());
  t.notRegex(nodes.flatMap(({ log }) => log).join(''), UNARCHIVED);
});
