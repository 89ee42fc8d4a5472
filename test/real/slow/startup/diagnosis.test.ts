/** What whole nodes tell an operator about deletes, secrets, disks and settings. */

import { gunzipSync } from 'node:zlib';
import test from 'ava';
import type { AlarmsResponse, EventsResponse } from '../../../../api/observability.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { kv, startKv } from '../../../apps/cli/kv.js';
import { refusing } from '../../../client/scripted-server.js';
import { peersOf, testNodes } from '../../../server/startup/nodes.js';
import { waitFor } from '../../../support/wait-for.js';

const TOKEN = 'hidden-token-of-alice';
const AUTH = {
  peerSecret: 'hidden-peer-secret',
  clients: [
    { name: 'alice', token: TOKEN, rights: 'admin' },
    { name: 'bob', token: 'hidden-token-of-bob', rights: 'write' },
  ],
};

async function call<T>(address: string, method: string, path: string, body?: object): Promise<T> {
  const response = await fetch(`http://${address}${path}`, {
    method,
    headers: { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' },
    ...(body && { body: JSON.stringify(body) }),
  });
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
  return (await response.json()) as T;
}

test.serial('every API that deletes a range leaves one event, also through a follower', async (t) => {
  const [leader, follower] = await testNodes(t, 2);
  const [etcd] = await freeAddresses(1);
  leader!.settings = { auth: AUTH };
  leader!.start();
  await leader!.waitUntilReady();
  follower!.settings = { auth: AUTH, etcd: { addr: etcd } };
  follower!.start({ join: [leader!.address], learner: true });
  await follower!.waitUntilReady();
  const { address } = follower!;
  const post = (path: string, body: object) =>
    call(path.startsWith('/v3') ? etcd! : address, 'POST', path, body);
  const readEvents = async () =>
    (await call<EventsResponse>(address, 'GET', '/events?type=prefix-deleted')).events;
  const range = { key: btoa('a/'), range_end: btoa('a0') };
  const prefix = { prefix: 'a/' };
  const ops = [
    { op: 'get', key: 'a/1' },
    { op: 'delete', ...prefix },
  ];
  const nested = {
    compare: [{ key: btoa('a/1'), target: 'VERSION', version: 7 }],
    success: [{ request_delete_range: { key: btoa('b'), range_end: btoa('c') } }],
    failure: [{ request_range: range }, { request_delete_range: range }],
  };
  const deletes: readonly (readonly [() => Promise<unknown>, object])[] = [
    [() => call(address, 'DELETE', '/kv?prefix=a/'), prefix],
    [() => post('/txn', { ops }), prefix],
    [() => post('/pipeline', { ops: [{ op: 'txn', ops }] }), prefix],
    [() => post('/v3/kv/deleterange', range), prefix],
    [() => post('/v3/kv/deleterange', { ...range, prev_kv: true }), prefix],
    [() => post('/v3/kv/txn', { success: [{ request_txn: nested }] }), prefix],
    [() => post('/v3/kv/deleterange', { ...range, range_end: btoa('z') }), { start: 'a/', end: 'z' }],
    [() => post('/v3/kv/deleterange', { key: btoa('\0'), range_end: btoa('\0') }), { start: '\0' }],
  ];
  for (const [at, [remove, where]] of deletes.entries()) {
    for (const key of ['a/1', 'a/2']) await post('/set', { key, value: 'v' });
    await remove();
    // The range is empty now, which is not worth an event.
    await remove();
    const events = await readEvents();
    t.is(events.length, at + 1);
    t.like(events.at(-1), { client: { name: 'alice' }, details: { ...where, count: 2 } });
  }
  const long = 'x'.repeat(300);
  await post('/set', { key: long, value: 'v' });
  const { revision } = await call<{ revision: string }>(address, 'DELETE', `/kv?prefix=${long}`);
  t.like((await readEvents()).at(-1), {
    message: `deleted 1 key with the prefix "${long.slice(0, 256)}…" at revision ${revision}`,
    details: { revision },
  });

  // The share of deletes in an overview holds for all nodes together.
  await post('/set', { key: 'b/1', value: 'v' });
  await call(leader!.address, 'DELETE', '/kv?prefix=b/');
  const { events } = await call<EventsResponse>(address, 'GET', '/cluster/events?calls=false&limit=20');
  t.is(events.filter(({ type }) => type === 'prefix-deleted').length, 5);

  // Frequent deletes stop being recorded, but a larger one still is.
  for (const keys of [...Array<number>(15).fill(1), 10]) {
    await post('/txn', {
      ops: Array.from({ length: keys }, (_, at) => ({ op: 'set', key: `c/${at}`, value: 'v' })),
    });
    await call(address, 'DELETE', '/kv?prefix=c/');
  }
  t.deepEqual(
    (await readEvents()).slice(19).map(({ details }) => details?.['count']),
    [1, 10],
  );
});

test.serial('every node reports the one that missed a new peer secret, until its reload', async (t) => {
  const nodes = await testNodes(t, 2);
  for (const node of nodes) {
    node.settings = { auth: AUTH };
    node.start(peersOf(nodes));
  }
  for (const node of nodes) await node.waitUntilReady();
  for (const [at, expected] of [['n2'], []].entries()) {
    nodes[at]!.settings = { auth: { ...AUTH, peerSecret: 'another-peer-secret' } };
    await nodes[at]!.reload(peersOf(nodes));
    for (const { address } of nodes) {
      const alarms = await waitFor(`the alarm names [${expected.join()}]`, async () => {
        const report = await call<AlarmsResponse>(address, 'GET', '/cluster/alarms');
        const found = report.alarms.filter(({ type }) => type === 'peer-secret-differs');
        if (report.unreachable || found.length !== expected.length) throw new Error(JSON.stringify(report));
        return found;
      });
      t.deepEqual(
        alarms.map(({ node }) => node),
        expected,
      );
    }
  }
});

test.serial('peers that were never members reach Prometheus as an alarm', async (t) => {
  const nodes = await testNodes(t, 2);
  const node = nodes[0]!;
  node.start();
  await node.waitUntilReady();
  await node.request('/set', { key: 'k', value: 'v' });
  await node.restart(peersOf(nodes));
  const { text } = await node.waitForResponse('/metrics', (one) => one.text.includes('peers-unknown'));
  t.true(text.includes('kv_alarm{type="peers-unknown",level="critical",node="n1"} 1'));
});

test.serial('kv status shows how long the syncs of a node take', async (t) => {
  const [node] = await testNodes(t, 1);
  node!.start();
  await node!.waitUntilReady();
  const { stdout } = await kv(t, node!.address, ['status', 'n1']);
  t.regex(String(stdout), /^sync time\t[\d.]+ms\nslowest sync\t[\d.]+ms$/m);
});

test.serial('a bundle has the current settings without secrets, only for an administrator', async (t) => {
  const [node] = await testNodes(t, 1);
  const storage = { encryption: { keyCommand: `echo ${'ab'.repeat(32)} # hidden-argument` } };
  node!.settings = { auth: AUTH, storage };
  node!.start();
  await node!.waitUntilReady();
  node!.settings = { auth: AUTH, storage, limits: { dataBytes: '7GiB' } };
  await node!.reload();
  const endpoints = `${await refusing()},${node!.address}`;
  const collect = async (token: string) => {
    const { stdout, stderr } = await startKv(t, endpoints, ['debug', 'bundle', '-'], { KV_TOKEN: token })
      .done;
    return { text: String(gunzipSync(stdout)), stderr };
  };
  const admin = await collect(TOKEN);
  t.true(admin.text.includes('dataBytes: 7GiB'));
  t.is(/.{40}(hidden-|abababab|sha256: \w)/.exec(admin.text.replaceAll('\n', ' '))?.[0], undefined);
  t.notRegex(admin.stderr, /skipped/);
  const writer = await collect('hidden-token-of-bob');
  t.false(writer.text.includes('dataBytes: 7GiB'));
  t.regex(writer.stderr, /skipped settings from .*admin/);
});
