/** Commands that meet keys which are in use: registrations, locks, jobs and keys that expire. */

import { readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { TOKEN, startScene } from './config/scene.js';
import { directory, kv, startKv } from './kv.js';

const HOUR_MS = 3_600_000;

async function start(t: ExecutionContext) {
  const scene = await startScene(t);
  const run = (...lines: string[]) => kv(t, scene.node.url, ['--token', TOKEN], lines.join('\n'));
  const inspect = (key: string) => scene.client.getEntry(key, { verbose: true });
  return { ...scene, run, inspect, file: path.join(await directory(t), 'all.jsonl') };
}

longTest("set and apply don't make a key on a lease permanent", async (t) => {
  const { client, write, run, inspect } = await start(t);
  const lease = await client.leases.grant(HOUR_MS);
  await client.set('services/a', 'up', { lease });
  await write({ 'other/a': 'copied' });
  const { stderr } = await run('set services/a down', 'apply services/ --from other/ --yes');
  t.regex(stderr, /line 1: .*add --keep-ttl.*\n.*line 2: .*on a lease.*: services\/a;/);
  t.like(await inspect('services/a'), { value: 'up', lease });
  t.like(await run('set services/a down --keep-ttl'), { code: 0 });
  t.like(await inspect('services/a'), { value: 'down', lease });
});

longTest('expire never says that a key on a lease still ends with it', async (t) => {
  const { client, node } = await start(t);
  const lease = await client.leases.grant(HOUR_MS);
  await client.set('services/a', 'up', { lease });
  await client.set('session', 'ann', { ttlMs: HOUR_MS });
  const lines = 'expire services/a never\nexpire session never';
  const { stdout } = await kv(t, node.url, ['--token', TOKEN, '--output', 'table'], lines);
  t.is(
    stdout.toString(),
    `services/a has no expiry of its own, but ends with its lease ${lease}\nsession does not expire\n`,
  );
});

longTest('revert brings a deleted key that had an expiry back only with a new expiry', async (t) => {
  const { client, run, inspect } = await start(t);
  const { revision } = await client.set('session', 'ann', { ttlMs: HOUR_MS });
  const { stderr } = await run('delete session', 'revert session', `revert session --to ${revision}`);
  t.is(stderr.match(/would come back permanent.*--ttl/g)?.length, 2);
  t.is(await inspect('session'), undefined);
  t.like(await run('revert session --ttl 2h'), { code: 0, stderr: '' });
  const { value, ttlMs } = (await inspect('session'))!;
  t.is(value, 'ann');
  t.true(ttlMs! > HOUR_MS);
});

longTest(
  'an export that is imported into its cluster leaves leases and locks to their holders',
  async (t) => {
    const { client, run, inspect, file } = await start(t);
    const lease = await client.leases.grant(HOUR_MS);
    await client.set('services/a', 'up', { lease });
    await client.set('session', 'then', { ttlMs: HOUR_MS });
    await client.lock('lock', { ttlMs: HOUR_MS });
    const { revision } = (await inspect('lock'))!;
    const { code, stderr } = await run(`export '${file}'`, 'set session now --ttl 1h', `import '${file}'`);
    t.is(code, 0, stderr);
    t.like(await inspect('services/a'), { lease, ttlMs: undefined });
    t.like(await inspect('lock'), { revision });
    t.like(await inspect('session'), { value: 'then' });
    t.regex(stderr, /2 keys are left unchanged/);
  },
);

longTest('the built kv loads the decoder that --encoding needs', async (t) => {
  const { client, run, file } = await start(t);
  writeFileSync(file, '{"key":"name","value":"Jürgen"}\n', 'latin1');
  const { code, stderr } = await run(`import '${file}' --encoding latin1`);
  t.is(code, 0, stderr);
  t.is(await client.get('name'), 'Jürgen');
});

longTest("an import of plain rows doesn't make a registration or a lock permanent", async (t) => {
  const { client, run, inspect, file } = await start(t);
  const registration = await client.register('services/a', 'up', { ttlMs: HOUR_MS });
  await client.lock('lock', { ttlMs: HOUR_MS });
  await client.set('session', 'old', { ttlMs: HOUR_MS });
  writeFileSync(file, 'key,value\nservices/a,new\nlock,new\nsession,new\n');
  const { stdout, stderr } = await run(`import --format csv '${file}'`);
  t.regex(stderr + stdout.toString(), /2 keys are left unchanged.*\nimported 1 entries/);
  t.like(await inspect('session'), { value: 'new', ttlMs: undefined });
  t.truthy((await inspect('lock'))?.ttlMs);
  await registration.close();
  t.is(await inspect('services/a'), undefined);
});

longTest("an import counts expired entries by the cluster's clock", async (t) => {
  const file = path.join(await directory(t), 'dates.csv');
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  const readNowMs = await store.service.setDate();
  const dates = [2, 1, -1].map((hours) => new Date(readNowMs() + hours * HOUR_MS).toISOString());
  writeFileSync(file, ['key,value,expiresAt', ...dates.map((date, at) => `k${at},v,${date}`)].join('\n'));
  const ahead = `var{now}=Date;Date.now=()=>now()+${24 * HOUR_MS}`;
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${ahead}` };
  const { stdout, stderr } = await startKv(t, address, ['import', file], env).done;
  t.regex(stderr + stdout.toString(), /1 entries had already expired.*\nimported 2 entries/);
  t.is((await store.entries()).size, 2);
});

longTest('an entry with both ttlMs and expiresAt is imported with its date', async (t) => {
  const { client, run, file } = await start(t);
  writeFileSync(file, '{"key":"a","value":"1","ttlMs":60000,"expiresAt":"2100-01-01T00:00:00Z"}\n');
  await run(`import '${file}'`);
  t.like(await client.getEntry('a'), { expiresAt: Date.parse('2100-01-01') });
});

longTest('an import brings jobs back into an existing queue only on request', async (t) => {
  const { client, run, file } = await start(t);
  const queue = client.queue('mail');
  const countWaiting = async () => (await queue.stats()).waiting;
  await run('set a 1', 'queue add mail hello', `export '${file}'`, 'queue drain mail', 'delete a');
  t.regex((await run(`import '${file}'`)).stderr, /already has the queue queues\/mail\/.*--queues skip/);
  t.deepEqual([await client.get('a'), await countWaiting()], [undefined, 0]);
  await run(`import '${file}' --queues skip`);
  t.deepEqual([await client.get('a'), await countWaiting()], ['1', 0]);
  await run(`import '${file}' --queues restore`);
  t.is(await countWaiting(), 1);
  t.like(await run('queue delete mail', `import '${file}'`), { code: 0 });
  t.is(await countWaiting(), 1);
});

longTest(
  'an import that stops says how to finish its queues, and one that skips queues says so',
  async (t) => {
    const { client, run, file } = await start(t);
    await run('queue add mail one', 'queue add mail two', `export '${file}'`, 'queue delete mail');
    writeFileSync(`${file}.cut`, `${readFileSync(file, 'utf8').split('\n')[0]}\n{"key":1}\n`);
    const stopped = await run(`import '${file}.cut' --no-check`);
    t.regex(stopped.stderr, /stopped after 1 entries.*again, with --queues restore/);
    t.regex((await run(`import '${file}' --queues skip`)).stderr, /skipped .*queues\/mail\//);
    t.like(await run(`import '${file}' --queues restore`), { code: 0, stderr: '' });
    t.like(await client.queue('mail').stats(), { waiting: 2 });
  },
);

longTest('an export fails if its revision is compacted, and keeps the old file', async (t) => {
  const node = await startProxiedNode(t);
  for (let at = 0; at < 10; at += 1) await node.put(`k/${at}`, 'old');
  const { address } = await node.serve((response, seen, socket) => {
    const change = async () => {
      await node.put('k/9', 'new');
      await node.put('z', 'new');
      await node.compact();
    };
    if (seen.query.has('cursor')) void change().then(() => node.step(response, seen, socket));
    else node.step(response, seen, socket);
  });
  const folder = await directory(t);
  const file = path.join(folder, 'all.jsonl');
  writeFileSync(file, 'before');
  const { code, stderr } = await kv(t, address, ['export', file]);
  t.is(code, 1);
  t.regex(stderr, /was compacted.*--latest/);
  t.regex((await kv(t, address, ['export', `${folder}/a.env`, '--prefix', 'k/'])).stderr, /was compacted/);
  t.deepEqual([readdirSync(folder), readFileSync(file, 'utf8')], [['all.jsonl'], 'before']);
  const latest = path.join(folder, 'latest.jsonl');
  t.like(await kv(t, address, ['export', latest, '--latest']), { code: 0 });
  t.regex(readFileSync(latest, 'utf8'), /"k\/9","value":"new"/);
  t.is(statSync(latest).mode & 0o777, 0o600);
});

longTest('--allow-overlap and kv txn delete a prefix that ends in a letter or digit', async (t) => {
  const { client, write, run } = await start(t);
  await write({ a10: '1', b10: '1', c10: '1' });
  const { code, stderr } = await run(
    'delete --prefix a1 --allow-overlap',
    `txn '{"ops":[{"op":"delete","prefix":"b1"}]}'`,
    `txn '{"then":[{"op":"delete","prefix":"c1"}]}'`,
  );
  t.is(code, 0, stderr);
  t.is(await client.count(), 0);
});
