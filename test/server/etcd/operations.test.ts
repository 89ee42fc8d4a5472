/** What operators read on `etcd.addr` of a cluster of real nodes: hashes, metrics and probes. */

import test, { type ExecutionContext } from 'ava';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { peersOf, testNodes } from '../startup/nodes.js';
import { longTest } from '../../support/size.js';

async function startCluster(t: ExecutionContext) {
  const nodes = await testNodes(t, 3);
  const addresses = await freeAddresses(nodes.length);
  const members = nodes.map((node, at) => {
    const addr = addresses[at]!;
    node.settings = { etcd: { addr } };
    node.start(peersOf(nodes));
    return {
      node,
      get: async (path: string): Promise<readonly [status: number, text: string]> => {
        const response = await fetch(`http://${addr}${path}`);
        return [response.status, await response.text()];
      },
      call: async (path: string, request: object = {}) => {
        const response = await fetch(`http://${addr}/v3/${path}`, {
          method: 'POST',
          body: JSON.stringify(request),
        });
        return (await response.json()) as { header: { revision: string }; hash?: number; error?: string };
      },
    };
  });
  for (const node of nodes)
    await node.waitForResponse('/status', ({ text }) => /"stateFormat":([5-9]|\d\d)/.test(text));
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  return members;
}

const put = (key: string, value: string) => ({ key: btoa(key), value: btoa(value) });

longTest('HashKV is the same on all nodes at one revision, and covers every page of the keys', async (t) => {
  const members = await startCluster(t);
  const { call } = members[0]!;
  // The large values fill the first page.
  const success = ['a', 'b', 'c'].map((key) => ({ request_put: put(key, key.repeat(600_000)) }));
  for (const operation of success) await call('kv/txn', { success: [operation] });
  const { revision } = (await call('kv/put', put('z\xff', 'one'))).header;
  const hashAt = async (at: string, member = members[0]!) =>
    (await member.call('maintenance/hashkv', { revision: at })).hash;
  const before = await hashAt(revision);
  t.is(typeof before, 'number');

  const later = (await call('kv/put', put('z\xff', 'two'))).header.revision;
  const after = await hashAt(later);
  t.not(after, before);
  for (const member of members) {
    t.is(await hashAt(later, member), after);
    t.is(await hashAt(revision, member), before);
    t.is(await hashAt('0', member), after);
    t.is((await member.call('maintenance/hash')).hash, after);
  }
  const future = await call('maintenance/hashkv', { revision: `${later}0` });
  t.is(future.error, 'etcdserver: mvcc: required revision is a future revision');
});

test('the metrics of etcd.addr have the names and labels that the alerts of etcd read', async (t) => {
  const members = await startCluster(t);
  for (const { call } of members) {
    await call('kv/put', put('key', 'value'));
    await call('kv/put', put('', 'value'));
  }
  const valuesOf = async (name: string): Promise<readonly number[]> => {
    const texts = await Promise.all(members.map(({ get }) => get('/metrics')));
    const lines = texts.flatMap(([, text]) => text.split('\n'));
    return lines.filter((line) => line.startsWith(name)).map((line) => Number(line.split(' ').at(-1)));
  };
  const puts = 'grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put"';
  for (const [name, expected] of [
    ['etcd_server_has_leader ', 1],
    ['etcd_server_proposals_failed_total ', 0],
    [`grpc_server_started_total{${puts}}`, 2],
    [`grpc_server_handled_total{${puts},grpc_code="OK"}`, 1],
    [`grpc_server_handled_total{${puts},grpc_code="InvalidArgument"}`, 1],
    [`grpc_server_handling_seconds_count{${puts}}`, 2],
  ] as const)
    t.deepEqual(await valuesOf(name), [expected, expected, expected], name);
  t.deepEqual((await valuesOf('etcd_server_is_leader ')).toSorted(), [0, 0, 1]);
  t.is((await valuesOf('etcd_server_leader_changes_seen_total ')).length, 3);
  for (const name of [
    ...['wal_fsync', 'backend_commit'].map((what) => `etcd_disk_${what}_duration_seconds_bucket{le="+Inf"}`),
    ...['peer_sent', 'peer_received', 'client_grpc_sent', 'client_grpc_received'].map(
      (what) => `etcd_network_${what}_bytes_total `,
    ),
    ...['etcd_mvcc_db_total_size_in_bytes ', 'etcd_mvcc_db_total_size_in_use_in_bytes '],
    ...['etcd_server_quota_backend_bytes ', 'process_resident_memory_bytes '],
  ])
    t.is((await valuesOf(name)).filter((value) => value > 0).length, 3, name);
  // The leader has measured both followers.
  t.true((await valuesOf('etcd_network_peer_round_trip_time_seconds_count{To=')).length >= 2);
});

longTest('without a quorum, /health and /readyz of etcd.addr answer 503, and /livez 200', async (t) => {
  const members = await startCluster(t);
  const statuses = await Promise.all(members.map(({ node }) => node.request('/status')));
  // The leader stays, since it is the last to notice.
  const { get, node: kept } =
    members.find((_, at) => statuses[at]!.text.includes('"isLeader":true')) ?? members[0]!;
  t.deepEqual(await get('/health'), [200, '{"health":"true","reason":""}']);
  t.deepEqual(await get('/readyz'), [200, 'ok\n']);
  t.deepEqual(await get('/readyz/linearizable_read?verbose'), [200, '[+]linearizable_read ok\nok\n']);

  await Promise.all(members.filter(({ node }) => node !== kept).map(({ node }) => node.stop()));
  const [health, ready] = await Promise.all([get('/health'), get('/readyz')]);
  t.deepEqual([health[0], ready[0]], [503, 503]);
  t.like(JSON.parse(health[1]), { health: 'false' });
  t.regex(ready[1], /^\[\+\]serializable_read ok\n\[-\]linearizable_read failed: /);
  for (const path of ['/livez', '/health?serializable=true', '/readyz?exclude=linearizable_read'])
    t.is((await get(path))[0], 200, path);
});

longTest(
  'after a put, no answer of the same node shows less, on the leader and on its followers',
  async (t) => {
    for (const [at, { call, node }] of (await startCluster(t)).entries()) {
      for (let round = 0; round < 5; round += 1) {
        const key = btoa(`${at}/${round}`);
        const { revision } = (await call('kv/put', { key })).header;
        const answers = await Promise.all([
          call('kv/range', { key, serializable: true }),
          call('maintenance/status'),
          call('auth/status'),
          call('kv/deleterange', { key: btoa('missing') }),
          call('lease/grant', { TTL: 60 }),
        ]);
        t.like(answers[0], { count: '1' }, node.id);
        t.deepEqual(new Set(answers.map(({ header }) => header.revision)), new Set([revision]), node.id);
      }
    }
  },
);
