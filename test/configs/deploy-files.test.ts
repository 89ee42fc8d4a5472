import test from 'ava';
import { parse, parseAllDocuments } from 'yaml';
import { readFileSync } from 'node:fs';
import type { Config } from '../../configs/config.js';
import { loadNodeConfig } from '../../configs/load.js';
import { gatewaySettings } from '../../gateway/settings.js';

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
  const { client, listen } = gatewaySettings({}, gateway!.environment, '/nowhere');
  t.deepEqual(client.endpoints, ['http://node1:8080', 'http://node2:8080', 'http://node3:8080']);
  t.is(listen.port, 8080);
});

interface StatefulSet {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly template: {
      readonly spec: {
        readonly containers: readonly [{ readonly env: readonly { name: string; value?: string }[] }];
      };
    };
  };
}

test('the StatefulSet: pods are nodes with their own names', (t) => {
  const text = readFileSync('deploy/kubernetes/quorumkv.yaml', 'utf8');
  const objects = parseAllDocuments(text).map((document) => document.toJS() as StatefulSet);
  const { metadata, spec } = objects.find(({ kind }) => kind === 'StatefulSet')!;
  const pods = Array.from({ length: spec.replicas }, (_, index) => `${metadata.name}-${index}`);
  const [{ env }] = spec.template.spec.containers;
  for (const pod of pods) {
    const node = nodeOf(Object.fromEntries(env.map(({ name, value = pod }) => [name, value])));
    t.is(node.raft.nodeID, pod);
    t.deepEqual(
      peerAddresses(node),
      pods.map((name) => `${name} ${name}.${spec.serviceName}:8080`),
    );
  }
});

test('.env.example works unchanged', (t) => {
  const node = loadNodeConfig({ envFile: '.env.example' }, {}, '/nowhere');
  t.deepEqual(peerAddresses(node), ['1 localhost:50051', '2 localhost:50052', '3 localhost:50053']);
  t.is(node.raft.dataDir, 'data/1');
  t.deepEqual(node.raft.electionTimeoutMs, [150, 300]);
});
