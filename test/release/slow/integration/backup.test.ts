import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { Cluster, startCluster } from '../../../support/cluster.js';
import { releaseTest } from '../../../real/matrix.js';

const run = promisify(execFile);
const kv = (...args: string[]): Promise<{ stdout: string; stderr: string }> =>
  run(process.execPath, ['bin/kv.js', ...args]);

test.serial('a backup is restored into a new cluster, whose revisions start higher', async (t) => {
  const old = await startCluster(t);
  const [url] = old.urls;
  const set = async (on: string, key: string, value: string, ttl?: number): Promise<number> => {
    const body = { key, value, ...(ttl !== undefined && { ttlMs: ttl }) };
    const answer = await old.http.call(on, 'POST', '/set', body);
    t.is(answer.status, 200);
    return Number(answer.body['revision']);
  };
  for (let at = 0; at < 50; at += 1) await set(url!, `key${at}`, `value${at}`);
  await set(url!, 'expiring', 'x', 3_600_000);
  // The first two values are only in the history, which is not restored.
  for (const letter of ['x', 'y', 'z']) await set(url!, 'long', letter.repeat(20_000));
  await set(url!, 'longer', 'l'.repeat(200_000));
  const session = await old.http.call(url!, 'POST', '/sessions');
  const file = path.join(old.folder, 'monday.snap');
  const output = await kv('--endpoints', old.urls.join(','), '--output', 'json', 'backup', file);
  t.is((JSON.parse(output.stdout) as { bytes: number }).bytes, readFileSync(file).length);
  const last = await set(url!, 'key0', 'written after the backup');

  const fresh = await Cluster.create({});
  t.teardown(() => fresh.close());
  const directories = fresh.ids.map((id) => path.join(fresh.folder, id));
  const damaged = path.join(old.folder, 'damaged.snap');
  const bytes = readFileSync(file);
  bytes.writeUInt8(bytes.readUInt8(300) ^ 1, 300);
  writeFileSync(damaged, bytes);
  await t.throwsAsync(kv('restore', damaged, '--data-dir', ...directories), { message: /damaged/ });
  await kv('restore', file, '--data-dir', ...directories);
  await t.throwsAsync(kv('restore', file, '--data-dir', path.join(old.folder, 'n1')), { message: /empty/ });
  fresh.startAll();
  await fresh.ready();
  for (const id of fresh.ids) {
    for (const key of ['key0', 'key49']) {
      const { body } = await fresh.http.get(fresh.url(id), key, 'stale');
      t.is(body['value'], `value${key.slice(3)}`);
    }
    t.is((await fresh.http.get(fresh.url(id), 'long', 'stale')).body['value'], 'z'.repeat(20_000));
  }
  const [on] = fresh.urls;
  t.like((await fresh.http.get(on!, 'expiring')).body, { value: 'x' });
  t.true((await set(on!, 'key0', 'new')) > last);
  await set(on!, 'long', 'n'.repeat(30_000));
  // A client of the old cluster learns that this is another one, and so does a watcher.
  const tagged = { 'KV-Session': `${String(session.body['clientId'])}/0/0` };
  const late = await fresh.http.call(on!, 'POST', '/set', { key: 'a', value: 'b' }, undefined, tagged);
  t.like(late.body, { code: 'session-expired' });
  const watched = await fresh.http.call(on!, 'GET', `/watch?key=key0&fromRevision=${last}`);
  t.like(watched, { status: 410 });
  for (const id of fresh.ids) {
    await fresh.kill9(id);
    await fresh.restart(id);
  }
  t.is((await fresh.http.get(on!, 'key0')).body['value'], 'new');
  t.is((await fresh.http.get(on!, 'long')).body['value'], 'n'.repeat(30_000));
  t.is((await fresh.http.get(on!, 'longer')).body['value'], 'l'.repeat(200_000));
});

/** Writes a key, and returns its revision. */
async function writeKey(cluster: Cluster): Promise<number> {
  const { status, body } = await cluster.http.call(cluster.urls[0]!, 'POST', '/set', {
    key: 'a',
    value: 'b',
  });
  if (status !== 200) throw new Error(`the write failed: ${status} ${JSON.stringify(body)}`);
  return Number(body['revision']);
}

/** Backs up a node, which then writes once more and stops. */
async function backUpAndStop(t: ExecutionContext) {
  const old = await startCluster(t, { nodes: 1 });
  const file = path.join(old.folder, 'monday.snap');
  const { stdout } = await kv('--endpoints', old.urls[0]!, '--output', 'json', 'backup', file);
  const last = await writeKey(old);
  await old.kill9('n1');
  return { file, revision: Number((JSON.parse(stdout) as { revision: string }).revision), last };
}

releaseTest.serial(
  'a backup that is restored twice repeats no revision, and etcd revisions stay short',
  async (t) => {
    const backup = await backUpAndStop(t);
    let { last } = backup;
    for (const nodes of [2, 1]) {
      const fresh = await Cluster.create({ nodes });
      t.teardown(() => fresh.close());
      await kv('restore', backup.file, '--data-dir', ...fresh.ids.map((id) => fresh.dataDir(id)));
      fresh.startAll();
      await fresh.ready();
      const first = await writeKey(fresh);
      t.true(first > last, `revision ${first} follows ${last}`);
      last = await writeKey(fresh);
      await fresh.close();
    }
    t.true(last * 1024 < 1e14, `the etcd revision of ${last} has at most 14 digits`);
  },
);

releaseTest.serial(
  '--bump-revision sets the jump of a restore, and must be the same on every node',
  async (t) => {
    const { file, revision } = await backUpAndStop(t);
    const fresh = await Cluster.create({ nodes: 2 });
    t.teardown(() => fresh.close());
    const restore = (bump: string, ...ids: string[]) =>
      kv('restore', file, '--bump-revision', bump, '--data-dir', ...ids.map((id) => fresh.dataDir(id)));
    await t.throwsAsync(restore('1e13', 'n1'), { message: /at most 13 digits/ });
    await restore('5000', 'n1', 'n2');
    await kv('restore', file, '--data-dir', fresh.dataDir('n2'));
    fresh.startAll();
    const isRefused = (): boolean => fresh.logs('n1').some((line) => line.includes('--bump-revision'));
    await fresh.waitFor('n1 reports the difference', isRefused, 20_000);
    await fresh.kill9('n2');
    rmSync(fresh.dataDir('n2'), { recursive: true });
    await restore('5000', 'n2');
    fresh.start('n2');
    await fresh.ready();
    const jump = (await writeKey(fresh)) - revision;
    t.true(jump > 5000 && jump < 5100, `revisions jump by ${jump}`);
    t.false(readdirSync(fresh.dataDir('n1')).some((name) => name.startsWith('restore.snap')));
  },
);
