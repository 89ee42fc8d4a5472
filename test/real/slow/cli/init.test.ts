/** Real nodes and clients on the files of `kv init` and `kv certs renew`. */

import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { KVClient } from 'quorumkv-client';
import { parse, parseDocument } from 'yaml';
import { parseAddress } from '../../../../configs/address.js';
import { loadNodeConfig } from '../../../../configs/load.js';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { freeAddresses, freeAddressPair, LOOPBACK_HOST } from '../../../../scripts/launcher/loopback.js';
import { ServerProcess } from '../../../support/server-process.js';
import { type Scope, shared } from '../../../support/shared-fixture.js';
import { rest, waitFor, WAIT_MS } from '../../../support/wait-for.js';
import { needs, program } from '../../../support/needs.js';
import { firstOrAll, releaseTest } from '../../matrix.js';
import { run, temporaryFolder } from '../../programs.js';

const KV = join(ROOT, 'bin/kv.js');
const IDS = ['node1', 'node2', 'node3'];
const BALANCER = 'kv.example.com';
const NO_PROXY = { no_proxy: '*', NO_PROXY: '*' };
/** The flag is the default from Python 3.13 on. The name is only checked, and not looked up. */
const STRICT_PYTHON = `
import socket, ssl, sys
host, port = sys.argv[1].split(':')
context = ssl.create_default_context(cafile='ca.pem')
context.verify_flags |= ssl.VERIFY_X509_STRICT
for name in host, '${BALANCER}':
    print(context.wrap_socket(socket.create_connection((host, port)), server_hostname=name).version())`;

const runKv = (folder: string, ...args: string[]) => run(folder, [process.execPath, KV, ...args]);

async function startCluster(scope: Scope, ageDays = 0) {
  const folder = temporaryFolder(scope);
  const addresses = await Promise.all(IDS.map(async () => (await freeAddressPair())[0]));
  const clock = `data:text/javascript,const { now } = Date; Date.now = () => now() - ${ageDays} * 864e5`;
  const flags = ['--nodes', addresses.join(), '--extra-names', BALANCER, '--local', '--encrypt'];
  await run(folder, [process.execPath, '--import', clock, KV, 'init', '.', ...flags]);
  const [etcdAddress = ''] = await freeAddresses(1);
  appendFileSync(join(folder, 'node1/node.yaml'), `etcd:\n  addr: ${etcdAddress}\n`);
  const start = (id: string): ServerProcess => {
    const node = new ServerProcess(join(folder, id, 'node.yaml'));
    scope.teardown(() => node.end());
    return node;
  };
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trim();
  const createClient = (user: Scope, endpoints = addresses): KVClient => {
    const client = new KVClient({
      endpoints: endpoints.map((address) => `https://${address}`),
      auth: { token: read('admin.token') },
      tls: { ca: read('ca.pem') },
      timeoutMs: WAIT_MS,
    });
    user.teardown(() => client.close());
    return client;
  };
  const admin = (...args: string[]) =>
    run(folder, ['sh', '-c', '. ./admin.env && exec "$@"', 'sh', process.execPath, KV, ...args]);
  const waitForCertificates = async (): Promise<void> => {
    for (const [at, id] of IDS.entries()) {
      const { serialNumber } = new X509Certificate(read(`${id}/node.pem`));
      await waitFor(
        `${id} shows its certificate`,
        async () => (await fetchSerial(addresses[at]!)) === serialNumber,
      );
    }
  };
  const nodes = IDS.map(start);
  await waitForCertificates();
  return { folder, addresses, etcdAddress, nodes, start, read, createClient, admin, waitForCertificates };
}

async function fetchSerial(address: string): Promise<string> {
  const socket = connect({ ...parseAddress(address), rejectUnauthorized: false });
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(WAIT_MS) });
    return socket.getPeerCertificate().serialNumber;
  } finally {
    socket.destroy();
  }
}

const useCluster = shared(startCluster);

needs(program('curl'), program('etcdctl'), program('python3')).serial(
  'the SDK, curl, etcdctl and strict Python accept the certificates, and a renewal fails no write',
  async (t) => {
    const { folder, addresses, etcdAddress, read, createClient, admin, waitForCertificates } =
      await useCluster();
    const client = createClient(t);
    await client.set('colour', 'blue');
    await admin('auth', 'users', 'set', 'app', '--roles', 'admin');
    const token = await admin('auth', 'tokens', 'create', 'app');
    const curl = ['curl', '-sS', '--cacert', 'ca.pem', `https://${addresses[0]!}/get?key=colour`];
    const etcdctl = [
      'etcdctl',
      `--endpoints=https://${etcdAddress}`,
      '--cacert=ca.pem',
      `--user=app:${token}`,
      '--dial-timeout=1m',
      '--command-timeout=1m',
    ];
    const checkClients = async (): Promise<void> => {
      t.is(await createClient(t).get('colour'), 'blue');
      t.regex(await run(folder, curl, NO_PROXY), /unauthenticated/);
      t.regex(await run(folder, [...curl, '--oauth2-bearer', read('admin.token')], NO_PROXY), /"blue"/);
      t.is(await run(folder, [...etcdctl, 'get', 'colour'], NO_PROXY), 'colour\nblue');
      t.is(await run(folder, ['python3', '-c', STRICT_PYTHON, addresses[0]!]), 'TLSv1.3\nTLSv1.3');
    };
    await checkClients();

    const before = read('node1/node.pem');
    const renewed = new AbortController();
    const write = async (): Promise<number> => {
      let count = 0;
      for (; !renewed.signal.aborted; count++) await client.increment('count').then(rest);
      return count;
    };
    const renewal = runKv(folder, 'certs', 'renew', '.')
      .then(waitForCertificates)
      .finally(() => renewed.abort());
    const [count] = await Promise.all([write(), renewal]);
    t.not(read('node1/node.pem'), before);
    t.is(await client.get('count'), String(count));
    await checkClients();
  },
);

releaseTest.serial(
  'an added node joins, and the lists that --add prints let a restore succeed',
  async (t) => {
    const { folder, nodes, start, read, createClient, admin } = await useCluster();
    await createClient(t).set('size', 'large');
    const [address] = await freeAddressPair();
    const output = await runKv(folder, 'init', '.', '--add', address);
    nodes.push(start('node4'));
    const waitForVoter = () =>
      waitFor('node4 is a voter', async () => /^node4\s+\S+\s+\S+\s+yes/m.test(await admin('members')));
    await waitForVoter();
    await admin('backup', 'all.snap');

    await Promise.all(nodes.map((node) => node.end()));
    const ids = [...IDS, 'node4'];
    for (const id of ids) {
      const config = parseDocument(read(`${id}/node.yaml`));
      if (id === 'node4') for (const key of ['join', 'peers']) config.deleteIn(['cluster', key]);
      else config.set('nodes', parse(output.match(/^ {2}- .*/gm)!.join('\n')));
      writeFileSync(join(folder, id, 'node.yaml'), config.toString());
      rmSync(join(folder, id, 'data'), { recursive: true });
    }
    await admin('restore', 'all.snap', '--data-dir', ...ids.map((id) => `${id}/data`));
    for (const id of ids) start(id);
    t.is(await createClient(t, [address]).get('size'), 'large');
    await waitForVoter();
  },
);

releaseTest.serial(
  'nodes whose certificates and CA have expired serve after a renewal, without a restart',
  async (t) => {
    const { folder, addresses, createClient, waitForCertificates } = await startCluster(t, 4000);
    await t.throwsAsync(runKv(folder, 'init', '.', '--add', addresses[0]!), { message: /has expired/ });
    t.regex(await runKv(folder, 'certs', 'renew', '.'), /Renewed ca\.pem too/);
    await waitForCertificates();
    await t.notThrowsAsync(createClient(t).set('colour', 'blue'));
  },
);

for (const key of firstOrAll(['ec -pkeyopt ec_paramgen_curve:P-256', 'rsa:2048']))
  needs(program('openssl')).serial(`a folder from OpenSSL is renewed and gets a node: ${key}`, async (t) => {
    const folder = temporaryFolder(t);
    const openssl = (...parts: string[]) => run(folder, ['openssl', ...parts.join(' ').split(' ')]);
    mkdirSync(join(folder, 'node1'));
    // As the guide of 0.12.0 has it: the CA has no keyUsage, and all nodes share one file.
    const request = `req -x509 -newkey ${key} -noenc`;
    await run(folder, [
      'sh',
      '-c',
      `openssl ${request} -days 3650 -subj '/CN=quorumkv CA' -keyout ca.key -out ca.pem`,
    ]);
    await openssl(
      request,
      '-CA ca.pem -CAkey ca.key -subj /CN=node1 -keyout node1/node.key -out node1/node.pem',
      '-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE',
      '-addext extendedKeyUsage=serverAuth,clientAuth',
    );
    const peerSecret = 's'.repeat(32);
    writeFileSync(join(folder, 'node1/node.env'), `NODE_ID=node1\nPEER_SECRET=${peerSecret}\n`);
    const settings = [
      "nodes: [{ id: node1, httpAddr: '127.0.0.1:8080', rpcAddr: '127.0.0.1:8081' }]",
      'tls: { certFile: /etc/quorumkv/node.pem, keyFile: /etc/quorumkv/node.key }',
      "auth: { peerSecret: '${PEER_SECRET}' }",
    ];
    writeFileSync(join(folder, 'node.yaml'), settings.join('\n'));
    copyFileSync(join(folder, 'ca.pem'), join(folder, 'old-ca.pem'));
    copyFileSync(join(folder, 'node1/node.pem'), join(folder, 'old.pem'));
    await t.throwsAsync(openssl('verify -x509_strict -CAfile ca.pem old.pem'), { message: /key usage/ });

    const read = (name: string): string => readFileSync(join(folder, name), 'utf8');
    const second = `# A second CA\n${await openssl(request, '-subj /CN=second -keyout second.key')}\n`;
    writeFileSync(join(folder, 'node1/ca.pem'), second + read('ca.pem'));

    await runKv(folder, 'certs', 'renew', '.');
    t.is(read('node1/ca.pem'), second + read('ca.pem'));
    await runKv(folder, 'init', '.', '--add', '127.0.0.2');
    for (const trust of ['-x509_strict -CAfile ca.pem', '-CAfile old-ca.pem'])
      await t.notThrowsAsync(openssl('verify', trust, 'old.pem node1/node.pem node2/node.pem'));
    const inputs = { config: join(folder, 'node2/node.yaml'), envFile: join(folder, 'node2/node.env') };
    t.like(loadNodeConfig(inputs, {}, folder), { raft: { nodeID: 'node2' }, auth: { peerSecret } });
  });

needs(program('openssl'), program('curl'), program('etcdctl'), program('python3')).serial(
  'your own CA is not reissued, and its certificates without clientAuth work without tls.caFile',
  async (t) => {
    const folder = temporaryFolder(t);
    const shell = (command: string) => run(folder, ['sh', '-c', command], NO_PROXY);
    const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trim();
    const ids = IDS.slice(0, 2);
    const addresses = await Promise.all(ids.map(async () => (await freeAddressPair())[0]));
    const [etcdAddress = ''] = await freeAddresses(1);
    await runKv(folder, 'init', '.', '--nodes', addresses.join(), '--local');
    const request = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -noenc';
    await shell(`${request} -days 200 -utf8 -subj /C=DE/O=Bücher/CN=Root/emailAddress=ca@example.com \
      -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.pem`);
    for (const id of ids) {
      await shell(`cp ca.pem ${id} && ${request} -CA ca.pem -CAkey ca.key -subj /CN=${id} \
        -keyout ${id}/node.key -out ${id}/node.pem -addext basicConstraints=CA:FALSE \
        -addext subjectAltName=IP:${LOOPBACK_HOST},DNS:${BALANCER} -addext extendedKeyUsage=serverAuth`);
      writeFileSync(join(folder, id, 'node.yaml'), read(`${id}/node.yaml`).replace(/ *caFile.*\n/, ''));
    }
    appendFileSync(join(folder, 'node1/node.yaml'), `\netcd:\n  addr: ${etcdAddress}\n`);
    const ca = read('ca.pem');
    t.regex(await shell(`'${process.execPath}' '${KV}' certs renew . 2>&1`), /your own CA expires on/);
    t.deepEqual([read('ca.pem'), read('node1/ca.pem')], [ca, ca]);

    for (const id of ids) {
      const env = { NODE_EXTRA_CA_CERTS: join(folder, 'ca.pem') };
      const node = new ServerProcess(join(folder, id, 'node.yaml'), [], env);
      t.teardown(() => node.end());
    }
    for (const address of addresses) {
      const curl = `curl -fsS --cacert ca.pem --oauth2-bearer ${read('admin.token')} https://${address}/set`;
      await waitFor(`a write at ${address}`, async () =>
        (await shell(`${curl} -d '{"key": "a", "value": "b"}'`)).includes('revision'),
      );
    }
    t.is(await run(folder, ['python3', '-c', STRICT_PYTHON, addresses[0]!]), 'TLSv1.3\nTLSv1.3');
    const etcdctl = `etcdctl --endpoints=https://${etcdAddress} --cacert=ca.pem --dial-timeout=1m --command-timeout=1m`;
    t.true((await shell(`${etcdctl} endpoint status`)).includes(etcdAddress));
  },
);

needs(program('openssl'), program('faketime'))('your own CA is renewed once it has expired', async (t) => {
  const folder = temporaryFolder(t);
  const shell = (command: string) => run(folder, ['sh', '-c', command]);
  const request =
    'faketime -f -9d openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1';
  await shell(`mkdir node1 && ${request} -subj /CN=Root -keyout ca.key -out ca.pem`);
  await shell(`${request} -CA ca.pem -CAkey ca.key -subj /CN=node1 -keyout node1/node.key \
    -out node1/node.pem -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:node1`);
  const verify = () => shell('openssl verify -CAfile ca.pem node1/node.pem');
  await t.throwsAsync(verify(), { message: /expired/ });
  t.regex(await runKv(folder, 'certs', 'renew', '.'), /Renewed ca\.pem too/);
  await t.notThrowsAsync(verify());
});
