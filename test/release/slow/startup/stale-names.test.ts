/** Nodes have swapped addresses, and DNS is behind: for a while, names lead to the wrong nodes. */

import { once } from 'node:events';
import { Agent } from 'node:http';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import got from 'got';
import type { StatusResponse } from '../../../../api/types.js';
import { parseAddress } from '../../../../configs/address.js';
import { LOOPBACK_HOST, freePort } from '../../../../scripts/launcher/loopback.js';
import { type TestNode, testNodes } from '../../../server/startup/nodes.js';

/** Like a name in DNS: a connection stays with the node that it led to when it was opened. */
interface Name {
  readonly address: string;
  /** Later connections lead to this node. */
  pointTo(node: TestNode): void;
  /** Breaks the connections, as a restart of the node does. */
  disconnect(): void;
  /** Resolves when the node has answered with this text. */
  answers(text: string): Promise<void>;
}

async function nameFor(t: ExecutionContext, first: TestNode): Promise<Name> {
  let target = first;
  const sockets = new Set<Socket>();
  const server = createServer((inbound) => {
    const outbound = connect(parseAddress(target.address).port, LOOPBACK_HOST);
    for (const [from, to] of [
      [inbound, outbound],
      [outbound, inbound],
    ] as const) {
      sockets.add(from);
      from.on('error', () => undefined).on('close', () => to.destroy());
      from.pipe(to);
    }
    outbound.on('data', (chunk) => server.emit('answer', chunk.toString()));
  }).listen(await freePort(), LOOPBACK_HOST);
  await once(server, 'listening');
  const disconnect = (): void => sockets.forEach((socket) => socket.destroy());
  t.teardown(() => {
    server.close();
    disconnect();
  });
  return {
    address: `${LOOPBACK_HOST}:${(server.address() as AddressInfo).port}`,
    pointTo: (node) => void (target = node),
    disconnect,
    answers: (text) =>
      new Promise((resolve) => server.on('answer', (answer: string) => answer.includes(text) && resolve())),
  };
}

/** Three nodes that know each other by names, and a further node that is not started. */
async function namedCluster(t: ExecutionContext, settings: object = {}) {
  const [spare, ...nodes] = (await testNodes(t, 4)) as readonly [TestNode, ...TestNode[]];
  const names = await Promise.all(nodes.map((node) => nameFor(t, node)));
  const peers = nodes.map(({ id, address }, at) => {
    // Raft has addresses of its own, so that the leader stays the same.
    return { id, raft: address, rpc: names[at]!.address, http: names[at]!.address };
  });
  for (const node of nodes) {
    node.settings = settings;
    node.start({ peers });
  }
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  const { leader } = JSON.parse((await nodes[0]!.request('/status')).text) as StatusResponse;
  const at = nodes.findIndex(({ id }) => id === leader?.id);
  const followers = nodes.filter((_, other) => other !== at) as [TestNode, TestNode];
  return { leader: nodes[at]!, leaderName: names[at]!, followers, spare };
}

test('followers forward writes again once the name of the leader is right', async (t) => {
  const { leader, leaderName, followers } = await namedCluster(t);
  // One follower reaches itself, and the other one a follower.
  leaderName.pointTo(followers[0]);
  leaderName.disconnect();
  const refusals = ['has the same id as this node', `the call is for ${leader.id}`].map((text) =>
    leaderName.answers(text),
  );
  const writes = followers.map((node) => node.request('/set', { key: node.id, value: 'v' }));
  await Promise.all(refusals);
  leaderName.pointTo(leader);
  await Promise.all(writes);
  for (const node of followers) t.is((await node.request('/set', { key: 'k', value: 'v' })).status, 200);
});

test('a node joins once the name of the leader is right', async (t) => {
  const { leader, leaderName, followers, spare } = await namedCluster(t);
  leaderName.pointTo(followers[0]);
  spare.start({ join: [leaderName.address] });
  await leaderName.answers('"elsewhere"');
  leaderName.pointTo(leader);
  await t.notThrowsAsync(spare.waitUntilReady());
});

test('a redirected client reaches the leader once its name is right', async (t) => {
  const { leader, leaderName, followers } = await namedCluster(t, {
    http: { onFollower: 'redirect' },
  });
  leaderName.pointTo(followers[0]);
  const agent = { http: new Agent({ keepAlive: true, maxSockets: 1 }) };
  t.teardown(() => agent.http.destroy());
  const write = () =>
    got.post(`http://${leaderName.address}/set`, {
      agent,
      followRedirect: false,
      json: { key: 'k', value: 'v' },
    });
  t.is((await write()).statusCode, 307);
  leaderName.pointTo(leader);
  t.is((await write()).statusCode, 200);
});
