/** Authentication of nodes over TLS, when a session is resumed. */

import { readFileSync } from 'node:fs';
import { connect } from 'node:tls';
import { pino } from 'pino';
import { peerGate } from '../../../server/rpc/connection/gate.js';
import { certificates } from '../../support/certificates.js';
import { tableTest } from '../../support/size.js';
import { startNode } from './harness.js';

const CALL = '{"jsonrpc":"2.0","id":1,"method":"x"}';
const POST = `POST /rpc HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: ${CALL.length}\r\n\r\n${CALL}`;

interface CallResult {
  readonly status: string | undefined;
  /** The session ticket from the server. */
  readonly session: Buffer | undefined;
}

function call(port: number, options: object): Promise<CallResult> {
  return new Promise((resolve, reject) => {
    let text = '';
    let session: Buffer | undefined;
    const socket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false, ...options });
    socket
      .on('session', (given: Buffer) => (session = given))
      .on('secureConnect', () => socket.write(POST))
      .on('data', (piece: Buffer) => (text += piece.toString()))
      .on('error', reject)
      .on('close', () => resolve({ status: /^HTTP\/1\.1 (\d+)/.exec(text)?.[1], session }));
  });
}

for (const maxVersion of ['TLSv1.2', 'TLSv1.3']) {
  tableTest(`a resumed session provides no certificate that was never sent (${maxVersion})`, async (t) => {
    const { certFile, keyFile, caFile } = await certificates(t);
    const own = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
    const tls = { ...own, ca: readFileSync(caFile) };
    const gate = peerGate({ tls, peerSecret: undefined }, pino({ level: 'silent' }));
    const endpoint = (): Promise<string> => Promise.resolve('{}');
    const { port } = await startNode(t, { tls, rpc: { endpoint, gate } });

    const first = await call(port, { maxVersion });
    t.is(first.status, '401');
    t.is((await call(port, { maxVersion, session: first.session })).status, '401');
    const withCertificate = await call(port, { maxVersion, ...own });
    t.is(withCertificate.status, '200');
    t.is((await call(port, { maxVersion, ...own, session: withCertificate.session })).status, '200');
  });
}
