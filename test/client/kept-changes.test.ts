/** Kept changes through the SDK and HTTP, with users. */

import { createHash } from 'node:crypto';
import test, { type ExecutionContext } from 'ava';
import { codecs, type KVClient } from 'quorumkv-client';
import { assertProblem, startNode } from '../server/http/harness.js';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';

const TOKEN = 'the-token-of-the-administrator';

async function start(t: ExecutionContext) {
  const clients = [
    { name: 'root', sha256: createHash('sha256').update(TOKEN).digest('hex'), rights: 'admin' },
  ] as const;
  const { url, service } = await startNode(t, { auth: { clients }, valueBytes: 1024 * 1024 });
  const connect = (token: string) => clientOf(t, url, { auth: { token }, autoPipeline: true });
  const admin = connect(TOKEN);
  const rules = [
    { prefix: 'config/', right: 'write' },
    { prefix: 'config/secret/', right: 'deny' },
  ] as const;
  await admin.auth.setRole('editor', { rules });
  const addUser = async (name: string): Promise<KVClient> => {
    await admin.auth.setUser(name, { roles: ['editor'] });
    return connect((await admin.auth.createToken(name)).token);
  };
  const compact = async (): Promise<void> => {
    await admin.compact((await admin.set('other', '')).revision);
    await service.pass(2000);
  };
  const get = (path: string) => fetch(url + path, { headers: { authorization: `Bearer ${TOKEN}` } });
  /** The items of a listing, each from a page of its own. */
  const page = async (path: string, field: 'versions' | 'changes') => {
    const items: Record<string, string>[] = [];
    for (let cursor: string | null = ''; cursor !== null;) {
      const body = (await (await get(`${path}&limit=1&cursor=${cursor}`)).json()) as Record<
        typeof field,
        typeof items
      > & { cursor: string | null };
      items.push(...body[field]);
      ({ cursor } = body);
    }
    return items;
  };
  return { service, admin, ann: await addUser('ann'), bob: await addUser('bob'), compact, get, page };
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

async function describe(kv: KVClient, key: string): Promise<string[]> {
  return (await collect(kv.history(key))).map(
    (one) => `${one.user ?? '-'} ${one.type === 'put' ? one.value.trim() : (one.reason ?? 'delete')}`,
  );
}

test('after a compaction, a user sees who changed and deleted a key, and brings it back', async (t) => {
  const { admin, ann, bob, compact, page } = await start(t);
  for (const value of ['oldest', 'before']) await ann.set('config/db', value);
  await admin.keepHistory('config/');
  const first = await ann.set('config/db', 'one'.padEnd(5000));
  const second = await bob.set('config/db', 'two');
  await ann.delete('config/db');
  const kept = ['ann delete', 'bob two', 'ann one', '- before'];
  t.deepEqual(await describe(bob, 'config/db'), [...kept, '- oldest']);
  t.like(await collect(bob.historyPages('config/db')), [{ isKept: true, older: 'none' }]);
  t.deepEqual(
    (await page('/history?key=config/db', 'versions')).map(({ value }) => value?.trim()),
    [undefined, 'two', 'one', 'before', 'oldest'],
  );

  await compact();
  t.deepEqual(await describe(bob, 'config/db'), kept);
  t.like(await collect(bob.historyPages('config/db')), [
    { older: 'gone', versions: [{ address: '127.0.0.1' }] },
  ]);
  t.like(await collect(admin.historyPages('missing')), [{ isKept: false, older: 'unknown' }]);
  t.like(await bob.revert('config/db'), { type: 'put', restored: second.revision });
  await ann.revert('config/db', { to: first.revision });
  t.is(await bob.get('config/db'), 'one'.padEnd(5000));
  t.deepEqual(await describe(bob, 'config/db'), ['ann one', 'bob two', ...kept]);
});

test('a revert undoes a creation or a whole transaction, in the order of the calls', async (t) => {
  const { ann } = await start(t);
  const kv = ann.namespace('config/');
  const [, undone, value] = await Promise.all([kv.set('a', '1'), kv.revert('a'), kv.get('a')]);
  t.deepEqual([undone, value], [{ type: 'delete' }, undefined]);
  await kv.set('a', '2');
  await kv.atomic().set('a', '3').set('a', '4', { ttlMs: '1h' }).commit();
  await kv.revert('a');
  const entry = await kv.getEntry('a');
  t.deepEqual([entry?.value, entry?.ttlMs !== undefined], ['2', false]);
});

longTest('a revert says when it leaves the key as it was, and does not skip back', async (t) => {
  const { admin: kv } = await start(t);
  const { revision } = await kv.set('a', 'good');
  for (const value of ['bad', 'bad']) await kv.set('a', value);
  t.like(await kv.revert('a'), { type: 'put', isUnchanged: true });
  t.is(await kv.get('a'), 'bad');
  t.like(await kv.revert('a', { to: revision }), { isUnchanged: undefined });
  await kv.expire('a', '1h');
  t.like(await kv.revert('a'), { isUnchanged: undefined, isExpiryKept: undefined });
  await kv.delete('a');
  const [deletion] = await collect(kv.history('a'));
  t.like(await kv.revert('a', { to: deletion!.revision }), { type: 'delete', isUnchanged: true });
});

longTest('a revert takes back an expiry or a lease, and needs ttlMs to put one back', async (t) => {
  const { admin, compact } = await start(t);
  await admin.keepHistory('config/');
  const kv = admin.namespace('config/');
  const read = async () => {
    const { value, ttlMs, lease } = (await kv.getEntry('a', { verbose: true }))!;
    return `${value} ${(ttlMs ?? lease) === undefined ? 'stays' : 'ends'}`;
  };
  const lease = await kv.leases.grant(3_600_000);
  for (const ending of [{ ttlMs: 3_600_000 }, { expiresAt: new Date('2200-01-01') }, { lease }]) {
    await kv.set('a', 'good');
    await kv.set('a', 'bad', ending);
    await compact();
    await kv.revert('a');
    t.is(await read(), 'good stays');
    t.like(await t.throwsAsync(kv.revert('a')), { field: 'ttlMs' });
    t.is(await read(), 'good stays');
    await kv.revert('a', { ttlMs: null });
    t.is(await read(), 'bad stays');

    const { revision } = await kv.set('a', 'good', ending);
    for (const value of ['renewed', 'renewed']) await kv.set('a', value, ending);
    await t.throwsAsync(kv.revert('a'), { name: 'InvalidArgumentError', message: /choose a revision/ });
    t.like(await kv.revert('a', { to: revision }), { isExpiryKept: true });
    t.is(await read(), 'good ends');
  }
});

test("a revert doesn't bring back an invitation or an election's key without a new expiry", async (t) => {
  const { admin: kv } = await start(t);
  const { revision } = await kv.set('invitation', 'abc', { ttlMs: '1h' });
  await kv.delete('invitation');
  await (await kv.election('chief').campaign('one')).resign();
  const refusal = { code: 'invalid-argument', message: /would come back permanent; retry .*ttlMs.*null/ };
  for (const key of ['invitation', 'chief']) await t.throwsAsync(kv.revert(key), refusal);
  await t.throwsAsync(kv.revert('invitation', { to: revision }), refusal);
  t.is(await kv.count(), 0);
});

longTest("a revert's ttlMs replaces the key's expiry and lease, and a deletion can't take one", async (t) => {
  const { admin: kv } = await start(t);
  const read = async () => {
    const { value, ttlMs, lease } = (await kv.getEntry('a', { verbose: true }))!;
    return [value, ttlMs && Math.round(ttlMs / 3_600_000), lease];
  };
  const { revision: to } = await kv.set('a', 'old', { ttlMs: '1h' });
  t.like(await t.throwsAsync(kv.revert('a', { ttlMs: '1h' })), { field: 'ttlMs' });
  await kv.delete('a');
  for (const ttlMs of [0, 'soon']) t.like(await t.throwsAsync(kv.revert('a', { ttlMs })), { field: 'ttlMs' });
  t.like(await kv.revert('a', { ttlMs: '2h' }), { type: 'put', restored: to, isExpiryKept: undefined });
  t.deepEqual(await read(), ['old', 2, undefined]);
  for (const ttlMs of [3 * 3_600_000, null]) {
    await kv.set('a', 'old', { ttlMs: '1h', lease: await kv.leases.grant(3_600_000) });
    t.like(await kv.revert('a', { ttlMs }), { isExpiryKept: undefined, isUnchanged: undefined });
    t.deepEqual(await read(), ['old', ttlMs === null ? undefined : 3, undefined]);
  }
  t.like(await kv.revert('a', { to, ttlMs: null }), { isUnchanged: true });
  await kv.set('new', '');
  t.deepEqual(await kv.revert('new', { ttlMs: null }), { type: 'delete' });
});

longTest(
  'a revert changes nothing if its version is unknown or gone, or if the key changes meanwhile',
  async (t) => {
    const { service, admin, compact } = await start(t);
    const { revision } = await admin.set('a', '1');
    const other = await admin.set('b', '');
    await admin.set('a', '2');
    t.like(await t.throwsAsync(admin.revert('a', { to: other.revision })), { field: 'to' });

    const keyHistory = service.keyHistory.bind(service);
    service.keyHistory = (...args) => keyHistory(...args).finally(() => service.put('a', '3'));
    await t.throwsAsync(admin.revert('a'), { name: 'ConflictError' });
    service.keyHistory = keyHistory;

    await compact();
    for (const options of [{}, { to: revision }])
      await t.throwsAsync(admin.revert('a', options), { name: 'CompactedError' });
    await t.throwsAsync(admin.revert('missing'), { name: 'CompactedError' });
    t.is(await admin.get('a'), '3');
  },
);

longTest('all verbs work in a namespace, and a revert repairs a value that the codec refuses', async (t) => {
  const { admin } = await start(t);
  const kv = admin.namespace('config/', { codec: codecs.json<{ port: number }>() });
  await admin.keepHistory('flags/');
  await kv.keepHistory('', { changesMax: 5 });
  await kv.keepHistory('', { bytesMax: '1MiB' });
  t.deepEqual(await kv.historyRules(), [
    { prefix: '', changesMax: 5, bytesMax: 2 ** 20, changes: 0, bytes: 0 },
  ]);
  await kv.set('db', { port: 1 });
  await admin.set('config/db', '{ typo');
  await kv.revert('db');
  t.like(await collect(kv.keptChanges('', { limit: 2 })), { length: 2, 0: { key: 'db', user: 'root' } });
  t.like(await kv.eraseHistory('db'), { erased: 2 });
  t.like(await collect(kv.history('db')), { length: 1, 0: { key: 'db', value: { port: 1 } } });
  t.deepEqual([await kv.removeHistoryRule(''), await kv.removeHistoryRule('')], [true, false]);
  t.deepEqual(await collect(kv.keptChanges('')), []);
});

test('erasing blanks all earlier values, keeps their authors, and names who erased', async (t) => {
  const { admin, ann, bob, page } = await start(t);
  for (const value of ['secret 1', 'secret 2']) await ann.set('config/key', value);
  await admin.keepHistory('config/');
  await ann.set('config/key', 'secret 3');
  await bob.set('config/key', 'new');
  t.regex((await admin.eraseHistory('config/key')).notice, /backups.*Rotate it/);
  t.notRegex(JSON.stringify(await page('/history?key=config/key', 'versions')), /secret/);
  t.like(await collect(bob.historyPages('config/key')), [
    { versions: [{ value: 'new' }, { type: 'erased', user: 'ann', erased: { user: 'root' } }] },
  ]);
  await t.throwsAsync(bob.revert('config/key'), { name: 'CompactedError', message: /was erased/ });
  await ann.set('config/key', 'newer');
  t.deepEqual(await describe(bob, 'config/key'), ['ann newer', 'bob new']);
});

longTest(
  'the changes of a prefix are merged from its rules, and have only keys that the client may read',
  async (t) => {
    const { admin, ann, page } = await start(t);
    for (const prefix of ['config/', 'flags/']) await admin.keepHistory(prefix);
    const keys = ['config/a', 'flags/a', 'config/b/1', 'config/secret/a', 'config/secret/b', 'flags/b'];
    for (const key of [...keys, 'other']) await admin.set(key, '');
    const list = async (prefix: string, limit?: number) =>
      (await collect(ann.keptChanges(prefix, { limit }))).map(({ key }) => key);
    t.deepEqual(
      (await page('/history/changes?prefix=', 'changes')).map(({ key }) => key),
      keys.toReversed(),
    );
    t.deepEqual(await list(''), ['config/b/1', 'config/a']);
    t.deepEqual(await list('config/', 1), ['config/b/1']);
    t.deepEqual(await list('config/a'), ['config/a']);
    for (const call of [
      () => list('config/secret/'),
      () => list('flags/'),
      () => describe(ann, 'config/secret/a'),
      () => ann.revert('config/secret/a'),
      () => ann.keepHistory('config/'),
      () => ann.removeHistoryRule('config/'),
      () => ann.historyRules(),
      () => ann.eraseHistory('config/a'),
    ])
      await t.throwsAsync(call, { code: 'forbidden' });
  },
);

longTest('an expiry has no author, the end of a lease has, and renewals and jobs are not kept', async (t) => {
  const { service, admin, ann, bob, compact } = await start(t);
  await admin.keepHistory('config/');
  for (let count = 0; count < 3; count += 1) await ann.set('config/held', 'a', { ttlMs: 60_000 });
  await ann.namespace('config/').queue('mail').enqueue('job');
  const lease = await ann.leases.grant(60_000);
  await ann.set('config/queues/mail/retry/max', 'b', { lease });
  await bob.leases.revoke(lease);
  await service.pass(61_000);
  await compact();
  t.deepEqual(await describe(ann, 'config/held'), ['- expired', 'ann a']);
  t.deepEqual(await describe(ann, 'config/queues/mail/retry/max'), ['bob delete', 'ann b']);
  t.like(await admin.historyRules(), [{ changes: 4 }]);
});

longTest('a rule that overlaps another, or has invalid limits, is refused', async (t) => {
  const { admin, get } = await start(t);
  await admin.keepHistory('config/');
  for (const prefix of ['conf', 'config/a'])
    await t.throwsAsync(admin.keepHistory(prefix), {
      name: 'InvalidArgumentError',
      message: /rule for "config\/"/,
    });
  await t.throwsAsync(admin.keepHistory('a', { changesMax: 101 }), { message: /from 1 to 100/ });
  await t.throwsAsync(admin.keepHistory('a', { bytesMax: 64 }), { message: /at least 1024/ });
  t.like(await t.throwsAsync(admin.keepHistory('')), { field: 'prefix' });
  t.false(await admin.removeHistoryRule('config/a'));
  t.like(await admin.historyRules(), { length: 1, 0: { changesMax: 20, bytesMax: 2 ** 26 } });
  await assertProblem(t, await get('/history/changes?cursor=x'), 400, 'bad-request', 'cursor');
});
