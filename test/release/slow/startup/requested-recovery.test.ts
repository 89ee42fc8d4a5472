import { cpSync, existsSync, renameSync, rmSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { refused } from '../../../configs/fixture.js';
import { waitFor } from '../../../support/wait-for.js';
import { setUp, whenWaiting, write } from '../../../server/backups/restoring-nodes.js';
import { listKeys, wipe } from '../../../server/backups/steps.js';
import { peersOf, testNodes, type TestNode } from '../../../server/startup/nodes.js';

const minutesAgo = (minutes: number): string => new Date(Date.now() - minutes * 60_000).toISOString();

/** Two nodes that hold a key. */
async function startPair(t: ExecutionContext) {
  const nodes = (await testNodes(t, 2)) as [TestNode, TestNode];
  const restart = async (recovery: object, some: readonly TestNode[] = nodes): Promise<void> => {
    await Promise.all(some.map((node) => node.stop()));
    for (const node of some) {
      node.settings = { recovery };
      node.start(peersOf(nodes));
    }
  };
  const waitForKey = async (): Promise<void> => {
    for (const node of nodes) {
      await node.waitForResponse('/get?key=a', ({ text }) => text.includes('kept'));
      await node.waitForVoters(2);
    }
  };
  await restart({});
  await nodes[0].waitUntilReady();
  await nodes[0].request('/set', { key: 'a', value: 'kept' });
  await waitForKey();
  return { nodes, restart, waitForKey };
}

test('restored files: the nodes answer probes while they wait, and a recovery acts once', async (t) => {
  const { nodes, restart, waitForKey } = await startPair(t);
  const [first, second] = nodes;
  const original = await first.clusterId();
  await Promise.all(nodes.map((node) => node.stop()));
  for (const { dataDir } of nodes) {
    renameSync(dataDir, `${dataDir}.old`);
    cpSync(`${dataDir}.old`, dataDir, { recursive: true });
  }
  await restart({});
  const waiting = await first.waitForResponse('/readyz', ({ text }) => text.includes('a cluster to rejoin'));
  t.is(waiting.status, 503);
  t.is((await first.request('/livez')).status, 200);
  const refusal = await first.request('/set', { key: 'a', value: 'b' });
  t.like(JSON.parse(refusal.text), { code: 'no-leader', outcome: 'not-applied' });

  const recovery = { requestedAt: minutesAgo(1), forceNewCluster: 'n1', rejoin: ['n2'] };
  await restart(recovery);
  await waitForKey();
  const forced = await first.clusterId();
  t.not(forced, original);

  // The request stays, and then an earlier one returns.
  for (const requestedAt of [recovery.requestedAt, minutesAgo(30)]) {
    await restart({ ...recovery, requestedAt });
    await waitForKey();
    t.is(await first.clusterId(), forced);
    t.false(existsSync(`${second.dataDir}/set-aside-2`));
  }
});

test('a recovery is not carried out when it has expired, or lies in the future', async (t) => {
  const { nodes, restart, waitForKey } = await startPair(t);
  const original = await nodes[0].clusterId();
  await restart({ requestedAt: minutesAgo(-60), forceNewCluster: 'n1' });
  await nodes[0].waitForLog('recovery.requestedAt: is in the future');
  await restart({ requestedAt: minutesAgo(61), forceNewCluster: 'n1' });
  await waitForKey();
  await nodes[0].waitForLog('has expired and is ignored');
  t.is(await nodes[0].clusterId(), original);
});

test('a recovery that was refused is not carried out when the others have no leader later', async (t) => {
  const nodes = (await testNodes(t, 3)) as [TestNode, TestNode, TestNode];
  const [first, ...others] = nodes;
  for (const node of nodes) node.start(peersOf(nodes));
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  const original = await first.clusterId();
  await first.stop();
  first.settings = { recovery: { requestedAt: minutesAgo(0), forceNewCluster: 'n1' } };
  first.start(peersOf(nodes));
  await first.waitForLog('have a leader');
  await Promise.all(nodes.map((node) => node.stop()));

  first.start(peersOf(nodes));
  await first.waitForLog('was refused');
  for (const node of others) node.start(peersOf(nodes));
  await first.waitUntilReady();
  t.is(await first.clusterId(), original);
});

test('a recovery leaves data alone that a node has got after the request', async (t) => {
  const { nodes, restart } = await startPair(t);
  await Promise.all(nodes.map((node) => node.stop()));
  for (const { dataDir } of nodes) rmSync(dataDir, { recursive: true });
  const recovery = { requestedAt: minutesAgo(0), forceNewCluster: 'n1', rejoin: ['n2'] };
  const start = async (): Promise<string> => {
    await restart(recovery);
    await Promise.all(nodes.map((node) => node.waitUntilReady()));
    return nodes[0].clusterId();
  };
  t.is(await start(), await start());
});

test.serial('nodes that agree on a moment go back to it, and not again at their next loss', async (t) => {
  const { nodes, first, start } = await setUp(t).create(2);
  start();
  await write(first, 'good');
  const restoreAt = new Date();
  await waitFor('a later moment', () => Date.now() > restoreAt.getTime());
  await write(first, 'mistake');
  await wipe(nodes);
  first.settings = { ...first.settings, recovery: { requestedAt: new Date(), restoreAt } };
  start();
  await whenWaiting(first, /nodes are not starting from the same backup/);

  nodes[1]!.settings = first.settings;
  for (const key of ['later', 'latest']) {
    await wipe(nodes);
    start();
    await write(first, key);
  }
  t.deepEqual(await listKeys(first), ['good', 'later', 'latest']);
});

test('a recovery needs its time, and one action for a node', (t) => {
  const problems = (text: string) => refused(t, `raft: { nodeID: n1 }\nrecovery: { ${text} }`).join();
  t.regex(problems('rejoin: [n1]'), /requires recovery\.requestedAt/);
  t.regex(problems('requestedAt: "2026-03-01 14:05"'), /is not a valid time/);
  t.regex(
    problems('requestedAt: 2026-03-01T13:05:30Z, forceNewCluster: n1, rejoin: [n1]'),
    /only the other nodes/,
  );
});
