/** `kv import --from-etcd` and `kv export --to-etcd` with a real etcd, seen through `etcdctl`. */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { base64 } from '../../scripts/bench/systems/etcd.js';
import { shared } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { STEP_MS_MAX, toFlags } from '../real/daemon.js';
import { etcd, quorumkvAsEtcd } from '../real/etcd-products.js';
import { startFollowing } from './follow.js';
import { run, temporaryFolder } from '../real/programs.js';
import { startStore, type Store } from '../real/store.js';

const EVERY_KEY = { key: 'AA==', range_end: 'AA==' };
/** No number holds them exactly. The first is the higher one, so its lock key sorts last. */
const [HOLDER, WAITER, UNUSED] = ['9223372036854775807', '7587891234567890123', '7587891234567890125'];
const TTL_SECONDS = 3600;

interface KeyValue {
  readonly key: string;
  readonly value?: string;
  readonly lease?: string;
  readonly mod_revision: string;
}

interface Range {
  readonly header: { readonly revision: string };
  readonly kvs: readonly KeyValue[];
}

const readAll = (store: Store, options = {}) =>
  store.call<Range>('/v3/kv/range', { ...EVERY_KEY, ...options });
const put = (store: Store, key: string, value = '', lease = '0') =>
  store.call('/v3/kv/put', { key: base64(key), value: base64(value), lease });
const grant = (store: Store, ID: string, TTL = TTL_SECONDS) => store.call('/v3/lease/grant', { ID, TTL });
const timeToLive = (store: Store, ID: string) =>
  store.call<{ TTL: string; grantedTTL: string }>('/v3/lease/timetolive', { ID });
const lockKey = (lease: string): string => `lock/${BigInt(lease).toString(16)}`;

/** What a move must keep. */
async function readContent(store: Store): Promise<object> {
  const { kvs } = await readAll(store);
  const { leases } = await store.call<{ leases: { ID: string }[] }>('/v3/lease/leases', {});
  const line = await readAll(store, {
    key: base64('lock/'),
    range_end: base64('lock0'),
    sort_target: 'CREATE',
    sort_order: 'ASCEND',
  });
  return {
    keys: kvs.map(({ key, value, lease }) => ({ key, value, lease })),
    leases: leases.map(({ ID }) => ID).toSorted(),
    line: line.kvs.map(({ key }) => key),
  };
}

async function fill(store: Store): Promise<void> {
  for (const id of [HOLDER, WAITER, UNUSED]) await grant(store, id);
  for (const id of [HOLDER, WAITER]) await put(store, lockKey(id), '', id);
  for (const key of ['00', 'ff', 'c328', 'f48fba80'])
    await store.call('/v3/kv/put', { key: Buffer.from(key, 'hex').toString('base64'), value: '/wD+' });
  await put(store, 'large', 'x'.repeat(1_400_000));
  for (let round = 0; round < 20; round += 1) {
    const puts = Array.from({ length: 100 }, (_, n) => ({
      key: base64(`key/${(round % 15) * 100 + n}`),
      value: base64(`${round}`),
    }));
    await store.call('/v3/kv/txn', { success: puts.map((request_put) => ({ request_put })) });
  }
  await store.call('/v3/kv/deleterange', { key: base64('key/2'), range_end: base64('key/3') });
}

const stores = shared(async (t) => {
  const [old, store] = await Promise.all([startStore(t, etcd), startStore(t, quorumkvAsEtcd)]);
  const folder = temporaryFolder(t);
  const etcdctl = (...args: string[]) => run(folder, ['etcdctl', '--endpoints', old.urls[0]!, ...args]);
  await fill(old);
  await etcdctl('snapshot', 'save', 'small.db');
  await restartWithBump(old, path.join(folder, 'small.db'), 1_000_000);
  return { old, store, folder, etcdctl, kv: (...args: string[]) => run(folder, [...store.kv, ...args]) };
});

async function restartWithBump({ cluster }: Store, snapshot: string, bump: number): Promise<void> {
  await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
  for (const { id, raft } of cluster.nodes) {
    rmSync(path.join(cluster.directory, id), { recursive: true });
    const flags = toFlags({
      name: id,
      'data-dir': id,
      'initial-advertise-peer-urls': `http://${raft}`,
      'initial-cluster': cluster.nodes.map((node) => `${node.id}=http://${node.raft}`).join(','),
      'mark-compacted': true,
      'bump-revision': bump,
    });
    await run(cluster.directory, ['etcdutl', 'snapshot', 'restore', snapshot, ...flags]);
  }
  await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
}

/** Whether all keys of `to` are newer than `from`, and it refuses to watch or read from there. */
async function continuesAbove(from: Store, to: Store): Promise<boolean[]> {
  const { revision } = (await readAll(from, { count_only: true })).header;
  const { kvs } = await readAll(to, { keys_only: true });
  const isCompacted = (...args: string[]): Promise<boolean> =>
    run('.', ['etcdctl', '--endpoints', to.urls[0]!, ...args]).then(
      () => false,
      (error: unknown) => String(error).includes('has been compacted'),
    );
  return [
    kvs.every(({ mod_revision }) => Number(mod_revision) > Number(revision)),
    await isCompacted('get', 'large', '--rev', revision),
    await isCompacted('watch', 'large', '--rev', String(Number(revision) + 1)),
  ];
}

test.serial(
  'an import from etcd brings keys, leases and the order of a lock, above its revisions',
  async (t) => {
    const { old, store, kv } = await stores();
    await waitFor(
      'the lease has aged',
      async () => Number((await timeToLive(old, HOLDER)).TTL) < TTL_SECONDS - 5,
      STEP_MS_MAX,
    );
    t.regex(await kv('import', '--from-etcd', old.urls[0]!), /copied 3 leases.*\nit is safe to switch/);
    t.deepEqual(await readContent(store), await readContent(old));
    t.deepEqual(await continuesAbove(old, store), [true, true, true]);
    const moved = await timeToLive(store, HOLDER);
    t.is(Number(moved.grantedTTL), TTL_SECONDS);
    t.true(Number(moved.TTL) < TTL_SECONDS - 4);
    t.true(Number(moved.TTL) >= Number((await timeToLive(old, HOLDER)).TTL));
  },
);

test.serial(
  '--follow copies every change, also over a restart of etcd, and waits for its last writer',
  async (t) => {
    const { old, store, kv } = await stores();
    const command = ['import', '--from-etcd', old.urls[0]!];
    await t.throwsAsync(kv(...command, '--follow'), { message: /already has keys; use --replace/ });
    await put(store, 'only-here');
    const following = await startFollowing(t, [...store.kv, ...command, '--replace']);
    await old.cluster.kill(old.cluster.nodes[0]!);
    await old.cluster.restart(old.cluster.nodes[0]!);
    // The holder releases the lock and waits for it again.
    await old.call('/v3/kv/deleterange', { key: base64(lockKey(HOLDER)) });
    await put(old, lockKey(HOLDER), '', HOLDER);
    await grant(old, '42');
    await put(old, 'leased', '', '42');
    await old.call('/v3/lease/revoke', { ID: UNUSED });

    let isWriting = true;
    const write = async (): Promise<void> => {
      for (let n = 0; isWriting; n += 1) await put(old, 'counter', String(n));
    };
    following.pressEnter();
    const warned = following.waitForOutput(
      "don't switch yet: etcd is still being written to, for example the key counter",
    );
    await Promise.all([write(), warned.finally(() => (isWriting = false))]);
    await following.waitUntilSafe();
    t.deepEqual(await readContent(store), await readContent(old));
    t.deepEqual(await continuesAbove(old, store), [true, true, true]);
  },
);

test.serial('a snapshot file of etcd is imported, and a damaged one changes nothing', async (t) => {
  const { old, store, folder, etcdctl, kv } = await stores();
  await put(old, 'only-in-the-snapshot');
  await etcdctl('snapshot', 'save', 'etcd.db');
  const whole = readFileSync(path.join(folder, 'etcd.db'));
  const before = await readContent(store);
  for (const [bytes, message] of [
    [
      whole.subarray(0, 100_000),
      /bad\.db is damaged: the file ends after 100000 of \d+ bytes; save a new one/,
    ],
    [Buffer.from(whole).fill('?', 50_000, 50_008), /bad\.db is damaged: checksum mismatch/],
    [Buffer.from('{"key":"a"}\n'), /bad\.db is not an etcd snapshot/],
  ] as const) {
    writeFileSync(path.join(folder, 'bad.db'), bytes);
    await t.throwsAsync(kv('import', '--from-etcd', 'bad.db', '--replace'), { message });
  }
  t.deepEqual(await readContent(store), before);
  await kv('import', '--from-etcd', 'etcd.db', '--replace', '--bump-revision', '2000000');
  t.deepEqual(await readContent(store), await readContent(old));
  t.deepEqual(await continuesAbove(old, store), [true, true, true]);
});

test.serial('a packed snapshot is unpacked, or refused with the name of its format', async (t) => {
  const { old, store, folder, etcdctl, kv } = await stores();
  await put(old, 'only-in-the-packed-snapshot');
  await etcdctl('snapshot', 'save', 'packed.db');
  await run(folder, [
    'sh',
    '-c',
    'tar czf packed.tgz packed.db && gzip -1 packed.db && head -c 999 packed.db.gz > cut.gz',
  ]);
  const importFile = (file: string) => kv('import', '--from-etcd', file, '--replace', '--bump-revision', '1');
  await t.throwsAsync(importFile('packed.tgz'), { message: /packed\.tgz is a tar archive; unpack it/ });
  await t.throwsAsync(importFile('cut.gz'), { message: /cut\.gz is damaged: unexpected end of file/ });
  await t.throwsAsync(kv('import', 'packed.db.gz'), {
    message: /an etcd snapshot: use `kv import --from-etcd/,
  });
  await importFile('packed.db.gz');
  t.deepEqual(await readContent(store), await readContent(old));
});

test.serial('the way back to etcd refuses lower revisions, and says how to raise them', async (t) => {
  const { old, store, folder, kv } = await stores();
  await put(store, 'before-the-way-back');
  const command = ['export', '--to-etcd', old.urls[0]!, '--replace'];
  const before = await readContent(old);
  const { message } = await t.throwsAsync(kv(...command), { message: /would see revisions go back/ });
  t.deepEqual(await readContent(old), before);
  await restartWithBump(
    old,
    path.join(folder, 'small.db'),
    Number(/--bump-revision (\d+)/.exec(message)?.[1]),
  );

  const following = await startFollowing(t, [...store.kv, ...command]);
  await put(store, 'on-the-way-back', '', WAITER);
  await store.call('/v3/lease/revoke', { ID: '42' });
  following.pressEnter();
  await following.waitUntilSafe();
  t.deepEqual(await readContent(old), await readContent(store));
  t.deepEqual(await continuesAbove(store, old), [true, true, true]);
});

/** A new etcd, and a new cluster that admits everybody. */
const newStores = shared(async (t) => {
  const [old, store] = await Promise.all([startStore(t, etcd), startStore(t, quorumkvAsEtcd)]);
  const folder = temporaryFolder(t);
  const etcdctl = (line: string, { urls } = old) =>
    run(folder, ['etcdctl', '--endpoints', urls[0]!, ...line.split(' ')]);
  return { old, store, etcdctl, kv: (...args: string[]) => run(folder, [...store.kv, ...args]) };
});

test.serial('keys that are too long are all named, and a lease of 10,112 keys comes along', async (t) => {
  const { old, store, etcdctl, kv } = await newStores();
  await grant(old, HOLDER);
  for (let first = 0; first < 10_112; first += 128) {
    const success = Array.from({ length: 128 }, (_, n) => ({
      request_put: { key: base64(`event/${first + n}`), lease: HOLDER },
    }));
    await old.call('/v3/kv/txn', { success });
  }
  for (const name of ['long/a', 'long/b']) await put(old, name.padEnd(5000, '.'));
  await t.throwsAsync(kv('import', '--from-etcd', old.urls[0]!), {
    message:
      /the key "long\/a\.+"… \(5000 bytes\) must not be longer than 4096.*\n.*"long\/b.*\nkv: nothing was copied/,
  });
  t.false('kvs' in (await readAll(store)));
  await etcdctl('del long/ --prefix');
  t.regex(await kv('import', '--from-etcd', old.urls[0]!), /^imported 10112 entries.*\ncopied 1 leases/);
  await Promise.all([old, store].map((one) => one.call('/v3/lease/revoke', { ID: HOLDER })));
  t.false('kvs' in (await readAll(store)));
});

test.serial('users and roles come along, and no switch to an open cluster is called safe', async (t) => {
  const { old, store, etcdctl, kv } = await newStores();
  for (const line of [
    ...[
      'user add root:p@ss/word',
      'user grant-role root root',
      'user add app:secret',
      'user add system:ci --no-password',
    ],
    ...['app', 'logger', 'admin'].flatMap((role) => [`role add ${role}`, `user grant-role app ${role}`]),
    ...['readwrite /app/ --prefix', 'read /app/inner/ --prefix', 'read one', 'read a c'].map(
      (keys) => `role grant-permission app ${keys}`,
    ),
    ...[
      'role grant-permission logger write log',
      'auth enable',
      '--user root:p@ss/word snapshot save users.db',
    ],
  ])
    await etcdctl(line);
  const importAs = (login: string) => kv('import', '--from-etcd', old.urls[0]!.replace('//', `//${login}@`));
  await t.throwsAsync(importAs('root:wrong'), {
    message: /\nkv: http:\/\/[\d.:]+: etcdserver: authentication failed/,
  });
  const check = async (output: string): Promise<void> => {
    t.notRegex(output, /safe to switch/);
    for (const step of [
      /copied 2 users and 2 roles\ndon't switch yet/,
      /- the role "admin" was not copied/,
      /- the role logger did not get its permission to write without reading \(only the key "log"\)/,
      /- the user "system:ci" was not copied/,
      /- these users have no password or token yet: app, root;/,
      /- the cluster allows anonymous access, but etcd does not/,
    ])
      t.regex(output, step);
    t.is(await etcdctl('role get app', store), await etcdctl('--user root:p@ss/word role get app'));
    t.regex(await etcdctl('user get app', store), /Roles: app logger$/);
    t.regex(await etcdctl('user get root', store), /Roles: root$/);
  };
  await check(await importAs('root:p%40ss%2Fword'));
  for (const line of ['user delete app', 'user delete root', 'role delete app', 'role delete logger'])
    await etcdctl(line, store);
  await check(await kv('import', '--from-etcd', 'users.db', '--bump-revision', '1'));
});
