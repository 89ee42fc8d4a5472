/** Moves between two real nodes, one of which stands for etcd. `move.test.ts` has the real etcd. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createSecureServer } from 'node:http2';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { LOOPBACK_HOST, freeAddresses, freePort } from '../../../../scripts/launcher/loopback.js';
import { certificates } from '../../../support/certificates.js';
import { shared, type Scope } from '../../../support/shared-fixture.js';
import { kvServer, ready, seedFile, temporaryDirectory } from '../../../server/process.js';
import { waitFor } from '../../../support/wait-for.js';
import { kv, startKv } from '../../../apps/cli/kv.js';

const ADMIN = 'admin-0123456789abcdef';
const WRITER = 'writer-0123456789abcdef';
const LEASE = '9223372036854775807';

async function startNode(t: Scope, settings: object) {
  const [addr = ''] = await freeAddresses(1);
  const yaml = Object.entries({ etcd: { addr }, ...settings }).map(
    ([name, value]) => `${name}: ${JSON.stringify(value)}\n`,
  );
  const { file, url } = await seedFile(temporaryDirectory(t), yaml.join(''));
  kvServer(t, ['--config', file]);
  await ready(url);
  const client = new KVClient({
    endpoints: url,
    timeoutMs: 30_000,
    ...('auth' in settings && { auth: { token: ADMIN } }),
  });
  t.teardown(() => client.close());
  return { url, etcdUrl: `http://${addr}`, client };
}

const nodes = shared(async (t) => {
  const clients = [
    { name: 'admin', token: ADMIN, rights: 'admin' },
    { name: 'writer', token: WRITER, rights: 'write' },
  ];
  const settings = {
    auth: { clients, peerSecret: 'peers-0123456789' },
    limits: { valueBytes: '4KiB', dataBytes: 15_000 },
  };
  const [source, target] = await Promise.all([startNode(t, {}), startNode(t, settings)]);
  await source.client.leases.grant(3_600_000, { id: LEASE });
  await source.client.leases.keepAlive(LEASE, { ttlLeftMs: 1_800_000 });
  await source.client.set('leased', '1', { lease: LEASE });
  await source.client.set('plain', '2');
  return { source, target, command: ['import', '--from-etcd', source.etcdUrl, '--token'] };
});

test.serial('a move that cannot work says why, and changes no key', async (t) => {
  const { source, target, command } = await nodes();
  await source.client.set('too-long', 'x'.repeat(5000));
  const refusals: readonly (readonly [url: string, args: string[], message: RegExp])[] = [
    [target.url, [...command, ADMIN], /^kv: the key "too-long" .*4096/],
    [target.url, [...command, WRITER], /admin rights are required.*--keys-only/],
    [
      target.url,
      ['import', '--from-etcd', 'me:secret@host'],
      /^kv: \*+@host is neither a file nor an etcd URL/,
    ],
    [target.url, ['import', '--follow'], /--follow needs --from-etcd/],
    [
      source.url,
      ['import', '--from-etcd', source.url],
      /is not responding .*pass the client URL of an etcd member/,
    ],
    [source.url, ['import', '--from-etcd', source.etcdUrl, '--replace'], /points to this quorumkv cluster/],
    [source.url, ['export', '--to-etcd', source.etcdUrl, '--replace'], /would see revisions go back/],
  ];
  for (const [url, args, message] of refusals) {
    const { code, stderr } = await kv(t, url, args);
    t.regex(stderr, message);
    t.is(code, 1);
  }
  t.is(await target.client.count(), 0);
  t.is(await source.client.count(), 3);
  await source.client.delete('too-long');
});

test.serial('an etcd that requires a certificate is reported in plain words', async (t) => {
  const [{ source }, { ca, caFile, certFile, keyFile }] = await Promise.all([nodes(), certificates(t)]);
  const [cert, key] = [readFileSync(certFile), readFileSync(keyFile)];
  // With TLS 1.3, the client sends before it is refused, and a reset could overtake the alert.
  const server = createSecureServer({ ca, cert, key, requestCert: true, maxVersion: 'TLSv1.2' });
  server.listen(await freePort(), LOOPBACK_HOST);
  t.teardown(() => server.close());
  await once(server, 'listening');
  const url = `https://${LOOPBACK_HOST}:${(server.address() as AddressInfo).port}`;
  const { code, stderr } = await kv(t, source.url, ['import', '--from-etcd', url, '--etcd-ca', caFile]);
  t.regex(stderr, /is not responding \([\w/]+ alert handshake failure\); .*--etcd-cert/);
  t.is(code, 1);
});

test.serial('--to-etcd makes keys with their own TTL permanent only on request', async (t) => {
  const { source } = await nodes();
  await source.client.set('expiring', '1', { ttlMs: 3_600_000 });
  const command = ['export', '--to-etcd', source.etcdUrl, '--replace'];
  t.regex((await kv(t, source.url, command)).stderr, /nothing was copied.*such as expiring.*--drop-ttls/);
  // The next check refuses this target, which is the source itself.
  t.regex((await kv(t, source.url, [...command, '--drop-ttls'])).stderr, /would see revisions go back/);
  await source.client.delete('expiring');
});

test.serial(
  'without the rights of an administrator, --keys-only copies the keys that have no lease',
  async (t) => {
    const { target, command } = await nodes();
    const { stdout } = await kv(t, target.url, [...command, WRITER, '--keys-only']);
    t.regex(stdout.toString(), /^imported 1 entries [^\n]*\n$/);
    t.is(await target.client.get('plain'), '2');
  },
);

test.serial(
  '--from-etcd continues the revisions, and keeps the id and the remaining time of a lease',
  async (t) => {
    const { source, target, command } = await nodes();
    const { stdout } = await kv(t, target.url, [...command, ADMIN, '--bump-revision', '100000']);
    t.regex(stdout.toString(), /it is safe to switch/);
    const [before, after] = await Promise.all([source, target].map(({ client }) => client.set('next', '')));
    t.true(Number(after!.revision) > Number(before!.revision) + 90);
    const lease = await target.client.leases.get(LEASE);
    t.like(lease, { ttlMs: 3_600_000, keys: ['leased'] });
    t.true(lease.ttlLeftMs > 1_500_000 && lease.ttlLeftMs <= 1_801_000);
  },
);

test.serial('--follow never calls a switch safe that nobody has asked for', async (t) => {
  const { target, command } = await nodes();
  const { code, stdout, stderr } = await kv(t, target.url, [...command, ADMIN, '--follow', '--replace']);
  t.regex(stderr, /is incomplete; don't switch.*\nkv: standard input was closed/);
  t.deepEqual([code, stdout.length], [1, 0]);
});

test.serial('the check names everything that will not fit, before anything is written', async (t) => {
  const { source, target, command } = await nodes();
  const keys = { 'big/1': 4097, 'big/2': 9000, 'big/fits': 4096, 'few/1': 1, 'few/2': 1 };
  for (const [key, length] of Object.entries(keys)) await source.client.set(key, 'x'.repeat(length));
  await target.client.auth.setQuota('few/', { keysMax: 1 });
  await target.client.set('kept', '');
  const { code, stderr } = await kv(t, target.url, [...command, ADMIN, '--replace']);
  t.deepEqual(stderr.trim().split('\n'), [
    'kv: the key "big/1" has a value of 4097 bytes, but limits.valueBytes is 4096',
    'kv: the key "big/2" has a value of 9000 bytes, but limits.valueBytes is 4096',
    'kv: the prefix "few/" would have 2 keys, but its quota is 1',
    'kv: the cluster would have 17240 bytes, but limits.dataBytes is 15000',
    "kv: nothing was copied, because the data exceeds the cluster's limits; change it in etcd, or raise the limits",
  ]);
  t.is(code, 1);
  t.is(await target.client.get('kept'), '');
  await target.client.auth.setQuota('few/', {});
  for (const key of Object.keys(keys)) await source.client.delete(key);
});

test.serial(
  '--follow says when its connection has died in silence, and goes on with a new one',
  async (t) => {
    const { source, target } = await nodes();
    const { hostname, port } = new URL(source.etcdUrl);
    const sockets: Socket[] = [];
    const relay = createServer((client) => {
      const server = connect(Number(port), hostname);
      for (const socket of [client, server]) sockets.push(socket.on('error', () => undefined));
      client.pipe(server).pipe(client);
    }).listen(0, LOOPBACK_HOST);
    t.teardown(() => {
      relay.close();
      for (const socket of sockets) socket.destroy();
    });
    await once(relay, 'listening');
    const from = `http://${LOOPBACK_HOST}:${(relay.address() as AddressInfo).port}`;
    const { child, done } = startKv(t, target.url, [
      'import',
      '--from-etcd',
      from,
      '--token',
      ADMIN,
      '--follow',
      '--replace',
    ]);
    let output = '';
    child.stderr!.on('data', (chunk: Buffer) => (output += String(chunk)));
    await waitFor('the copy is up to date', () => output.includes('press Enter'));
    for (const socket of sockets) socket.unpipe();
    await source.client.set('unseen', '1');
    await waitFor('the change arrives', async () => (await target.client.get('unseen')) === '1');
    child.stdin!.write('\n');
    t.regex((await done).stdout.toString(), /it is safe to switch/);
    t.regex(
      output,
      /the copy is falling behind: .* \(no response to a ping\).*\nkv: the copy is following etcd again/,
    );
  },
);

test.serial('--from-etcd fails if the copy lacks writes that etcd accepted meanwhile', async (t) => {
  const { source, target } = await nodes();
  const { hostname, port } = new URL(source.etcdUrl);
  const writeBeforeEachRequest = async function* (chunks: AsyncIterable<Buffer>) {
    for await (const chunk of chunks) {
      await source.client.set('busy', '');
      yield chunk;
    }
  };
  const relay = createServer((client) => {
    const server = connect(Number(port), hostname);
    pipeline(client, writeBeforeEachRequest, server, client, () => undefined);
  }).listen(0, LOOPBACK_HOST);
  t.teardown(() => void relay.close());
  await once(relay, 'listening');
  const from = `http://${LOOPBACK_HOST}:${(relay.address() as AddressInfo).port}`;
  const command = ['import', '--from-etcd', from, '--token', ADMIN, '--replace'];
  const { code, stdout, stderr } = await kv(t, target.url, command);
  t.regex(stdout.toString(), /don't switch: etcd changed during the copy/);
  t.deepEqual([code, stderr], [1, '']);
  t.like(await kv(t, target.url, command.with(2, source.etcdUrl)), { code: 0 });
});
