import test from 'ava';
import { parse, parseAllDocuments } from 'yaml';
import { readFileSync } from 'node:fs';
import type { Config } from '../../configs/config.js';
import { loadNodeConfig } from '../../configs/load.js';
import { gatewaySettings } from '../../apps/gateway/settings.js';
import { load } from './fixture.js';

type Env = Record<string, string>;

const nodeOf = (env: Env): Config => loadNodeConfig({}, env, '/nowhere');
const peerAddresses = ({ cluster }: Config) => cluster.peers.map(({ id, http }) => `${id} ${http}`);

interface Compose {
  readonly services: Record<string, { readonly environment: Env; readonly command?: readonly string[] }>;
}

test('compose.yaml: three nodes that know each other by name, and a gateway to them', (t) => {
  const text = readFileSync('compose.yaml', 'utf8');
  const { gateway, ...services } = (parse(text, { merge: true }) as Compose).services;
  const nodes = Object.values(services).map(({ environment, command }) => {
    const defaults = readFileSync('deploy/container.env', 'utf8');
    t.is(command, undefined, 'that of the image');
    t.regex(defaults, /^NODE_ADDR=:8080$/m);
    return nodeOf({ NODE_ADDR: ':8080', ...environment });
  });
  t.deepEqual(
    nodes.map(({ raft }) => raft.nodeID),
    ['node1', 'node2', 'node3'],
  );
  for (const node of nodes)
    t.deepEqual(peerAddresses(node), ['node1 node1:8080', 'node2 node2:8080', 'node3 node3:8080']);
  t.true(nodes.every(({ auth }) => auth.open));
  const { client, listen, checkProtection } = gatewaySettings({}, gateway!.environment, '/nowhere');
  t.is(checkProtection({ headers: {}, socket: { remoteAddress: '198.18.0.1' } }), undefined);
  t.deepEqual(client.endpoints, ['http://node1:8080', 'http://node2:8080', 'http://node3:8080']);
  t.is(listen.port, 8080);
});

test('compose.yaml builds its image once, outlasts a reboot, and publishes on PUBLISH_IP', (t) => {
  const services = Object.values(
    (parse(readFileSync('compose.yaml', 'utf8'), { merge: true }) as Compose).services,
  );
  for (const service of services)
    t.like(service, { image: 'quorumkv', pull_policy: 'never', restart: 'unless-stopped' });
  t.is(services.filter((service) => 'build' in service).length, 1);
  t.deepEqual(
    services.flatMap((service) => ('ports' in service ? service.ports : [])),
    ['${PUBLISH_IP:-127.0.0.1}:8080:8080'],
  );
});

test('the instructions for docker run open the node, and publish it on a loopback address', (t) => {
  for (const file of ['Dockerfile', 'docs/operations/deploy.md'])
    t.regex(readFileSync(file, 'utf8'), /docker run -p 127\.0\.0\.1:8080:8080 -e KV_AUTH_OPEN=true /);
});

test('the units name their program in the journal, and outlast a reload during the start', (t) => {
  for (const unit of ['quorumkv', 'quorumkv-gateway']) {
    const lines = readFileSync(`deploy/systemd/${unit}.service`, 'utf8').split(/\r?\n/);
    t.true(lines.includes(`SyslogIdentifier=${unit}`));
    t.true(lines.includes('RestartForceExitStatus=SIGHUP'));
  }
});

interface Manifest {
  readonly kind: string;
  readonly data: Env;
}

test('the plain manifest has no Secret; its first pods form the cluster, and further ones join', (t) => {
  const text = readFileSync('deploy/kubernetes/quorumkv.yaml', 'utf8');
  const objects = parseAllDocuments(text).map((document) => document.toJS() as Manifest);
  t.false(objects.some(({ kind }) => kind === 'Secret'));
  const file = objects.find(({ kind }) => kind === 'ConfigMap')!.data['node.yaml']!;
  const secrets = { KV_TOKEN: 'only-for-this-test', PEER_SECRET: 'only-for-this-cluster' };
  const pod = (name: string): Config => load(t, file, { ...secrets, POD_NAME: name, POD_NAMESPACE: 'ns' });
  const hosts = [0, 1, 2].map((ordinal) => `quorumkv-${ordinal}.quorumkv-nodes.ns.svc`);
  t.deepEqual(
    peerAddresses(pod('quorumkv-1')),
    hosts.map((host, ordinal) => `quorumkv-${ordinal} ${host}:8080`),
  );
  t.like(pod('quorumkv-3'), {
    advertisedHttpAddr: 'quorumkv-3.quorumkv-nodes.ns.svc:8080',
    cluster: { join: hosts.map((host) => `${host}:8081`) },
  });
  t.deepEqual(pod('quorumkv-3').cluster.peers, []);
  t.throws(() => pod('other-0'), { message: /kubernetes\.statefulSet: has no pod other-0/ });
});

test('the chart and the plain manifest have the version of the package', (t) => {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
  t.like(parse(readFileSync('deploy/helm/quorumkv/Chart.yaml', 'utf8')), { version, appVersion: version });
  t.true(readFileSync('deploy/kubernetes/quorumkv.yaml', 'utf8').includes(`"quorumkv:${version}"`));
});

test('.env.example works unchanged', (t) => {
  const node = loadNodeConfig({ envFile: '.env.example' }, {}, '/nowhere');
  t.deepEqual(peerAddresses(node), ['1 localhost:50051', '2 localhost:50052', '3 localhost:50053']);
  t.is(node.raft.dataDir, 'data/1');
  t.deepEqual(node.raft.electionTimeoutMs, [150, 300]);
});
