/** Client certificates on `etcd.addr` of a real node, as Kubernetes uses them. */

import { Client, credentials, status } from '@grpc/grpc-js';
import test, { type ExecutionContext } from 'ava';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { encode } from '../../../api/etcd/codec.js';
import type { MessageName } from '../../../api/etcd/messages.js';
import { certificates } from '../../support/certificates.js';
import { type TestNode, testNodes } from '../startup/nodes.js';
import { longTest } from '../../support/size.js';

type Identity = { readonly cert: string; readonly key: string } | undefined;

async function startNode(t: ExecutionContext, clientCertAuth: boolean) {
  const [node] = (await testNodes(t, 1)) as readonly [TestNode];
  const [httpAddr = '', addr = ''] = await freeAddresses(2);
  const [{ ca, certFile, keyFile }, clients] = await Promise.all([certificates(t), certificates(t)]);
  node.settings = {
    httpAddr,
    auth: { peerSecret: 'peers-0123456789' },
    tls: { certFile, keyFile, clientCaFile: clients.caFile },
    etcd: { addr, clientCertAuth },
  };
  node.start();
  await node.waitForLog('"msg":"ready"');
  /** The calls of the returned function resolve with their gRPC code. */
  const connectAs = (identity: Identity) => {
    const pems = identity === undefined ? [] : [Buffer.from(identity.key), Buffer.from(identity.cert)];
    const secure = credentials.createSsl(Buffer.from(ca), pems[0], pems[1], {
      checkServerIdentity: () => undefined,
    });
    // Newer releases of Node.js refuse an IP address as the server name of TLS.
    const client = new Client(addr, secure, { 'grpc.ssl_target_name_override': 'localhost' });
    t.teardown(() => client.close());
    return (method: string, type: MessageName, request: object = {}): Promise<status> =>
      new Promise((resolve) => {
        const bytes = Buffer.from(encode(type, request));
        const same = (message: Buffer): Buffer => message;
        client.makeUnaryRequest(`/etcdserverpb.${method}`, same, same, bytes, (error) =>
          resolve(error?.code ?? status.OK),
        );
      });
  };
  return { connectAs, issue: clients.issue };
}

const put = (key: string) => ['KV/Put', 'PutRequest', { key: Buffer.from(key) }] as const;

longTest('with etcd.clientCertAuth, only clients with a certificate of the CA can connect', async (t) => {
  const { connectAs, issue } = await startNode(t, true);
  const strangers = await certificates(t);
  t.is(await connectAs(await issue('anybody'))(...put('a')), status.OK);
  t.is(await connectAs(undefined)(...put('a')), status.UNAVAILABLE);
  t.is(await connectAs(await strangers.issue('anybody'))(...put('a')), status.UNAVAILABLE);
});

test('on etcd.addr, a certificate stands for the user of its last common name', async (t) => {
  const { connectAs, issue } = await startNode(t, false);
  const strangers = await certificates(t);
  const root = connectAs(await issue('root'));
  const options = { no_password: true };
  const perm = { permType: 2, key: Buffer.from('app/'), range_end: Buffer.from('app0') };
  for (const [method, type, request] of [
    ['UserAdd', 'AuthUserAddRequest', { name: 'root', options }],
    ['UserGrantRole', 'AuthUserGrantRoleRequest', { user: 'root', role: 'root' }],
    ['AuthEnable', 'Empty', {}],
    ['UserAdd', 'AuthUserAddRequest', { name: 'alice', options }],
    ['RoleAdd', 'AuthNameRequest', { name: 'app' }],
    ['RoleGrantPermission', 'AuthRoleGrantPermissionRequest', { name: 'app', perm }],
    ['UserGrantRole', 'AuthUserGrantRoleRequest', { user: 'alice', role: 'app' }],
  ] as const)
    t.is(await root(`Auth/${method}`, type, request), status.OK, method);

  const alice = connectAs(await issue('alice'));
  t.is(await alice(...put('app/a')), status.OK);
  t.is(await alice(...put('other')), status.PERMISSION_DENIED);
  const lastIsAlice = connectAs(await issue('root', 'alice'));
  t.is(await lastIsAlice(...put('app/a')), status.OK);
  t.is(await lastIsAlice(...put('other')), status.PERMISSION_DENIED);
  t.is(await connectAs(await issue('alice', 'root'))(...put('other')), status.OK);
  t.is(await connectAs(await issue('bob'))(...put('app/a')), status.PERMISSION_DENIED);
  t.is(await connectAs(undefined)(...put('app/a')), status.INVALID_ARGUMENT);
  // OpenSSL may end the connection over the wrong signature; otherwise the client has no name.
  const forged = await connectAs(await strangers.issue('root'))(...put('app/a'));
  t.true([status.UNAVAILABLE, status.INVALID_ARGUMENT].includes(forged));
  t.is(await root('Auth/UserDelete', 'AuthNameRequest', { name: 'alice' }), status.OK);
  t.is(await alice(...put('app/a')), status.PERMISSION_DENIED);
});
