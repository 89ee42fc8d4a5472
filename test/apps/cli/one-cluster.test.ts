import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { testNodes, type TestNode } from '../../server/startup/nodes.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

longTest.serial('kv refuses endpoints in different clusters, and tolerates a silent one', async (t) => {
  const nodes = (await testNodes(t, 2)) as [TestNode, TestNode];
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const silent = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const addresses = nodes.map(({ address }) => address);

  const refused = await kv(t, [...addresses, silent].join(), ['set', 'a', '1']);
  t.is(refused.code, 1);
  t.regex(refused.stderr, /in 2 different clusters: .*--endpoints/);
  for (const node of nodes) t.is((await node.request('/kv/a')).status, 404);
  t.is((await kv(t, addresses.join(), ['status'])).code, 1);
  t.is((await kv(t, [addresses[0], silent].join(), ['set', 'a', '1'])).code, 0);
});
