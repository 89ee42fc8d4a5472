/**
 * Three nodes under load are given another token, certificate, peer secret and log level, and no
 * request fails.
 */

import { X509Certificate } from 'node:crypto';
import { Agent, request } from 'node:https';
import { connect as connectPlain } from 'node:net';
import { connect } from 'node:tls';
import test from 'ava';
import { parseAddress } from '../../../../configs/address.js';
import { certificates } from '../../../support/certificates.js';
import { Cluster } from '../../../support/cluster.js';
import { rest } from '../../../support/wait-for.js';

const OLD = 'old-token-0123456789';
const NEW = 'new-token-0123456789';

/** The fingerprint of the certificate at this address. */
function fingerprintAt(address: string): Promise<string> {
  const { host, port } = parseAddress(address);
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port, rejectUnauthorized: false }, () => {
      resolve(socket.getPeerX509Certificate()?.fingerprint256 ?? '');
      socket.destroy();
    });
    socket.on('error', reject);
  });
}

test.serial('SIGHUP applies changed settings without a failed request', async (t) => {
  const files = await certificates(t);
  const { caFile, certFile, keyFile, ca } = files;
  const client = (token: string) => ({ name: token, token, rights: 'write' });
  const settings = {
    auth: { clients: [client(OLD)], peerSecret: 'peers-one-0123456789' },
    tls: { caFile, certFile, keyFile },
  };
  // An election on a busy machine would fail requests too.
  const stalls = { slowNodeTimeout: '20s', diskStallTimeout: '20s', loopStallTimeout: '20s' };
  const cluster = await Cluster.create({ settings, raft: { electionTimeout: ['1s', '2s'], ...stalls } });
  t.teardown(() => cluster.close());
  cluster.startAll();

  const keepAlive = new Agent({ keepAlive: true, ca });
  t.teardown(() => keepAlive.destroy());
  const call = (
    id: string,
    token: string,
    body: object | undefined,
    agent: Agent | false,
  ): Promise<number> => {
    const { host, port } = parseAddress(cluster.addresses(id).http);
    const path = body === undefined ? '/get?key=k' : '/set';
    const headers = { Authorization: `Bearer ${token}` };
    return new Promise((resolve, reject) => {
      const outgoing = request({ host, port, path, method: body ? 'POST' : 'GET', headers, agent, ca });
      outgoing.on('response', (response) => {
        response.resume();
        response.on('end', () => resolve(response.statusCode ?? 0));
      });
      outgoing.on('error', reject);
      outgoing.end(body && JSON.stringify(body));
    });
  };
  const set = (id: string, token: string): Promise<number> =>
    call(id, token, { key: 'k', value: id }, keepAlive);
  for (const id of cluster.ids)
    await cluster.waitFor(`${id} serves`, async () => (await set(id, OLD)) === 200);

  let token = OLD;
  let isOver = false;
  t.teardown(() => (isOver = true));
  const outcomes = new Map<string, number>();
  const answered = (): number => outcomes.get('200') ?? 0;
  const load = cluster.ids.flatMap((id) =>
    [keepAlive, false as const].map(async (agent) => {
      for (let at = 0; !isOver; at += 1) {
        const body = at % 2 === 0 ? { key: 'k', value: String(at) } : undefined;
        const outcome = await call(id, token, body, agent).catch((error: unknown) => String(error));
        outcomes.set(String(outcome), (outcomes.get(String(outcome)) ?? 0) + 1);
        await rest();
      }
    }),
  );
  const reload = async (what: string, change: (file: Record<string, unknown>) => object): Promise<void> => {
    for (const id of cluster.ids) {
      const before = cluster.logs(id).filter((line) => line.includes('was reloaded')).length;
      cluster.reload(id, change);
      const isRead = (): boolean =>
        cluster.logs(id).filter((line) => line.includes('was reloaded')).length > before;
      await cluster.waitFor(`${id} has another ${what}`, isRead);
    }
    const wanted = answered() + 50;
    await cluster.waitFor('requests go on', () => answered() >= wanted);
  };

  const auth = { ...settings.auth, clients: [client(OLD), client(NEW)] };
  await reload('token', (file) => ({ ...file, auth }));
  token = NEW;
  const renewed = new X509Certificate(await files.renew()).fingerprint256;
  await reload('certificate', (file) => file);
  for (const id of cluster.ids) {
    const { http, rpc, raft } = cluster.addresses(id);
    for (const address of [http, rpc, raft]) t.is(await fingerprintAt(address), renewed);
  }
  const peerSecret = 'peers-two-0123456789';
  await reload('peer secret', (file) => ({ ...file, auth: { ...auth, peerSecret } }));
  await reload('log level', (file) => ({
    ...file,
    raft: { ...(file['raft'] as object), logLevel: 'debug' },
  }));
  for (const id of cluster.ids) {
    // The server logs at this level that the client speaks no TLS.
    const socket = connectPlain(parseAddress(cluster.addresses(id).http));
    t.teardown(() => socket.destroy());
    socket.on('error', () => undefined).end('GET / HTTP/1.1\r\n\r\n');
    const isLogged = (): boolean => cluster.logs(id).some((line) => line.includes('"level":20'));
    await cluster.waitFor(`${id} logs at level debug`, isLogged);
  }
  await reload('list of tokens', (file) => ({ ...file, auth: { clients: [client(NEW)], peerSecret } }));
  isOver = true;
  await Promise.all(load);
  t.deepEqual([...outcomes.keys()], ['200'], JSON.stringify([...outcomes]));
  for (const id of cluster.ids) t.is(await set(id, OLD), 401, 'the old token is gone');

  // After a restart, it only knows the new secret.
  await cluster.stop('n3');
  cluster.start('n3');
  await cluster.waitFor('n3 is accepted', async () => (await set('n3', NEW)) === 200);
});
