/** A node that requires credentials, and the rightful clients that it must keep answering. */

import { connect, type ClientHttp2Session } from 'node:http2';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { decode } from '../../../api/etcd/codec.js';
import type { MessageName, Received } from '../../../api/etcd/messages.js';
import { startCluster, type Cluster } from '../../support/cluster.js';
import type { Scope } from '../../support/shared-fixture.js';
import { framed, readOutcome } from '../etcd/transport/serve.js';
import { CONNECTIONS_MAX, PEER_SECRET, READER_TOKEN, VALUES, type Target } from './loads.js';
import { destroySession } from '../../support/destroy-session.js';

export const ADMIN_TOKEN = 'the-token-of-an-administrator';
const PASSWORD = 'the password of root';

export interface Victim extends Target {
  readonly cluster: Cluster;
}

export async function startVictim(
  t: Scope,
  fastPath: boolean,
  heapMiB: number,
  scale: number,
): Promise<Victim> {
  const [etcd = ''] = await freeAddresses(1);
  const clients = [
    { name: 'admin', token: ADMIN_TOKEN, rights: 'admin' },
    { name: 'reader', token: READER_TOKEN, rights: 'read' },
  ];
  const cluster = await startCluster(t, {
    nodes: 1,
    raft: { loopStallTimeout: '1h', diskStallTimeout: '1h' },
    env: () => ({ NODE_OPTIONS: `--max-old-space-size=${heapMiB}` }),
    settings: {
      etcd: { addr: etcd, fastPath },
      // No time limit ends a load, however slow the machine is.
      http: {
        fastPath,
        connectionsMax: CONNECTIONS_MAX * scale,
        requestTimeout: '1min',
        headersTimeout: '1min',
      },
      auth: { peerSecret: PEER_SECRET, clients },
    },
  });
  const session = connect(`http://${etcd}`);
  const root = { name: 'root', password: PASSWORD };
  await call(session, 'Auth/UserAdd', 'AuthUserAddRequest', root, ADMIN_TOKEN);
  await call(
    session,
    'Auth/UserGrantRole',
    'AuthUserGrantRoleRequest',
    { user: 'root', role: 'root' },
    ADMIN_TOKEN,
  );
  // The versions of a key are more than the kernel takes from a watch.
  for (const [key, length] of Array.from({ length: 6 }, () => Object.entries(VALUES)).flat())
    await call(
      session,
      'KV/Put',
      'PutRequest',
      { key: Buffer.from(key), value: Buffer.alloc(length, 'v') },
      ADMIN_TOKEN,
    );
  await destroySession(session);
  return { ...cluster.addresses('n1'), etcd, scale, cluster };
}

/** Rejects unless the call succeeds. */
export async function call(
  session: ClientHttp2Session,
  method: string,
  name: MessageName,
  request: object,
  token?: string,
): Promise<Buffer> {
  const fields = {
    ':method': 'POST',
    ':path': `/etcdserverpb.${method}`,
    'content-type': 'application/grpc',
  };
  const stream = session
    .request({ ...fields, ...(token !== undefined && { token }) })
    .on('error', () => undefined);
  const { code, details, messages } = await readOutcome(stream.end(framed(name, request)));
  if (code !== 0) throw new Error(`${method} has failed with the code ${code}: ${details}`);
  return messages[0]!;
}

/** Connects, logs in with a password, writes and reads; then does so over HTTP, and as a node. */
export async function useNode({ etcd, http, raft }: Target): Promise<void> {
  const session = connect(`http://${etcd}`).on('error', () => undefined);
  try {
    const login = await call(session, 'Auth/Authenticate', 'AuthenticateRequest', {
      name: 'root',
      password: PASSWORD,
    });
    const { token } = decode('AuthenticateResponse', login) as Received<'AuthenticateResponse'>;
    const key = Buffer.from('rightful');
    await call(session, 'KV/Put', 'PutRequest', { key, value: Buffer.alloc(10_000) }, token);
    await call(session, 'KV/Range', 'RangeRequest', { key }, token);
  } finally {
    await destroySession(session);
  }
  await post(`http://${http}/set`, ADMIN_TOKEN, { key: 'rightful', value: 'v' });
  await post(`http://${raft}/rpc`, PEER_SECRET, { jsonrpc: '2.0', id: 1, method: 'rpc.ping' });
}

async function post(url: string, token: string, body: object): Promise<void> {
  const headers = { authorization: `Bearer ${token}`, connection: 'close' };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} has answered ${response.status}: ${text}`);
}
