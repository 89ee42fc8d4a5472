/** Nodes that were meant to be one cluster, and became several. */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import test from 'ava';
import { kvServer } from '../../../server/process.js';
import { peersOf, testNodes } from '../../../server/startup/nodes.js';

const K = { key: 'k', value: 'v' };
const has = (text: string) => (answer: { readonly text: string }) => answer.text.includes(text);

test.serial(
  'nodes that were started alone become one cluster once their files list each other',
  async (t) => {
    const nodes = await testNodes(t, 3);
    const [n1, n2, n3] = [nodes[0]!, nodes[1]!, nodes[2]!];
    for (const node of nodes) node.start();
    await Promise.all(nodes.map((node) => node.waitUntilReady()));
    const apart = await Promise.all(nodes.map((node) => node.clusterId()));
    t.is(new Set(apart).size, 3);

    // One after the other, as files are changed: the first ones wait until every file lists all
    // nodes.
    await n1.restart(peersOf(nodes));
    const { text } = await n1.waitForResponse('/readyz', has('is running a separate cluster'));
    t.regex(text, /configuration doesn't list n1: set the same cluster\.peers on it, and restart it/);
    await n2.restart(peersOf(nodes));
    await n3.restart(peersOf(nodes));
    await Promise.all(nodes.map((node) => node.waitUntilReady()));
    const together = await Promise.all(nodes.map((node) => node.clusterId()));
    t.is(new Set(together).size, 1);
    t.is((await n3.request('/set', K)).status, 200);
    t.regex((await n1.request('/get?key=k')).text, /"v"/);
  },
);

test.serial('a node with data adds the peers in its file, and is not ready without them', async (t) => {
  const nodes = await testNodes(t, 2);
  const [n1, n2] = [nodes[0]!, nodes[1]!];
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  t.is((await n1.request('/set', K)).status, 200);

  await n1.restart(peersOf(nodes));
  const warning = /n1 is the only member of its cluster .* lists n2/;
  t.regex((await n1.waitForResponse('/readyz', has('only member'))).text, warning);
  t.regex((await n1.request('/status')).text, warning);
  t.true(n1.log.some((line) => warning.test(line)));
  t.regex((await n1.request('/get?key=k')).text, /"v"/, 'what it holds is served all the same');

  await n2.restart(peersOf(nodes));
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  t.regex((await n2.request('/get?key=k')).text, /"v"/);
  t.notRegex((await n1.request('/status')).text, /warnings/);
});

test.serial('of two nodes with data, neither gives it up, and both report the problem', async (t) => {
  const nodes = await testNodes(t, 2);
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  for (const node of nodes) t.is((await node.request('/set', { key: node.id, value: 'v' })).status, 200);
  await Promise.all(nodes.map((node) => node.restart(peersOf(nodes))));
  for (const node of nodes) {
    await node.waitForResponse('/readyz', has('only member of its cluster'));
    t.is((await node.request(`/get?key=${node.id}`)).status, 200);
  }
});

test.serial('a write that arrived while a node was about to leave its cluster is kept', async (t) => {
  const nodes = await testNodes(t, 2);
  const [n1, n2] = [nodes[0]!, nodes[1]!];
  n1.start();
  await n1.waitUntilReady();
  t.is((await n1.request('/set', K)).status, 200);
  await n1.restart({}, [n2.address]);
  await n1.waitUntilReady();
  t.regex((await n1.request('/get?key=k')).text, /"v"/);
});

test.serial('a first node that lost its disk rejoins the cluster that calls it', async (t) => {
  const nodes = await testNodes(t, 3);
  const [n1, ...others] = [nodes[0]!, nodes[1]!, nodes[2]!];
  n1.start();
  await n1.waitUntilReady();
  for (const node of others) node.start({ join: [n1.address] });
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  await n1.waitForVoters(3);
  t.is((await n1.request('/set', K)).status, 200);
  const clusterId = await n1.clusterId();

  await n1.stop();
  rmSync(n1.dataDir, { recursive: true });
  n1.start();
  // On a slow machine, the call arrives after the node has started alone; then it is restarted to
  // rejoin.
  await n1.waitForResponse('/readyz', ({ status }) => status === 200 || n1.rejoinAt !== undefined);
  if (n1.rejoinAt !== undefined) await n1.restart({}, n1.rejoinAt);
  await n1.waitUntilReady();
  t.is(await n1.clusterId(), clusterId);
  t.regex((await n1.request('/get?key=k')).text, /"v"/);
});

test.serial(
  'a node that started a new cluster while its own was away serves nothing once that calls it',
  async (t) => {
    const nodes = await testNodes(t, 3);
    const [n1, n2, n3] = [nodes[0]!, nodes[1]!, nodes[2]!];
    n1.start();
    await n1.waitUntilReady();
    for (const node of [n2, n3]) node.start({ join: [n1.address] });
    await Promise.all(nodes.map((node) => node.waitUntilReady()));
    await n1.waitForVoters(3);
    t.is((await n1.request('/set', K)).status, 200);
    const clusterId = await n1.clusterId();

    await Promise.all(nodes.map((node) => node.stop()));
    rmSync(n1.dataDir, { recursive: true });
    n1.start();
    await n1.waitUntilReady();
    t.is((await n1.request('/set', { key: 'stray', value: 'v' })).status, 200);
    for (const node of [n2, n3]) node.start({ join: [n1.address] });
    await n1.waitForResponse('/readyz', has(`is a member of cluster ${clusterId}`));
    t.is((await n1.request('/set', K)).status, 503);
    t.is(n1.rejoinAt, undefined, 'the operator decides about its data');

    await n2.waitForResponse('/get?key=k', ({ status }) => status === 200);
    await n1.restart({ join: [n2.address] }, true);
    await n1.waitUntilReady();
    t.is(await n1.clusterId(), clusterId);
  },
);

test.serial('a node that started a new cluster and is still empty rejoins automatically', async (t) => {
  const nodes = await testNodes(t, 3);
  const [n1, n2, n3] = [nodes[0]!, nodes[1]!, nodes[2]!];
  n1.start();
  await n1.waitUntilReady();
  for (const node of [n2, n3]) node.start({ join: [n1.address] });
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  await n1.waitForVoters(3);
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(n1.dataDir, { recursive: true });
  n1.start();
  await n1.waitUntilReady();
  for (const node of [n2, n3]) node.start({ join: [n1.address] });
  await n1.waitForResponse('/readyz', () => n1.rejoinAt !== undefined);
  await n1.restart({}, n1.rejoinAt);
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  t.is(await n1.clusterId(), await n2.clusterId());
});

test.serial('a node that rejoins automatically keeps the settings that it has reloaded', async (t) => {
  const nodes = await testNodes(t, 3);
  const [n1, n2, n3] = [nodes[0]!, nodes[1]!, nodes[2]!];
  n1.start();
  await n1.waitUntilReady();
  for (const node of [n2, n3]) node.start({ join: [n1.address] });
  await n1.waitForVoters(3);
  await Promise.all([n2, n3].map((node) => node.waitForVoters(3)));
  const clusterId = await n1.clusterId();
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(n1.dataDir, { recursive: true });

  const file = `${n1.dataDir}.json`;
  const server = kvServer(t, ['--config', file]);
  await n1.waitUntilReady();
  const settings = JSON.parse(readFileSync(file, 'utf8')) as object;
  writeFileSync(file, JSON.stringify({ ...settings, limits: { valueBytes: 4 } }));
  server.kill('SIGHUP');
  await server.logs('settings-changed');
  for (const node of [n2, n3]) node.start({ join: [n1.address] });
  await n1.waitForResponse('/status', has(`"clusterId":"${clusterId}"`));
  await n1.waitUntilReady();
  t.is((await n1.request('/set', { key: 'k', value: 'too long' })).status, 413);
});

test.serial('the log contains who requested a membership change, from where, and its result', async (t) => {
  const [n1] = await testNodes(t, 1);
  n1!.start();
  await n1!.waitUntilReady();
  t.is((await n1!.request('/cluster/transfer', { to: 'n9' })).status, 409);
  const line = n1!.log.find((text) => text.includes('a membership change was requested'));
  t.regex(
    line ?? '',
    /"client":\{"address":"127\.[\d.]+"\},"request":\{"type":"transfer","to":"n9"\},"refused":"there is no member n9"/,
  );
});
