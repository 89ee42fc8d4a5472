import { rmSync } from 'node:fs';
import test from 'ava';
import { KVClient } from 'quorumkv';
import { startNode } from 'quorumkv/node';
import { LOOPBACK_HOST, freePort } from '../../../scripts/launcher/loopback.js';
import { createFlow, createInstance, TOKEN } from '../../client/bullmq/instance.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { peersOf, testNodes, type TestNode } from '../../server/startup/nodes.js';
import { temporaryFolder } from '../../real/programs.js';

test('a running application goes on with its jobs and events after a restore', async (t) => {
  t.timeout(2 * WAIT_MS);
  const [to, httpAddr] = [temporaryFolder(t), `${LOOPBACK_HOST}:${await freePort()}`];
  const startEmpty = async (restore: 'never' | 'always') => {
    const node = await startNode({
      raft: { nodeID: 'a', dataDir: temporaryFolder(t) },
      httpAddr,
      backups: { to, restore },
    });
    t.teardown(() => node.stop());
    await node.ready();
    return node;
  };
  const lost = await startEmpty('never');
  const kv = new KVClient(`http://${httpAddr}`, { timeoutMs: WAIT_MS });
  const { queue, flows, take, listen } = createInstance(kv, { lockDuration: 2 * WAIT_MS });
  const errors: string[] = [];
  const heard: string[] = [];
  const listener = listen('0-0')
    .on('completed', ({ jobId }) => heard.push(jobId))
    .on('error', (error) => errors.push(error.message));
  t.teardown(() => Promise.all([listener.close(), kv.close()]));
  await flows.add(createFlow('parent', 3));
  await (await take())!.moveToCompleted('before', TOKEN, false);
  const running = (await take())!;
  await waitFor('the listener has caught up', () => heard.length === 1);

  await lost.stop();
  await startEmpty('always');
  t.like(await queue.getJobCounts(), { completed: 1, active: 1, waiting: 1, 'waiting-children': 1 });
  await running.moveToCompleted('during', TOKEN, false);
  await (await take())!.moveToCompleted('after', TOKEN, false);
  const parent = (await take())!;
  t.deepEqual(Object.values(await parent.getChildrenValues()), ['before', 'during', 'after']);
  await parent.moveToCompleted(1, TOKEN, false);
  await waitFor('the listener hears the new cluster', () => heard.includes('parent'));
  t.deepEqual(heard, ['parent-0', 'parent-1', 'parent-2', 'parent']);
  t.regex(errors.join('\n'), /^the cluster \w+ was replaced.*$/);
});

for (const how of ['--force-new-cluster', 'a wipe'])
  test(`a listener hears each event once after ${how}`, async (t) => {
    t.timeout(2 * WAIT_MS);
    // A node that is alone already would stay in its cluster.
    const nodes = (await testNodes(t, 2)) as [TestNode, TestNode];
    const [survivor] = nodes;
    for (const node of nodes) node.start(peersOf(nodes));
    await survivor.waitUntilReady();
    const original = await survivor.clusterId();
    const kv = new KVClient(survivor.address, { timeoutMs: WAIT_MS });
    const { queue, listen } = createInstance(kv);
    const heard: string[] = [];
    const listener = listen('0-0')
      .on('added', ({ jobId }) => heard.push(jobId))
      .on('error', () => undefined);
    t.teardown(() => Promise.all([listener.close(), kv.close()]));
    await queue.add('job', {}, { jobId: 'a' });
    await waitFor('the first event', () => heard.length === 1);

    await Promise.all(nodes.map((node) => node.stop()));
    if (how === 'a wipe') rmSync(survivor.dataDir, { recursive: true });
    else survivor.settings = { recovery: { requestedAt: new Date().toISOString(), forceNewCluster: 'n1' } };
    survivor.start(peersOf(how === 'a wipe' ? [survivor] : nodes));
    await survivor.waitUntilReady();
    t.not(await survivor.clusterId(), original);
    await queue.count();
    await queue.add('job', {}, { jobId: 'b' });
    await waitFor('the second event', () => heard.includes('b'));
    t.deepEqual(heard, ['a', 'b']);
  });
