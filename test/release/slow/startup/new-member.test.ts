/** Readers of the history, and a new member that has only its newest part. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { parseAddress } from '../../../../configs/address.js';
import { type TestNode, testNodes } from '../../../server/startup/nodes.js';

function createClient(t: ExecutionContext, address: string, discovery = true): KVClient {
  const kv = new KVClient(address, { discovery, timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  return kv;
}

/** Gives each connection to the next of these nodes, and then stays with the last. */
async function startBalancer(t: ExecutionContext, ...nodes: TestNode[]): Promise<string> {
  const server = createServer((socket) => {
    const node = nodes.length > 1 ? nodes.shift() : nodes[0];
    pipeline(socket, connect(parseAddress(node!.address)), socket, () => undefined);
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('a revision that a new member lacks is read from another node, until no node has it', async (t) => {
  const [old, member] = (await testNodes(t, 2)) as [TestNode, TestNode];
  old.settings = { raft: { nodeID: old.id, bindAddr: old.address, dataDir: old.dataDir, trailingLog: 0 } };
  old.start();
  await old.waitUntilReady();
  const writer = createClient(t, old.address, false);
  const { revision: gone } = await writer.set('k', 'gone');
  const { revision } = await writer.set('k', 'old');
  await writer.compact(revision);
  await writer.set('k', 'new');
  // More than a snapshot takes along.
  for (const letter of 'abcde') await writer.set('large', letter.repeat(900_000));
  t.true((await fetch(`http://${old.address}/snapshot`, { method: 'POST' })).ok);
  member.start({ join: [old.address], learner: true });
  await member.waitUntilReady();
  const refusalOf = async (node: TestNode, at: string) =>
    JSON.parse((await node.request(`/get?key=k&revision=${at}`)).text) as Record<string, unknown>;
  t.like(await refusalOf(member, revision), { code: 'revision-compacted' });

  const readers: Record<string, (kv: KVClient) => Promise<unknown>> = {
    get: (kv) => kv.get('k', { revision }),
    getMany: async (kv) => (await kv.getMany(['k'], { revision }))[0],
    async list(kv) {
      for await (const { value } of kv.list({ prefix: 'k', revision })) return value;
      return undefined;
    },
    async watch(kv) {
      // The watch first joins the stream of this one, which is on the new member.
      await kv.subscribe('other');
      for await (const event of kv.watch({ key: 'k' }, { fromRevision: revision }))
        return event.type === 'put' && event.value;
      return undefined;
    },
  };
  for (const [name, read] of Object.entries(readers)) {
    t.is(await read(createClient(t, member.address)), 'old', `${name}, knowing only the new member`);
    const balancer = await startBalancer(t, member, member, member, member, old);
    t.is(await read(createClient(t, balancer, false)), 'old', `${name}, behind a load balancer`);
  }

  const final = { code: 'revision-compacted', askAnotherNode: undefined };
  const fromStart = createClient(t, member.address, false).watch({ key: 'k' }, { fromRevision: gone });
  t.like(await t.throwsAsync(fromStart.next()), { code: final.code, oldestRevision: revision });
  await writer.compact((await writer.set('k', 'newest')).revision);
  for (const node of [old, member]) t.like(await refusalOf(node, revision), final);
});
