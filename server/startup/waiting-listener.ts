/**
 * Answers probes while a node waits before it may use its data, and so can't have its real
 * listeners. A supervisor would take closed ports for a hanging start, and kill the node.
 */

import { randomUUID } from 'node:crypto';
import http from 'node:http';
import https from 'node:https';
import { PATHS } from '../../api/paths.js';
import type { Credentials } from '../common/credentials.js';
import { problemFor } from '../http/errors.js';
import { secureContext } from '../http/server.js';
import { peerGate } from '../rpc/connection/gate.js';
import { createRpcHost } from '../rpc/connection/host.js';
import type { Methods } from '../rpc/connection/rpc-server.js';
import { keepaliveTimeoutMs } from '../rpc/peer-link.js';
import { noLeader } from '../service/leadership.js';
import { listenOn } from './addresses.js';
import type { StartOptions } from './options.js';

const CONNECTIONS_MAX = 256;

/**
 * Listens on `httpAddr` until `wait` has ended. `wait` passes its reason to `waitFor`.
 *
 * @param methods are served to other nodes, on `raft.bindAddr`
 * @throws ListenError if the address is not available
 */
export async function listenWhileWaiting<T>(
  { config, logger }: StartOptions,
  credentials: Credentials,
  wait: (waitFor: (reason: string) => void) => Promise<T>,
  methods?: Methods,
): Promise<T> {
  const { tls } = credentials;
  const gate = peerGate(credentials, logger);
  const host =
    methods && createRpcHost({ methods, logger, gate, keepaliveTimeoutMs: keepaliveTimeoutMs(config) });
  const keys = new Map([[config.httpAddr, 'httpAddr']]);
  if (host !== undefined) keys.set(config.raft.bindAddr, 'raft.bindAddr');
  keys.delete('');
  const servers: http.Server[] = [];
  let reason = 'the node is starting';
  try {
    for (const [address, key] of keys) {
      const servesNodes = host !== undefined && address === config.raft.bindAddr;
      // The gate checks the certificate: probes on the same port have none.
      const clientAuth = { requestCert: servesNodes && tls?.ca !== undefined, rejectUnauthorized: false };
      const server =
        tls === undefined
          ? http.createServer()
          : https.createServer({ ...secureContext(tls), ...clientAuth });
      server.maxConnections = CONNECTIONS_MAX;
      server.timeout = config.http.headersTimeoutMs;
      server.on('request', ({ url = '' }: http.IncomingMessage, response: http.ServerResponse) => {
        const [status, type, body] = answer(url.replace(/\?.*/, ''), reason);
        response.writeHead(status, { 'Content-Type': type, Connection: 'close' }).end(JSON.stringify(body));
      });
      if (servesNodes) server.on('upgrade', host.upgrade.bind(host));
      await listenOn(server, address, [key], config.source);
      servers.push(server);
    }
    return await wait((why) => (reason = why));
  } finally {
    host?.close();
    for (const server of servers) server.close().closeAllConnections();
  }
}

function answer(path: string, reason: string): [status: number, type: string, body: object] {
  if (path === PATHS.livez) return [200, 'application/json', { status: 'alive' }];
  if (path === PATHS.readyz) return [503, 'application/json', { status: 'not-ready', reason }];
  return [503, 'application/problem+json', problemFor(noLeader(reason), randomUUID(), undefined).problem];
}
