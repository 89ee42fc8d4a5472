/**
 * The files of `kv init` and `kv certs renew`. `real/slow/cli/init.test.ts` runs nodes on them.
 * Other tests load `selfsigned`, whose older `@peculiar/x509` can't share a process with ours.
 */

import { createHash, X509Certificate } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import 'reflect-metadata';
import { X509CertificateGenerator } from '@peculiar/x509';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { addNode } from '../../../../apps/cli/setup/add-node.js';
import { createAuthority, issueNodeFiles, readAuthority } from '../../../../apps/cli/setup/authority.js';
import { writeNewFolder } from '../../../../apps/cli/setup/folder.js';
import { initCluster, type InitFlags } from '../../../../apps/cli/setup/init-cluster.js';
import { createEntry, hostOf } from '../../../../apps/cli/setup/node-entry.js';
import { renewCertificates } from '../../../../apps/cli/setup/renew-certificates.js';
import { isWildcardHost } from '../../../../configs/address.js';
import { loadConfig } from '../../../../configs/load.js';
import { longTest } from '../../../support/size.js';
import { directory, kv } from '../kv.js';

const FLAGS = {
  name: '007',
  nodes: ['KV1.example.com', 'fd00:0::2', '10.0.0.3'],
  backups: "/mnt/it's #1",
  encrypt: true,
};

async function init(t: ExecutionContext, flags: Partial<InitFlags> = {}) {
  const folder = join(await directory(t), 'cluster');
  await initCluster(folder, { ...FLAGS, ...flags });
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8');
  const readAll = (): Record<string, string> => {
    const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) =>
      name.includes('.'),
    );
    return Object.fromEntries(names.map((name) => [name, read(name)]));
  };
  const load = (id: string) => loadConfig(join(folder, id, 'node.yaml'), {});
  const readCertificate = (id: string) => new X509Certificate(read(`${id}/node.pem`));
  return { folder, read, readAll, load, readCertificate };
}

test('kv init writes valid configurations, and secrets that only their owner reads', async (t) => {
  const { folder, read, readAll, load } = await init(t);
  const sha256 = createHash('sha256').update(read('admin.token').trim()).digest('hex');
  t.like(load('node1'), {
    httpAddr: ':8080',
    advertisedRpcAddr: 'kv1.example.com:8081',
    cluster: { name: '007' },
    backups: { to: FLAGS.backups },
    auth: { peerSecret: load('node3').auth.peerSecret, clients: [{ sha256, rights: 'admin' }] },
    storage: { encryption: { keyFile: '/etc/quorumkv/storage.key' } },
  });
  t.is(load('node2').httpAddr, '[fd00::2]:8080');
  t.is(read('node1/storage.key'), read('node3/storage.key'));
  for (const name of ['.', ...Object.keys(readAll()).filter((one) => !one.endsWith('.pem'))])
    t.is(statSync(join(folder, name)).mode & 0o077, 0, name);
});

test('a second run changes nothing', async (t) => {
  const { folder, readAll, load } = await init(t, {
    nodes: ['localhost', 'localhost', 'localhost'],
    local: true,
  });
  t.is(load('node3').httpAddr, 'localhost:8100');
  await addNode(folder, 'localhost:8110');
  t.is(load('node4').raft.dataDir, join(folder, 'node4/data'));
  const before = readAll();
  await t.throwsAsync(initCluster(folder, FLAGS), { message: /already contains a cluster/ });
  await t.throwsAsync(initCluster(join(folder, '..'), FLAGS), { message: /is not empty/ });
  await t.throwsAsync(addNode(folder, 'localhost:8110'), { message: /node4 already uses localhost:8110/ });
  t.deepEqual(readAll(), before);
});

test('bad input, or a failed write, leaves no folder behind', async (t) => {
  const parent = await directory(t);
  const folder = join(parent, 'new/cluster');
  const refuse = (flags: Partial<InitFlags>, message: RegExp) =>
    t.throwsAsync(initCluster(folder, { ...FLAGS, ...flags }), { message });
  for (const node of [
    'https://a',
    '0.0.0.0',
    '::',
    ':80',
    '10.0.0.256',
    'a:0',
    'a:65535',
    'a.',
    'fe80::1%lo',
    "a'",
  ])
    await refuse({ nodes: [node] }, /is not a valid node address/);
  for (const host of ['10.0.O.3', '1O.0.0.3:8080', '10.0.0.l', '10.0.0.1O', '10.0.0.1-3'])
    await refuse({ nodes: [host] }, /mistyped IP address/);
  await refuse({ extraNames: ['10.0.O.3'] }, /mistyped IP address/);
  await refuse({ nodes: ['a', 'A:8081'] }, /node1 already uses a:8081/);
  await refuse({ extraNames: ['a:443'] }, /without a port/);
  await refuse({ name: "it's" }, /^--name/);
  await refuse({ backups: 'backups' }, /absolute path/);
  await refuse({ backups: 'gs://backups' }, /is not a backup target/);
  t.throws(() => writeNewFolder(folder, { 'a/b': 'x', 'a/b/c': 'x' }), { message: /can't create/ });
  t.deepEqual(readdirSync(parent), []);
});

longTest('a certificate names its host, however that is spelt', async (t) => {
  const authority = await createAuthority();
  const anyHost = fc.oneof(fc.ipV4(), fc.ipV6(), fc.domain()).filter((host) => !isWildcardHost(host));
  const hosts = fc.sample(anyHost, { seed: 1, numRuns: 200 });
  const names = hosts.map((host) => hostOf(createEntry('node1', host.toUpperCase(), [])));
  const certificate = new X509Certificate((await issueNodeFiles(authority, 'node1', names))['node.pem']!);
  for (const host of hosts)
    t.is(isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host), host);
});

test('an added node gets the settings, secrets and shared names, and its own addresses', async (t) => {
  const { folder, read, load, readCertificate } = await init(t, { extraNames: ['kv.example.com'] });
  const edited = `${read('node3/node.yaml')}etcd:\n  addr: 10.0.0.3:2379\n`.replace('10.0.0.3:8080', ':8080');
  writeFileSync(join(folder, 'node3/node.yaml'), `\ufeff${edited.replaceAll('\n', '\r\n')}`, 'utf16le');
  rmSync(join(folder, 'node2'), { recursive: true });
  const output = (await addNode(folder, '10.0.0.4', ['kv4'])).join('\n');
  t.regex(output, /node\.yaml of node1, node3, set:\nnodes:\n.*node1.*\n.*node3.*\n.*node4.*\n2\./);
  t.like(load('node4'), {
    httpAddr: ':8080',
    rpcAddr: '10.0.0.4:8081',
    etcd: { addr: '10.0.0.4:2379' },
    auth: load('node1').auth,
    backups: { to: FLAGS.backups },
    cluster: { name: '007', join: ['kv1.example.com:8081', '10.0.0.3:8081'] },
  });
  t.is(read('node4/storage.key'), read('node1/storage.key'));
  t.is(readCertificate('node4').subjectAltName, 'IP Address:10.0.0.4, DNS:kv.example.com, DNS:kv4');
});

longTest('an added node does not take the id of a listed one whose folder is gone', async (t) => {
  const { folder, load } = await init(t);
  rmSync(join(folder, 'node3'), { recursive: true });
  await addNode(folder, '10.0.0.4');
  t.is(load('node4').raft.nodeID, 'node4');
});

longTest('a node can be added from a file with an empty section', async (t) => {
  const { folder, read, load } = await init(t);
  writeFileSync(join(folder, 'node3/node.yaml'), read('node3/node.yaml').replace("  name: '007'\n", ''));
  await addNode(folder, '10.0.0.4');
  t.is(load('node4').cluster.join.length, 3);
});

test('a renewal changes only the certificates of the nodes, which keep their keys and names', async (t) => {
  const { folder, read, readAll, readCertificate } = await init(t, { extraNames: ['a'] });
  const before = readAll();
  const { publicKey } = readCertificate('node2');
  await renewCertificates(folder, ['a', 'b']);
  await renewCertificates(folder);
  const changed = Object.keys(readAll()).filter((name) => read(name) !== before[name]);
  t.deepEqual(changed.sort(), ['node1/node.pem', 'node2/node.pem', 'node3/node.pem']);
  t.true(readCertificate('node2').publicKey.equals(publicKey));
  t.is(readCertificate('node2').subjectAltName, 'IP Address:FD00:0:0:0:0:0:0:2, DNS:a, DNS:b');
});

longTest('a renewal that meets a file of another CA changes nothing', async (t) => {
  const { folder, readAll } = await init(t);
  const other = await init(t);
  for (const [name, message] of [
    ['node3/node.pem', /not issued by this CA/],
    ['ca.key', /does not match ca\.pem/],
  ] as const) {
    cpSync(join(other.folder, name), join(folder, name));
    const before = readAll();
    await t.throwsAsync(renewCertificates(folder), { message });
    t.deepEqual(readAll(), before);
  }
});

longTest("an added node gets the folder's CA, even if the other nodes' copies are older", async (t) => {
  const { folder, read } = await init(t);
  const other = (await init(t)).read('ca.pem');
  const { certificate, key: signingKey } = await readAuthority(folder);
  const { subject, publicKey } = certificate;
  const outdated = await X509CertificateGenerator.create({ subject, issuer: subject, publicKey, signingKey });
  writeFileSync(join(folder, 'node3/ca.pem'), `${other}${outdated.toString()}\n`);
  await addNode(folder, '10.0.0.4');
  t.is(read('node4/ca.pem'), other + read('ca.pem'));
});

longTest('an added node gets the other CAs, and the files that its settings name', async (t) => {
  const { folder, read, readAll } = await init(t);
  const bundle = (await init(t)).read('ca.pem') + read('ca.pem');
  for (const name of ['ca.pem', 'node3/ca.pem', 'node3/bucket-ca.pem', 'node3/notes.txt'])
    writeFileSync(join(folder, name), bundle);
  writeFileSync(join(folder, 'node3/node.env'), 'NODE_EXTRA_CA_CERTS=/etc/quorumkv/bucket-ca.pem\n');
  await addNode(folder, '10.0.0.4');
  t.like(readAll(), { 'node4/ca.pem': bundle, 'node4/bucket-ca.pem': bundle, 'node4/notes.txt': undefined });
  t.not(read('node4/node.key'), read('node3/node.key'));
});

longTest('a node behind NAT listens on every interface, and advertises its entry in nodes', async (t) => {
  const { folder, read, load } = await init(t);
  writeFileSync(
    join(folder, 'node3/node.yaml'),
    read('node3/node.yaml').replace(/^( *\w+Addr: ')[\d.]+/gm, '$1'),
  );
  await addNode(folder, '10.0.0.4');
  for (const number of [3, 4])
    t.like(load(`node${number}`), {
      httpAddr: ':8080',
      rpcAddr: ':8081',
      advertisedHttpAddr: `10.0.0.${number}:8080`,
      advertisedRpcAddr: `10.0.0.${number}:8081`,
      raft: { bindAddr: ':8081', advertisedAddr: `10.0.0.${number}:8081` },
    });
});

longTest('a lost ca.key leads to the guide that replaces the CA', async (t) => {
  const { folder } = await init(t);
  rmSync(join(folder, 'ca.key'));
  await t.throwsAsync(renewCertificates(folder), { message: /if it is lost, see "Replace the CA"/ });
});

longTest('kv init names a loopback address among others, and spaces in its list', async (t) => {
  const folder = await directory(t);
  const run = async (...args: string[]) => (await kv(t, '127.0.0.1:1', ['init', folder, ...args])).stderr;
  t.regex(await run('--nodes', 'a,', 'b,', 'c'), /commas without spaces/);
  t.regex(
    await run('--nodes', 'localhost,10.0.0.2,10.0.0.3'),
    /localhost is a loopback address, which 10\.0\.0\.2/,
  );
});
