import test from 'ava';
import { hostname } from 'node:os';
import { loadConfig } from '../../configs/load.js';
import { problemsOf } from './fixture.js';

const LIST = ['h1:5', 'h2:5', 'h3:5'];

/** The configuration of a node with this list of peers, id and listen address. */
const of = (list: readonly string[], id: string, listen?: string) =>
  loadConfig(undefined, { NODE_ID: id, NODE_ADDR: listen, CLUSTER_NODES: list.join() });

const ids = (...given: Parameters<typeof of>) =>
  of(...given)
    .cluster.peers.map((peer) => `${peer.id}@${peer.raft}`)
    .join(' ');

test('ids that end in a number are counted along the list', (t) => {
  t.is(ids(LIST, '2', 'h2:5'), '1@h1:5 2@h2:5 3@h3:5');
  t.is(ids(LIST, 'node3', 'h3:5'), 'node1@h1:5 node2@h2:5 node3@h3:5');
  t.is(ids(LIST, 'kv-0', 'h1:5'), 'kv-0@h1:5 kv-1@h2:5 kv-2@h3:5');
  const eleven = Array.from({ length: 11 }, (_, index) => `h:${index + 1}`);
  t.is(ids(eleven, 'n10', 'h:10'), ids(eleven, 'n1', 'h:1'));
});

test('ids that are host names', (t) => {
  const pods = ['kv-0.kv:5', 'kv-1.kv:5', 'kv-2.kv:5'];
  const named = 'kv-0@kv-0.kv:5 kv-1@kv-1.kv:5 kv-2@kv-2.kv:5';
  for (const id of ['kv-0', 'kv-1', 'kv-2']) t.is(ids(pods, id, ':5'), named);
  t.is(ids(['ann:5', 'bob:5'], 'bob', '0.0.0.0:5'), 'ann@ann:5 bob@bob:5');
});

test('a further pod joins the listed ones, under its own name', (t) => {
  const pods = ['kv-0.kv:5', 'kv-1.kv:5', 'kv-2.kv:5'];
  for (const [id, listen] of [
    ['kv-3', ':5'],
    ['kv-10', undefined],
    ['kv-3', 'kv-3.kv:5'],
  ] as const) {
    const { cluster, raft, advertisedRpcAddr, advertisedHttpAddr } = of(pods, id, listen);
    t.deepEqual([cluster.peers, cluster.peerUrls, cluster.join], [[], [], pods]);
    for (const address of [raft.advertisedAddr, advertisedRpcAddr, advertisedHttpAddr])
      t.is(address, `${id}.kv:5`);
  }
  t.is(
    ids(pods, 'kv-3', 'kv-2.kv:5'),
    'kv-1@kv-0.kv:5 kv-2@kv-1.kv:5 kv-3@kv-2.kv:5',
    'it listens on a listed one',
  );
});

test('the address of this node is found by address, port, host name or number', (t) => {
  t.is(ids(['localhost:1', 'localhost:2'], '2', '127.0.0.1:2'), '1@localhost:1 2@localhost:2');
  t.is(ids(['a:1', 'b:2'], '2', ':2'), '1@a:1 2@b:2');
  t.is(ids(['a:1', `${hostname()}:1`], 'n2', '0.0.0.0:1'), `n1@a:1 n2@${hostname()}:1`);
  t.is(ids(LIST, 'n3', ':5'), 'n1@h1:5 n2@h2:5 n3@h3:5');
  t.is(ids(LIST, 'n3'), 'n1@h1:5 n2@h2:5 n3@h3:5');
  const refusal = (who: string) => [
    `environment CLUSTER_NODES: cluster.peers: the list does not say which entry is ${who}; set NODE_ADDR to one of its addresses, or use id=host:port`,
  ];
  const env = { CLUSTER_NODES: LIST.join() };
  t.deepEqual(problemsOf(t, undefined, { ...env, NODE_ID: '1', NODE_ADDR: 'h9:5' }), refusal('h9:5'));
  t.deepEqual(problemsOf(t, undefined, { ...env, NODE_ID: 'ann' }), refusal('ann'));
});

test('other ids are requested from the nodes', (t) => {
  for (const id of ['ann', '101', 'n02']) {
    const { cluster, raft } = of(LIST, id, 'h2:5');
    t.deepEqual([cluster.peers, cluster.peerUrls], [[], ['http://h1:5', 'http://h3:5']]);
    t.is(raft.advertisedAddr, 'h2:5');
  }
});

test('a separate HTTP port is announced, since the list can’t contain it', (t) => {
  const env = { NODE_ID: '1', NODE_ADDR: 'h1:5', CLUSTER_NODES: LIST.join() };
  const plain = loadConfig(undefined, env);
  const own = loadConfig(undefined, { ...env, HTTP_PORT: '80' });
  t.deepEqual([own.httpAddr, own.advertisedHttpAddr, own.rpcAddr], ['h1:80', 'h1:80', 'h1:5']);
  t.deepEqual(own.cluster, plain.cluster);
  t.deepEqual(plain.notes, [
    'environment CLUSTER_NODES contains no node ids: the nodes are 1 at h1:5, 2 at h2:5, 3 at h3:5',
    'clients reach this node at h1:5',
  ]);
  const several =
    'environment CLUSTER_NODES: cluster.peers: the list has one address per node, but this node has several; use id=raft|rpc|http';
  t.deepEqual(problemsOf(t, undefined, { ...env, KV_RPC_ADDR: 'h1:6' }), [several]);
  t.deepEqual(problemsOf(t, undefined, { ...env, NODE_ID: 'ann', HTTP_PORT: '80' }), [several]);
});

test('HTTP_PORT of a Kubernetes service is ignored', (t) => {
  t.is(loadConfig(undefined, { NODE_ID: '1', HTTP_PORT: 'tcp://10.0.0.1:80' }).httpAddr, '127.0.0.1:8080');
});
