/** Certificates as cert-manager and its like issue and renew them. */

import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { connect } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { pemOf } from '../../../../apps/cli/context.js';
import { parseAddress } from '../../../../configs/address.js';
import { freeAddresses, LOOPBACK_HOST } from '../../../../scripts/launcher/loopback.js';
import { CurrentCredentials, readCredentials } from '../../../../server/common/credentials.js';
import { certificates, type Certificates } from '../../../support/certificates.js';
import { waitFor } from '../../../support/wait-for.js';
import { fileWith, kvServer, temporaryDirectory } from '../../../server/process.js';
import { peersOf, testNodes, type TestNode } from '../../../server/startup/nodes.js';

type Files = Pick<Certificates, 'certFile' | 'keyFile' | 'caFile'>;

const filesOf = ({ certFile, keyFile, caFile }: Files): Files => ({ certFile, keyFile, caFile });

async function startWith(t: ExecutionContext, ...files: readonly Files[]): Promise<readonly TestNode[]> {
  const nodes = await testNodes(t, files.length);
  nodes.forEach((node, at) => {
    node.settings = { tls: filesOf(files[at]!) };
    node.start(peersOf(nodes));
  });
  return nodes;
}

/** The fingerprint of the certificate at this address. Rejects unless `ca` vouches for it. */
async function fingerprintAt(address: string, ca: string | Buffer): Promise<string | undefined> {
  const { host = '', port } = parseAddress(address);
  const socket = connect({ host, port, ca });
  try {
    await once(socket, 'secureConnect');
    return socket.getPeerX509Certificate()?.fingerprint256;
  } finally {
    socket.destroy();
  }
}

const fingerprintOf = (pem: string | Buffer): string => new X509Certificate(pem).fingerprint256;

test('a CA file with only an intermediate: nodes and the SDK trust it, but not its sibling', async (t) => {
  const parent = await certificates(t);
  const [own, sibling] = [await certificates(t, { parent }), await certificates(t, { parent })];
  appendFileSync(sibling.certFile, `\n${sibling.ca}\n${parent.ca}`);
  const [first] = await startWith(t, own, own);
  t.regex(await first!.waitForLog(/"ready"|issuer/), /"ready"/);

  const kv = new KVClient({ endpoints: [`https://${first!.address}`], tls: { ca: own.ca } });
  t.teardown(() => kv.close());
  await kv.set('colour', 'blue');
  t.is(await kv.get('colour'), 'blue');

  const [stranger] = await testNodes(t, 1);
  stranger!.settings = { tls: { ...filesOf(sibling), caFile: own.caFile } };
  stranger!.start({ join: [first!.address] });
  t.regex(await stranger!.waitForLog(/waiting to be added|joined/), /not trusted by tls\.caFile/);
});

test('--ca and --etcd-ca take a file with only an intermediate', async (t) => {
  const parent = await certificates(t);
  const [own, sibling] = [await certificates(t, { parent }), await certificates(t, { parent })];
  const cert = readFileSync(own.certFile);
  const server = createSecureServer({ cert, key: readFileSync(own.keyFile), allowHTTP1: true });
  await once(server.listen(0, LOOPBACK_HOST), 'listening');
  t.teardown(() => server.close());
  const address = `${LOOPBACK_HOST}:${(server.address() as AddressInfo).port}`;
  for (const option of ['--ca', '--etcd-ca']) {
    t.is(await fingerprintAt(address, pemOf(option, own.caFile)), fingerprintOf(cert));
    await t.throwsAsync(fingerprintAt(address, pemOf(option, sibling.caFile)));
  }
});

test('the peer secret is required if the CA of the nodes may have signed that of the clients', async (t) => {
  const root = await certificates(t);
  const [intermediate, unrelated] = [await certificates(t, { parent: root }), await certificates(t)];
  const isSecretRequired = (nodes: Certificates, clients: Certificates): boolean => {
    const tls = { ...filesOf(nodes), clientCaFile: clients.caFile };
    const auth = { clients: [], peerSecret: '', open: false };
    const credentials = new CurrentCredentials(readCredentials({ source: 'F', auth, tls }));
    credentials.isAuthEnabled = () => true;
    return credentials.isSecretRequired;
  };
  t.true(isSecretRequired(root, intermediate));
  t.true(isSecretRequired(intermediate, root));
  t.false(isSecretRequired(root, unrelated));
});

test('a certificate without clientAuth is named as the cause, and a new one ends the wait', async (t) => {
  const [faulty, good] = [await certificates(t, { clientAuth: false }), await certificates(t)];
  const [first] = await startWith(t, faulty, faulty);
  const reason = await first!.waitForLog(/rejected this node's credentials/);
  t.regex(reason, /the certificate in tls\.certFile lacks the extended key usage clientAuth/);
  t.regex(reason, /If your CA can't.*set auth\.peerSecret and remove tls\.caFile/);
  t.notRegex(reason.replace(/If your CA can't.*/, ''), /peerSecret/);
  t.regex(await first!.waitForLog(/a call between nodes was refused/), /clientAuth/);

  for (const key of ['certFile', 'keyFile', 'caFile'] as const)
    writeFileSync(faulty[key], readFileSync(good[key]));
  await first!.waitForLog('"ready"');
});

test('a client whose certificate lacks clientAuth is told so', async (t) => {
  const [own, clients] = [await certificates(t), await certificates(t, { clientAuth: false })];
  const [node] = await testNodes(t, 1);
  const [httpAddr = ''] = await freeAddresses(1);
  node!.settings = {
    httpAddr,
    tls: { ...filesOf(own), clientCaFile: clients.caFile },
    auth: {
      peerSecret: 'only-for-this-test',
      clients: [{ name: 'a', sha256: 'a'.repeat(64), rights: 'read' }],
    },
  };
  node!.start();
  await node!.waitForLog('"ready"');
  const tls = { ca: own.ca, ...(await clients.issue('alice')) };
  const kv = new KVClient({ endpoints: [`https://${httpAddr}`], tls });
  t.teardown(() => kv.close());
  await t.throwsAsync(kv.get('colour'), { message: /lacks the extended key usage clientAuth/ });
});

test('--check finds what is wrong with a certificate', async (t) => {
  const faulty = await certificates(t, { clientAuth: false, hosts: ['other.example'] });
  const tls = { ...filesOf(faulty), caFile: (await certificates(t)).caFile };
  const check = (cluster: object) => {
    const settings = { raft: { nodeID: 'n1' }, tls, cluster };
    return kvServer(t, ['--config', fileWith(temporaryDirectory(t), JSON.stringify(settings)), '--check'])
      .exit;
  };
  const member = await check({ join: ['n2.example:8081'] });
  t.is(member.code, 1);
  t.is(member.complaints.length, 3, member.complaints.join('\n'));
  for (const fault of [
    /usage clientAuth/,
    /not include 127\.0\.0\.1.*DNS:other\.example/,
    /not trusted by tls\.caFile/,
  ])
    t.regex(member.complaints.join('\n'), fault);

  const alone = await check({});
  t.is(alone.code, 0, 'a single node calls no other');
  t.regex(alone.complaints.join('\n'), /warning: .*usage clientAuth/);
  t.notRegex(alone.complaints.join('\n'), /does not include/);
});

test('renewed files are read without a signal, but not while they are half written', async (t) => {
  const issuer = await certificates(t);
  const volume = temporaryDirectory(t);
  const inVolume = (...names: string[]): string => path.join(volume, ...names);
  // The kubelet writes a new folder, and replaces the link `..data` through which all files lead.
  const publish = async (folder: string): Promise<string> => {
    const { cert, key } = await issuer.issue('node');
    mkdirSync(inVolume(folder));
    writeFileSync(inVolume(folder, 'tls.crt'), cert);
    writeFileSync(inVolume(folder, 'tls.key'), key);
    symlinkSync(folder, inVolume('..data_tmp'));
    renameSync(inVolume('..data_tmp'), inVolume('..data'));
    return fingerprintOf(cert);
  };
  await publish('..1');
  for (const name of ['tls.crt', 'tls.key']) symlinkSync(`..data/${name}`, inVolume(name));
  const files = { certFile: inVolume('tls.crt'), keyFile: inVolume('tls.key'), caFile: issuer.caFile };
  const [node] = await startWith(t, files);
  await node!.waitForLog('"ready"');
  const served = () => fingerprintAt(node!.address, issuer.ca);

  const renewed = await publish('..2');
  await waitFor('the renewed certificate', async () => (await served()) === renewed);

  const { cert, key } = await issuer.issue('node');
  writeFileSync(files.certFile, cert);
  await node!.waitForLog(/is keeping its current certificate.*does not match the key/);
  t.is(await served(), renewed);
  writeFileSync(files.keyFile, key);
  await waitFor('the completed pair', async () => (await served()) === fingerprintOf(cert));
});

test('a file that ends within a certificate is refused', async (t) => {
  const files = await certificates(t);
  appendFileSync(files.caFile, `\n${(await certificates(t)).ca.slice(0, 200)}`);
  const [node] = await testNodes(t, 1);
  const whole = await certificates(t);
  node!.settings = { tls: filesOf(whole) };
  node!.start();
  await node!.waitForLog('"ready"');
  for (const key of ['certFile', 'keyFile', 'caFile'] as const)
    writeFileSync(whole[key], readFileSync(files[key]));
  t.regex(
    await node!.waitForLog(/is keeping its current certificate|have changed/),
    /keeping.*ends in the middle of a certificate/,
  );
});
