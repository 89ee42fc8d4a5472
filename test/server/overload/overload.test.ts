/** The loads of `test/real/overload.test.ts` in small, on a node in this process. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:http2';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import { DEFAULTS, type Config } from '../../../configs/config.js';
import { Authenticator } from '../../../server/access/authenticator.js';
import { UserAdmin } from '../../../server/access/user-admin.js';
import { MemoryBudget } from '../../../server/common/memory-budget.js';
import { createEtcdListener } from '../../../server/etcd/listener.js';
import { waitFor } from '../../support/wait-for.js';
import { startMemoryNode } from '../memory-node.js';
import { Flood } from './flood.js';
import { CONNECTIONS_MAX, GRPC_LOADS, READER_TOKEN, VALUES } from './loads.js';
import { ADMIN_TOKEN, call } from './victim.js';
import { destroySession } from '../../support/destroy-session.js';
import { tableTest, thinOut } from '../../support/size.js';

const MIB = 1024 * 1024;
const SCALE = 1 / 50;
const logger = pino({ level: 'silent' });

async function listen(t: ExecutionContext, fastPath: boolean, poolBytes = 8 * MIB) {
  const client = (token: string, rights: 'admin' | 'read') =>
    ({ name: rights, rights, sha256: createHash('sha256').update(token).digest('hex') }) as const;
  const config = {
    ...DEFAULTS,
    ...{ httpAddr: '', etcd: { addr: '127.0.0.1:0', advertisedAddr: '127.0.0.1:0', fastPath } },
    limits: { ...DEFAULTS.limits, valueBytes: MIB },
    auth: { peerSecret: '', clients: [client(ADMIN_TOKEN, 'admin'), client(READER_TOKEN, 'read')] },
  } as unknown as Config;
  const service = await startMemoryNode();
  const authenticator = new Authenticator(config, service.users);
  const memory = new MemoryBudget({ poolBytes });
  const { server, stop } = createEtcdListener({
    ...{ config, tls: undefined, service, logger, authenticator, memory },
    isClient: (request) => authenticator.principalOf(request) !== undefined,
    users: new UserAdmin({ users: service.users, logger, hasPeerAuth: () => true }),
    metrics: { request: () => () => undefined },
    etcdMetrics: {
      startCall: () => () => undefined,
      space: () => undefined,
      contentType: '',
      text: () => Promise.resolve(''),
    },
    limits: {
      ...config.http,
      connectionsMax: CONNECTIONS_MAX * SCALE,
      requestTimeoutMs: 600_000,
      headersTimeoutMs: 600_000,
    },
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const flood = new Flood();
  t.teardown(() => (flood.close(), stop(0)));
  /** On a new connection. */
  const put = async (key: string, length: number): Promise<void> => {
    const session = connect(`http://${address}`).on('error', () => undefined);
    const request = { key: Buffer.from(key), value: Buffer.alloc(length) };
    await call(session, 'KV/Put', 'PutRequest', request, ADMIN_TOKEN).finally(() => destroySession(session));
  };
  for (const [key, length] of Object.entries(VALUES)) await put(key, length);
  const target = { etcd: address, http: address, raft: address, scale: SCALE };
  return { pools: memory.pools, flood, target, put };
}

/** The pool that each load must be charged to. */
const POOLS = {
  'streams with a header of 15 kB': 'anonymous',
  'unread refusals of an unknown method': 'anonymous',
  'open calls without credentials': 'anonymous',
  'unread answers of two bytes': 'anonymous',
  'field blocks without an end': 'anonymous',
  'open calls of a reader': 'client',
  'unread answers of 1 MB': 'client',
  'unread answers of 60 kB': 'client',
  'unread lists': 'client',
  'unread streams of lists': 'client',
  'unread events': 'client',
} as const;

for (const fastPath of thinOut([true, false], 2)) {
  const path = fastPath ? 'fast path' : 'node:http2';
  for (const [title, caller] of Object.entries(POOLS)) {
    // node:http2 does not tell what it holds of a field block; a session is charged the most.
    if (!fastPath && title.startsWith('field blocks')) continue;
    (fastPath ? tableTest : test)(`overload of ${path}: ${title}`, async (t: ExecutionContext) => {
      const { pools, flood, target, put } = await listen(t, fastPath);
      const pool = pools[caller];
      const add = pool.add.bind(pool);
      let isFilled = false;
      pool.add = (bytes) => {
        isFilled ||= pool.heldBytes + bytes > pool.bytesMax / 2;
        add(bytes);
      };
      await GRPC_LOADS[title]!(flood, target);
      await waitFor('the load is counted', () => isFilled);
      await t.notThrowsAsync(put('rightful', 10_000));
      flood.close();
      await waitFor('everything is released', () => pool.heldBytes === 0);
    });
  }

  test(`overload of ${path}: idle strangers take no client's place`, async (t) => {
    const { flood, target, put } = await listen(t, fastPath, 1024 * MIB);
    await GRPC_LOADS['idle connections of HTTP/2']!(flood, target);
    await t.notThrowsAsync(put('rightful', 1));
  });
}
