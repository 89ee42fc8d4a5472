import test from 'ava';
import type { Config } from '../../configs/config.js';
import { loadConfig } from '../../configs/load.js';
import { fileWith, load, refused } from './fixture.js';

/** One file for all nodes and the manager. */
const CLUSTER = {
  nodes: [
    { id: 1, rpcAddr: '127.0.0.1:8001', httpAddr: '127.0.0.1:9001', pprofAddr: '127.0.0.1:6061' },
    { id: 2, rpcAddr: '127.0.0.1:8002', httpAddr: '127.0.0.1:9002', pprofAddr: '127.0.0.1:6062' },
    { id: 3, rpcAddr: '127.0.0.1:8003', httpAddr: '127.0.0.1:9003' },
  ],
  manager: {
    rpcAddr: '127.0.0.1:8080',
    httpAddr: '127.0.0.1:7090',
    pprofAddr: '127.0.0.1:6060',
    dbPath: 'events.db',
    outputDir: 'events_output',
  },
};

const listening = (config: Config) => [config.raft.bindAddr, config.rpcAddr, config.httpAddr];

test('one file for all nodes, selected by id', (t) => {
  const text = JSON.stringify(CLUSTER, null, 2);
  const nodes = ['1', '2', '3'].map((id) => load(t, text, {}, { id }));
  t.deepEqual(listening(nodes[1]!), ['127.0.0.1:8002', '127.0.0.1:8002', '127.0.0.1:9002']);
  t.is(nodes[1]!.advertisedHttpAddr, '127.0.0.1:9002');
  t.deepEqual(
    nodes.map(({ raft }) => raft.dataDir),
    ['data/1', 'data/2', 'data/3'],
  );
  for (const { cluster, manager } of nodes) {
    t.deepEqual(cluster, nodes[0]!.cluster);
    t.deepEqual(manager, CLUSTER.manager);
  }
  t.deepEqual(nodes[0]!.cluster.peers[2], {
    id: '3',
    raft: '127.0.0.1:8003',
    rpc: '127.0.0.1:8003',
    http: '127.0.0.1:9003',
  });
  t.deepEqual(
    nodes.map(({ pprofAddr }) => pprofAddr),
    ['127.0.0.1:6061', '127.0.0.1:6062', ''],
  );
  t.is(load(t, text, { NODE_ID: '3' }).httpAddr, '127.0.0.1:9003');
});

test('--join: a node of a shared file joins the running cluster', (t) => {
  const nodes = [...CLUSTER.nodes, { id: 4, rpcAddr: '127.0.0.1:8004', httpAddr: '127.0.0.1:9004' }];
  const text = JSON.stringify({ ...CLUSTER, nodes });
  const joining = load(t, text, { KV_PEERS: '1=h:1' }, { id: '4', join: '127.0.0.1:8001, 127.0.0.1:8002' });
  t.deepEqual(listening(joining), ['127.0.0.1:8004', '127.0.0.1:8004', '127.0.0.1:9004']);
  t.like(joining.cluster, { peers: [], peerUrls: [], join: ['127.0.0.1:8001', '127.0.0.1:8002'] });
  const [problem = ''] = refused(t, JSON.stringify(CLUSTER), {}, { id: '4', join: 'h:1' });
  t.regex(problem, /4 is not listed in nodes \(1, 2, 3\); add its entry there/);
});

test('without an HTTP address, one port serves everything', (t) => {
  const text = 'nodes:\n  - { id: a, rpcAddr: "h1:1" }\n  - { id: b, rpcAddr: "h2:1" }\n';
  t.deepEqual(listening(load(t, text, {}, { id: 'b' })), ['h2:1', 'h2:1', 'h2:1']);
});

test('ids are names: digits are kept as written', (t) => {
  const nodes = load(
    t,
    'raft: { nodeID: 007 }\nnodes: [{ id: 007, rpcAddr: "h:1" }, { id: 1e3, rpcAddr: "h:2" }]',
  );
  t.deepEqual(
    nodes.cluster.peers.map(({ id }) => id),
    ['007', '1e3'],
  );
  const long = '{"raft": {"nodeID": 12345678901234567890}}';
  t.is(load(t, long).raft.nodeID, '12345678901234567890');
});

test('peers from environment or flags replace the nodes of the file', (t) => {
  const path = fileWith(t, JSON.stringify(CLUSTER));
  t.deepEqual(
    loadConfig(path, { KV_PEERS: '1=h:1' }, { id: '1' }).cluster.peers.map(({ raft }) => raft),
    ['h:1'],
  );
  const asked = loadConfig(path, { PEER_URLS: 'http://h:2' }, { id: '1' }).cluster;
  t.deepEqual([asked.peers, asked.peerUrls], [[], ['http://h:2']]);
});

test('errors use the names of the file', (t) => {
  const text = JSON.stringify(CLUSTER);
  t.deepEqual(refused(t, text), [
    'F:1:1: raft.nodeID: is missing; the file describes 3 nodes: select this one with --id 1, --id 2, --id 3',
  ]);
  t.deepEqual(refused(t, text, {}, { id: '4' }), [
    'command line --id: raft.nodeID: 4 is not listed in nodes (1, 2, 3); add its entry there, or correct the id',
  ]);
  t.deepEqual(
    refused(t, 'nodes:\n  - { id: 1, rpcAddr: "h:1" }\n  - { id: 2, rpcAddr: "h:1" }\n', {}, { id: '1' }),
    ['F:3:14: nodes[1].rpcAddr: h:1 is already used by 1; give 2 its own address'],
  );
  const both =
    'nodes: [{ id: 1, rpcAddr: "h:1" }]\ncluster: { peers: [{ id: 1, raft: "h:1", rpc: "h:1", http: "h:1" }] }\n';
  t.deepEqual(refused(t, both, {}, { id: '1' }), [
    "F:1:1: nodes: can't be combined with cluster.peers; keep only one of the two lists",
  ]);
});
