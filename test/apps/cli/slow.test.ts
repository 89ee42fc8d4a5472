/** `kv slow` and `kv top --by prefix` on a real node, on which every call counts as slow. */

import { connect } from 'node:net';
import { gunzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import type { SlowCall, SlowCallsResponse } from '../../../api/inspection/slow-calls.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { testNodes } from '../../server/startup/nodes.js';
import { longTest } from '../../support/size.js';
import { waitFor } from '../../support/wait-for.js';
import { kv } from './kv.js';

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** Under the limit, each call after the first ones waits, and so takes longer than `threshold`. */
async function start(t: ExecutionContext, threshold = '20ms') {
  const node = (await testNodes(t, 1))[0]!;
  const [etcd = ''] = await freeAddresses(1);
  const limits = { operationsPerSecond: 10 };
  node.settings = { etcd: { addr: etcd }, http: { slowCallThreshold: threshold }, limits };
  node.start();
  await node.waitUntilReady();
  const read = async () =>
    JSON.parse((await node.request('/cluster/slow-calls?limit=1000')).text) as SlowCallsResponse;
  /** Repeats a call until it is listed, since a call that finds no debt isn't held. */
  const untilListed = async (like: Partial<SlowCall>, send: () => Promise<unknown>): Promise<SlowCall> => {
    let found: SlowCall | undefined;
    await waitFor(JSON.stringify(like), async () => {
      await send();
      const fields = Object.entries(like);
      found = (await read()).calls.find((call) =>
        fields.every(([name, value]) => Reflect.get(call, name) === value),
      );
      return found !== undefined;
    });
    return found!;
  };
  const post = (path: string, body: object) =>
    fetch(`http://${etcd}${path}`, { method: 'POST', body: JSON.stringify(body) });
  const useUpLimit = (count = 12) =>
    node.request('/pipeline', { ops: Array.from({ length: count }, () => ({ op: 'get', key: 'k' })) });
  return { node, read, untilListed, post, useUpLimit };
}

test('slow calls of HTTP, pipelines and the etcd API are listed, and their keys go nowhere else', async (t) => {
  const { node, read, untilListed, post, useUpLimit } = await start(t);
  await useUpLimit();
  const write = { key: 'SEGMENT1/SEGMENT2/LAST', value: 'VALUE' };
  const call = await untilListed({ operation: 'set' }, () => node.request('/set', write));
  t.like(call, { node: node.id, tenant: '(127.0.0.1)', prefix: 'SEGMENT1/', bytes: 27, result: 'ok' });
  await untilListed({ operation: 'get', result: 'key-not-found', prefix: '' }, () =>
    node.request('/get?key=LAST'),
  );
  await untilListed({ operation: 'list', prefix: 'SEGMENT1/' }, () => node.request('/kv?prefix=SEGMENT1/'));
  await untilListed({ operation: 'pipeline set', prefix: 'SEGMENT1/' }, () =>
    node.request('/pipeline', { ops: [{ op: 'set', ...write }] }),
  );
  await untilListed({ operation: 'etcd Put', prefix: 'SEGMENT1/', result: 'ok' }, () =>
    post('/v3/kv/put', { key: base64(write.key), value: base64(write.value) }),
  );
  const { text: prefixes } = await node.request('/cluster/prefixes?depth=3');
  t.regex(prefixes, /"SEGMENT1\/SEGMENT2\/"/);
  t.notRegex(prefixes, /LAST|VALUE/);
  const report = await read();
  t.notRegex(JSON.stringify(report), /SEGMENT2|LAST|VALUE/);
  const kinds = new Set(report.measurements.map(({ name }) => name));
  for (const kind of ['limit wait of (127.0.0.1)', 'log sync', 'write queue', 'apply', 'event loop delay'])
    t.true(kinds.has(kind), kind);
  for (const path of ['/cluster/events', '/cluster/alarms', '/cluster/vitals', '/metrics', '/status'])
    t.notRegex((await node.request(path)).text, /SEGMENT/, path);
  t.notRegex(node.log.join(), /SEGMENT/);
});

longTest('refused and abandoned calls are listed, but no wait and no administration', async (t) => {
  const { node, read, untilListed, post, useUpLimit } = await start(t);
  await Promise.all([
    node.request('/queue/wait?key=queues/q/&waitMs=100'),
    node.request('/snapshot', {}),
    useUpLimit().then(() => post('/v3/lock/lock', { name: base64('locks/l') })),
  ]);
  await untilListed({ operation: 'get', result: 'abandoned' }, async () => {
    await useUpLimit(2);
    const [host = '', port] = node.address.split(':');
    const socket = connect(Number(port), host).on('error', () => undefined);
    socket.end(`GET /get?key=k HTTP/1.1\r\nHost: ${node.address}\r\n\r\n`).resume();
    await new Promise((resolve) => socket.once('close', resolve));
  });
  await untilListed({ operation: 'pipeline get', result: 'rate-limited' }, () => useUpLimit(30));
  const listed = new Set((await read()).calls.map(({ operation }) => operation));
  t.deepEqual([...listed].sort(), ['get', 'pipeline get']);
});

longTest('the threshold is reloaded', async (t) => {
  const { node, read, untilListed, useUpLimit } = await start(t, '1h');
  await useUpLimit();
  t.like(await read(), { calls: [], nodes: [{ calls: 1, slowCalls: 0 }] });
  node.settings = { ...node.settings, http: { slowCallThreshold: '20ms' } };
  await node.reload();
  t.true((await untilListed({ operation: 'pipeline get' }, () => useUpLimit(2))).durationMs >= 20);
});

longTest('kv slow and kv top --by prefix print tables, and a debug bundle has no segment', async (t) => {
  const { node, untilListed, useUpLimit } = await start(t);
  const run = async (line: string) => String((await kv(t, node.address, line.split(' '))).stdout);
  await useUpLimit();
  const write = () => node.request('/set', { key: 'SEGMENT1/SEGMENT2/LAST', value: 'v' });
  await untilListed({ operation: 'set' }, write);
  const table = await run('slow --output table');
  t.regex(table, /│ set +│ \(127\.0\.0\.1\) │ SEGMENT1\/ │/);
  t.regex(table, /largest first\n[^]*limit wait of \(127\.0\.0\.1\)[^]*CPU time/);
  // On a busy machine, the node may really have been stalled.
  t.regex(await run('slow'), /^(finding\t.*\n)?call\t[^]*\nmeasurement\t[^]*\nnode\t/);
  await waitFor('the prefix', async () => {
    await write();
    return /│ SEGMENT1\/SEGMENT2\/ │[^]*estimates/.test(
      await run('top --by prefix --depth 3 --output table'),
    );
  });
  t.regex((await kv(t, node.address, ['top', '--depth', '2'])).stderr, /--depth requires --by prefix/);
  const bundle = String(gunzipSync((await kv(t, node.address, ['debug', 'bundle', '-'])).stdout));
  t.regex(bundle, /kv_raft_term/);
  t.notRegex(bundle, /SEGMENT/);
});
