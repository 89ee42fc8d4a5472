import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { testNodes } from '../../../server/startup/nodes.js';

const run = promisify(execFile);

test('leases, transactions and elections from the command line and the SDK', async (t) => {
  const node = (await testNodes(t, 1))[0]!;
  node.start();
  await node.waitUntilReady();
  const url = `http://${node.address}`;
  const kv = async (...args: string[]): Promise<string> =>
    (
      await run(process.execPath, ['bin/kv.js', '--endpoints', url, '--output', 'plain', ...args])
    ).stdout.trim();
  const client = new KVClient({ endpoints: url, timeoutMs: 30_000 });
  t.teardown(() => client.close());

  const id = await kv('lease', 'grant', '1h');
  await kv('set', 'a', '1', '--lease', id);
  t.like(await client.leases.get(id), { id, ttlMs: 3_600_000, keyCount: 1, keys: ['a'] });
  t.is(await kv('lease', 'keep-alive', id, '--once'), '3600000');
  t.is(await kv('lease', 'list'), id);
  t.is(await kv('lease', 'revoke', id), '1');
  t.is(await client.get('a'), undefined);
  await t.throwsAsync(client.set('b', '1', { lease: id }), { code: 'lease-not-found' });

  const lease = await client.lease({ ttlMs: 60_000 });
  await lease.set('c', '1');
  t.true(lease.isAlive());
  t.is(await lease.revoke(), 1);
  t.false(lease.isAlive());
  t.like(lease.signal.reason, { code: 'released' });

  const own = client.namespace('p/');
  await own.set('a', '1');
  const txn = {
    compares: [{ prefix: '', version: 1 }],
    then: [{ op: 'set', key: 'a', value: '2', previous: true }],
  } as const;
  t.like(await own.transaction(txn), {
    succeeded: true,
    results: [{ count: 1, entries: [{ key: 'a', value: '1' }] }],
  });
  const otherwise = { ...txn, else: [{ op: 'get', prefix: 'p/' }] };
  t.is(await kv('txn', JSON.stringify(otherwise)), 'else');
  const table = await kv('get', 'p/a', '--verbose', '--output', 'table');
  t.regex(table, /createRevision[^]*p\/a │ 2 +│ \d+ +│ 2 +│ \d+ /);
  t.is((await own.getEntry('a', { verbose: true }))?.version, 2);

  // Nodes start keeping previous values soon after the start.
  const { revision } = await own.set('a', '3');
  await own.set('b', '3');
  await own.set('a', '4');
  t.like(await own.getEntry('a', { revision }), { value: '3', revision });
  const past = [];
  for await (const entry of own.list({ revision })) past.push(entry.key);
  t.deepEqual(past, ['a']);
  t.is(await kv('get', 'p/a', '--rev', revision), '3');
  t.is(await kv('list', 'p/', '--revision', revision), `p/a\t3\t${revision}`);
  t.is(await own.get('a', { revision: '1' }), undefined);
  const event = JSON.parse(
    await kv(
      ...['watch', 'p/a', '--from-revision', revision, '--limit', '1', '--previous', '--output', 'json'],
    ),
  ) as object;
  t.like(event, { type: 'put', value: '3', previous: { key: 'p/a', value: '2', version: 2 } });
  for await (const { previous } of own.watch({ key: 'a' }, { fromRevision: revision, previous: true })) {
    t.like(previous, { key: 'a', value: '2' });
    break;
  }

  const rival = new KVClient({ endpoints: url, timeoutMs: 30_000 });
  t.teardown(() => rival.close());
  const [one, two] = [client.election('chief'), rival.election('chief')];
  const first = await one.campaign('one', { ttlMs: 60_000 });
  const seen = two.observe();
  t.like((await seen.next()).value, { value: 'one', revision: first.revision });
  await t.throwsAsync(two.campaign('two', { waitMs: 1 }), { code: 'revision-mismatch' });
  const waiting = two.campaign('two', { ttlMs: 60_000 });
  t.true(first.isLeader());
  await first.resign();
  const second = await waiting;
  t.true(BigInt(second.revision) > BigInt(first.revision));
  t.false(first.isLeader());
  t.like(first.signal.reason, { code: 'released' });
  t.is((await seen.next()).value, undefined);
  t.like((await seen.next()).value, { value: 'two', revision: second.revision });
  await seen.return?.();
  const deposed = new Promise((resolve) => second.signal.addEventListener('abort', resolve));
  await client.delete('chief');
  await deposed;
  t.false(second.isLeader());

  const lost = await client.lease({ ttlMs: 3000 });
  const aborted = new Promise((resolve) => lost.signal.addEventListener('abort', resolve));
  await client.leases.revoke(lost.id);
  await aborted;
  t.regex(String(lost.signal.reason), /lease \d+ is lost/);
});
