/** Offers of other protocols, on a port that clients and nodes share. */

import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import { createRpcHost } from '../../../server/rpc/connection/host.js';
import { RPC_PROTOCOL } from '../../../server/rpc/connection/upgrade.js';
import { certificates } from '../../support/certificates.js';
import { type Node, exchange, rawConnection, startNode } from './harness.js';
import { onlyOn } from '../../support/needs.js';
import { longTest } from '../../support/size.js';

/** As Java's client and `curl --http2` send it. */
const OFFER =
  'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAEAAEAAAAIAAAABAAMAAABk\r\n';
const BODY = '{"key":"k","value":"v"}';
const SET = `POST /set HTTP/1.1\r\nHost: x\r\n${OFFER}Content-Length: ${BODY.length}\r\n\r\n${BODY}`;
const GET = `GET /get?key=k HTTP/1.1\r\nHost: x\r\n${OFFER}\r\n`;
const CLOSE = 'GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n';

function sharedPort(t: ExecutionContext, tls?: Parameters<typeof startNode>[1]): Promise<Node> {
  const host = createRpcHost({ methods: {}, logger: pino({ level: 'silent' }) });
  t.teardown(() => host.close());
  return startNode(t, { ...tls, rpc: { endpoint: host.post }, upgrade: host });
}

longTest('an upgrade to HTTP/2 is answered as HTTP/1.1, however often it is requested', async (t) => {
  const { port } = await sharedPort(t);
  const warnings: string[] = [];
  const listen = ({ name }: Error): void => void warnings.push(name);
  process.on('warning', listen);
  t.teardown(() => process.off('warning', listen));
  const connection = await rawConnection(t, port);
  // Each wait below is a listener of its own.
  connection.socket.setMaxListeners(0).write(SET);
  await connection.until(/"success":true/);
  for (let count = 1; count <= 15; count += 1) {
    connection.socket.write(GET);
    await connection.until(new RegExp(`(?:"value":"v"[^]*){${count}}`));
  }
  connection.socket.write(CLOSE);
  t.regex(await connection.all, /"alive"/);
  t.deepEqual(warnings, []);
});

/**
 * With `shouldUpgradeCallback`, node:http ignores offers itself, but drops what it has received
 * after such a request. No known client sends anything there before the answer.
 */
const options: object = { shouldUpgradeCallback: () => false };
const pipelined = onlyOn(
  'Node.js without shouldUpgradeCallback',
  !('shouldUpgradeCallback' in createServer(options)),
);

pipelined('pipelined requests are answered in order, with or without an upgrade header', async (t) => {
  const { port } = await sharedPort(t);
  const plainGet = 'GET /get?key=k HTTP/1.1\r\nHost: x\r\n\r\n';
  const answers = await exchange(t, port, SET + plainGet + GET + SET + GET + CLOSE);
  t.deepEqual(answers.match(/"success":true|"value":"v"|"alive"/g), [
    '"success":true',
    '"value":"v"',
    '"value":"v"',
    '"success":true',
    '"value":"v"',
    '"alive"',
  ]);
});

pipelined('the same over TLS', async (t) => {
  const { certFile, keyFile } = await certificates(t);
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile), ca: undefined };
  const { port } = await sharedPort(t, { tls });
  const socket: Duplex = connect({ port, host: '127.0.0.1', rejectUnauthorized: false });
  let text = '';
  socket.on('data', (piece: Buffer) => (text += piece.toString()));
  socket.write(SET + GET + CLOSE);
  await new Promise((resolve) => socket.on('close', resolve));
  t.deepEqual(text.match(/"success":true|"value":"v"|"alive"/g), [
    '"success":true',
    '"value":"v"',
    '"alive"',
  ]);
});

test('nodes get their protocol, or an error that names it', async (t) => {
  const { port } = await sharedPort(t);
  const ask = (protocol: string): string =>
    `GET /rpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n\r\n`;
  const connection = await rawConnection(t, port);
  connection.socket.write(ask(RPC_PROTOCOL));
  t.regex(await connection.until(/\r\n\r\n/), /^HTTP\/1\.1 101 /);
  t.regex(await exchange(t, port, ask('quorumkv-rpc/1')), new RegExp(`^HTTP/1\\.1 426 [^]*${RPC_PROTOCOL}`));
});
