import test from 'ava';
import { findNetworkAddress } from '../../../../apps/console/src/cluster/exposure.js';
import { createLabels } from '../../../../apps/console/src/cluster/labels.js';

test('the labels of the diagram keep what tells the nodes apart', (t) => {
  const label = (...ids: string[]) =>
    createLabels(ids).map(({ inCircle, caption = '' }) => `${inCircle}|${caption}`);
  t.deepEqual(label('node1', 'node2'), ['node1|', 'node2|']);
  t.deepEqual(label('quorumkv-0'), ['0|quorumkv-0']);
  t.deepEqual(label('quorumkv-1', 'quorumkv-10'), ['1|quorumkv-1', '10|quorumkv-10']);
  t.deepEqual(label('frankfurt', 'amsterdam'), ['|frankfurt', '|amsterdam']);
  t.deepEqual(label('ip-10-0-1-23.eu.internal', 'ip-10-0-2-7.eu.internal'), ['1-23|', '2-7|']);
  t.deepEqual(label('store-frankfurt-production', 'store-amsterdam-production'), [
    '|…frankfurt…',
    '|…amsterdam…',
  ]);
});

test('a cluster is on the network unless all of its addresses are on the loopback interface', (t) => {
  const local = { http: '127.0.0.1:8080', rpc: 'localhost:8081', raft: '[::1]:8082' };
  t.is(findNetworkAddress([local], 'localhost'), undefined);
  t.is(findNetworkAddress([local, { ...local, etcd: 'db-1:2379' }], 'localhost'), 'db-1:2379');
  t.is(findNetworkAddress([local], '127.0.0.1.example.com'), '127.0.0.1.example.com');
});
