/** What `kv import` and `kv export` leave unchanged in a real node. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVClient } from 'quorumkv-client';
import { directory, kv } from './kv.js';
import { longTest } from '../../support/size.js';
import { startCluster } from '../../support/cluster.js';
import { shared } from '../../support/shared-fixture.js';

const HOUR_MS = 3_600_000;

const node = shared(async (scope) => {
  const cluster = await startCluster(scope, { nodes: 1, settings: { limits: { valueBytes: 1000 } } });
  const url = cluster.url(await cluster.leader());
  const client = new KVClient({ endpoints: [url] });
  scope.teardown(() => client.close());
  return { url, client };
});

longTest.serial('an import takes a stored TTL that looks like a timestamp', async (t) => {
  const { url, client } = await node();
  const ttlMs = Date.now();
  await kv(t, url, ['import', '-'], JSON.stringify({ key: 'long/a', value: '', ttlMs }));
  t.true((await client.getEntry('long/a'))!.ttlMs! > ttlMs - 60_000);
});

longTest.serial('an import with a row that the cluster refuses changes nothing', async (t) => {
  const { url, client } = await node();
  const file = join(await directory(t), 'rows.csv');
  const head = 'key,value,ttlMs\nrows/good,fine,\n';
  await writeFile(file, `${head}rows/late,x,${2 ** 50}\n`);
  t.regex((await kv(t, url, ['import', file])).stderr, /rows.csv:3: "ttlMs" must be a whole number/);
  t.is(await client.get('rows/good'), undefined);
  const piped = await kv(t, url, ['import', '-'], `${head}rows/large,${'x'.repeat(1001)},\n`);
  t.regex(piped.stderr, /standard input:3: .*1000 bytes/);
  t.is(await client.get('rows/good'), undefined);
  const fitting = await kv(t, url, ['import', '-'], `Rows\n${head}rows/large,${'x'.repeat(1000)},\n`);
  t.is(fitting.stderr, 'kv: standard input:1: ignored "Rows", which is above the header\n');
  t.is(await client.get('rows/good'), 'fine');
});

longTest.serial('an import with a key that the user may not write changes nothing', async (t) => {
  const token = 'administrator-0123456789';
  const auth = { clients: [{ name: 'root', token, rights: 'admin' }], peerSecret: 'peers-0123456789-abc' };
  const cluster = await startCluster(t, { nodes: 1, settings: { auth } });
  const url = cluster.urls.join();
  const admin = new KVClient({ endpoints: url, auth: { token } });
  t.teardown(() => admin.close());
  await admin.auth.setRole('shop', { rules: [{ prefix: 'shop/', right: 'write' }] });
  await admin.auth.setUser('kim', { roles: ['shop'] });
  const args = ['import', '-', '--token', (await admin.auth.createToken('kim')).token];
  const { stderr } = await kv(t, url, args, 'key,value\nshop/a,1\nshop/b,2\nbank/c,3\nshop/d,4\n');
  t.regex(stderr, /^kv: standard input:4: .*forbidden/);
  t.is(await admin.get('shop/a'), undefined);
  t.is((await kv(t, url, args, 'key,value\nshop/a,1\n')).code, 0);
});

longTest.serial('an export keeps the deadline of a TTL, so an import does not restart it', async (t) => {
  const { url, client } = await node();
  await client.set('timed/token', 'v', { ttlMs: HOUR_MS });
  const { expiresAt } = (await client.getEntry('timed/token'))!;
  t.is(typeof expiresAt, 'number');
  const exported = await kv(t, url, ['export', '--prefix', 'timed/']);
  await client.delete('timed/token');
  t.is((await kv(t, url, ['import', '-'], exported.stdout)).code, 0);
  t.like(await client.getEntry('timed/token'), { expiresAt });
});

longTest.serial('a key on a lease is exported with its remaining time, or left out', async (t) => {
  const { url, client } = await node();
  const lease = await client.leases.grant(HOUR_MS);
  await client.set('copy/held', 'me', { lease });
  await client.set('copy/plain', 'x');
  const exported = await kv(t, url, ['export', '--prefix', 'copy/', '--no-leased']);
  t.is((await kv(t, url, ['import', '-'], exported.stdout)).code, 0);
  t.like(await client.getEntry('copy/held', { verbose: true }), { lease });
  const leased = await kv(t, url, ['export', '--prefix', 'copy/held']);
  t.regex(leased.stderr, /1 keys on a lease were exported with a ttlMs/);
  const { ttlMs } = JSON.parse(leased.stdout.toString()) as { ttlMs: number };
  t.true(ttlMs > HOUR_MS / 2 && ttlMs <= HOUR_MS, String(ttlMs));
});
