import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { ACCEPTS_PER_TURN, openAcceptors } from '../../../server/http/fast/acceptors.js';
import { onLinux } from '../../support/needs.js';

async function listen(t: ExecutionContext) {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const closeAcceptors = await openAcceptors(server);
  t.teardown(closeAcceptors);
  t.teardown(() => void server.close());
  const dial = () => {
    const socket = connect(port, '127.0.0.1');
    t.teardown(() => void socket.destroy());
    return socket;
  };
  const { port } = server.address() as AddressInfo;
  return { server, closeAcceptors, dial };
}

onLinux('a port accepts many connections in one turn of the event loop', async (t) => {
  const { server, dial } = await listen(t);
  let [accepted, mostInTurn] = [0, 0];
  server.on('connection', () => (accepted += 1));
  for (let count = 0; count < 4 * ACCEPTS_PER_TURN; count += 1) dial();
  for (let before = 0; before < 4 * ACCEPTS_PER_TURN; before = accepted) {
    await nextTurn();
    mostInTurn = Math.max(mostInTurn, accepted - before);
  }
  t.true(mostInTurn >= ACCEPTS_PER_TURN, `${mostInTurn} in a turn`);
});

onLinux('the connections of the acceptors count against the maximum of their server', async (t) => {
  const { server, dial } = await listen(t);
  server.maxConnections = 3;
  let [accepted, dropped] = [0, 0];
  server.on('connection', () => (accepted += 1)).on('drop', () => (dropped += 1));
  for (let count = 0; count < ACCEPTS_PER_TURN; count += 1) dial().on('error', () => undefined);
  for (let seen = 0; seen < ACCEPTS_PER_TURN; seen = accepted + dropped) await nextTurn();
  t.is(accepted, 3);
});

onLinux('a port refuses connections once its server and its acceptors are closed', async (t) => {
  const { server, closeAcceptors, dial } = await listen(t);
  closeAcceptors();
  server.close();
  await t.throwsAsync(once(dial(), 'connect'), { code: 'ECONNREFUSED' });
});

onLinux('a release of Node.js that hides its listening sockets is named', async (t) => {
  await t.throwsAsync(openAcceptors(createServer()), { message: /does not expose its listening sockets/ });
});
