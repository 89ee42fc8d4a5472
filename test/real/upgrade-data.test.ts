/**
 * Directories, snapshots and backups that earlier releases have written reach the newest format.
 */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { bytesOfKey, keyFromBytes } from '../../api/byte-keys.js';
import { ROOT, quorumkv, startProduct } from '../../scripts/launcher/cluster.js';
import { KVClient } from '../../client/index.js';
import { STATE_FORMAT, supports } from '../../kv/state-format.js';
import { shared } from '../integration/shared-fixture.js';
import { waitFor } from '../integration/wait-for.js';
import { isFullMatrix } from './matrix.js';
import { run, temporaryFolder } from './programs.js';
import { RELEASES, buildRelease, stateFormatOf, waitForFormat, type Release } from './releases.js';

const DAY_MS = 86_400_000;
const binary = (bytes: string): string => keyFromBytes(Buffer.from(bytes, 'latin1'));
/** Big-endian numbers, most of which are not UTF-8. */
const numbered = (at: number): string => keyFromBytes(Buffer.of(0x6e, at >> 16, (at >> 8) & 0xff, at & 0xff));
const BLOB = binary('blob\xfe');
const EXPIRING = binary('\x80expiring');
const LEASED = binary('leased\xff');
/** Through the etcd API, the second one used to look like the first. */
const TWINS = ['é', '\u{10fec3}\u{10fea9}'];

interface Origin {
  readonly format: number;
  readonly release: () => Promise<Release>;
  readonly engine?: 'auto';
  readonly isEncrypted?: boolean;
}

/**
 * Starts one node of the earlier release, and fills it. After `stop`, it restarts as this release.
 */
async function startFilled(t: ExecutionContext, origin: Origin, keyCount: number) {
  const { format, release, engine = 'classic-level', isEncrypted } = origin;
  const earlier = await release();
  const folder = temporaryFolder(t);
  const keyFile = path.join(folder, 'storage.key');
  writeFileSync(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
  const settings = {
    storage: { engine, ...(isEncrypted === true && { encryption: { keyFile } }) },
  };
  let product = quorumkv([earlier.server], settings);
  const cluster = await startProduct(
    { ...product, command: (...args) => product.command(...args) },
    1,
    folder,
  );
  t.teardown(() => cluster.stop());
  const node = cluster.nodes[0]!;
  await waitForFormat(node, format);
  const old = new earlier.KVClient(`http://${node.http}`);
  const written = await fill(old, keyCount);
  const lease = supports(format, 'leases') ? await addLeaseAndQuota(old) : undefined;
  if (supports(format, 'increment')) await old.increment('counter', 41);
  const entries = await entriesOf(old);
  await old.cluster.snapshot();
  await old.close();
  const backup = path.join(folder, 'backup.snap');
  await run(folder, [process.execPath, earlier.cli, '-e', node.http, 'backup', backup]);
  const exited = once(node.process.child, 'exit');
  node.process.signal('SIGTERM');
  await exited;
  product = quorumkv(undefined, settings);
  return {
    format,
    cluster,
    node,
    dataDir: path.join(cluster.directory, node.id),
    backup,
    keyCount,
    entries,
    lease,
    ...written,
  };
}
type Filled = Awaited<ReturnType<typeof startFilled>>;

async function fill(kv: KVClient, keyCount: number): Promise<{ readonly firstRevision: string }> {
  for (let from = 0; from < keyCount; from += 1000) {
    const txn = kv.atomic();
    for (let at = from; at < from + 1000; at += 1) txn.set(numbered(at), String(at).padEnd(100));
    await txn.commit();
  }
  const { revision } = await kv.set(BLOB, 'first'.repeat(2000));
  await kv.set(BLOB, 'second'.repeat(2000));
  await kv.set(EXPIRING, 'soon', { ttlMs: DAY_MS });
  for (const key of TWINS) await kv.set(key, key);
  return { firstRevision: revision };
}

async function addLeaseAndQuota(kv: KVClient): Promise<string> {
  const id = await kv.leases.grant(DAY_MS);
  await kv.set(LEASED, 'held', { lease: id });
  await kv.auth.setQuota('leased', { keysMax: 1 });
  return id;
}

async function entriesOf(kv: KVClient) {
  const entries = [];
  for await (const { key, value, revision, ttlMs } of kv.list())
    entries.push({ key, value, revision, expires: ttlMs !== undefined });
  return entries;
}

/** Checks everything that was written, and that it can be changed. */
async function checkUpgraded(t: ExecutionContext, filled: Filled, hasHistory: boolean): Promise<void> {
  const { format, cluster, node, entries, lease, keyCount } = filled;
  await cluster.restart(node);
  await waitForFormat(node);
  const kv = new KVClient({ endpoints: [node.http], timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  const inByteOrder = entries.toSorted((one, other) => bytesOfKey(one.key).compare(bytesOfKey(other.key)));
  const wereInOrder = inByteOrder.every((entry, at) => entry === entries[at]);
  t.is(wereInOrder, supports(format, 'byteOrder'));
  t.is(JSON.stringify(await entriesOf(kv)), JSON.stringify(inByteOrder));
  if (hasHistory) {
    const values = [];
    for await (const event of kv.watch({ key: BLOB }, { fromRevision: filled.firstRevision }))
      if (values.push(event.type === 'put' && event.value) === 2) break;
    t.deepEqual(values, ['first'.repeat(2000), 'second'.repeat(2000)]);
  }
  if (lease !== undefined) {
    await t.throwsAsync(kv.set('leased too', 'beyond the quota'), { message: /quota/ });
    t.is(await kv.leases.revoke(lease), 1);
    t.is(await kv.get(LEASED), undefined);
    await kv.set('leased too', 'within the quota');
  }
  if (supports(format, 'increment')) t.is(await kv.increment('counter'), 42);
  await kv.keepHistory(BLOB);
  await kv.delete(BLOB);
  await kv.compact((await kv.set('later', '')).revision);
  await kv.revert(BLOB);
  await kv.expire(BLOB, DAY_MS);
  await kv.expire(EXPIRING, null);
  t.is(await kv.deletePrefix('n'), keyCount);
  t.deepEqual(
    (await entriesOf(kv)).filter(({ expires }) => expires).map(({ key, value }) => [key, value]),
    [[BLOB, 'second'.repeat(2000)]],
  );
}

function bytesIn(folder: string): number {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return files.reduce(
    (sum, file) => sum + (statSync(path.join(folder, file), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

const releaseOf = (version: keyof typeof RELEASES) =>
  shared((scope) => buildRelease(scope, RELEASES[version]));
const [first, second, third] = [releaseOf('0.1.0'), releaseOf('0.2.0'), releaseOf('0.3.0')];
const ORIGINS: readonly Origin[] = [
  { format: 1, release: first },
  { format: 4, release: second },
  ...(isFullMatrix ? [{ format: 4, release: second, isEncrypted: true }] : []),
  { format: 5, release: third, engine: 'auto' },
  { format: 5, release: third, engine: 'auto', isEncrypted: true },
  { format: 6, release: releaseOf('0.4.0'), engine: 'auto' },
  { format: 7, release: releaseOf('0.5.0'), engine: 'auto' },
  { format: 9, release: releaseOf('0.6.0'), engine: 'auto' },
  { format: 10, release: releaseOf('0.7.0'), engine: 'auto' },
];

for (const origin of ORIGINS) {
  const kind = `of format ${origin.format}${origin.isEncrypted === true ? ', encrypted,' : ''}`;

  // Only an upgrade that moves keys takes long enough to be interrupted.
  if (supports(origin.format, 'byteOrder'))
    test.serial(`a directory ${kind} is upgraded whole`, async (t) => {
      await checkUpgraded(t, await startFilled(t, origin, 2000), true);
    });
  else
    test.serial(`a directory ${kind} is upgraded whole, although the node is killed meanwhile`, async (t) => {
      const filled = await startFilled(t, origin, 60_000);
      const { cluster, node, dataDir } = filled;
      const identity = (): string => readFileSync(path.join(dataDir, 'identity.json'), 'utf8');
      const before = identity();
      const starting = cluster.restart(node).catch(() => undefined);
      await waitFor('the upgrade begins', () => identity() !== before, 60_000);
      const bytes = bytesIn(path.join(dataDir, 'state'));
      await waitFor('keys have moved', () => bytesIn(path.join(dataDir, 'state')) > bytes + 500_000, 60_000);
      t.true((await stateFormatOf(node)) < STATE_FORMAT, 'the upgrade is not finished');
      await cluster.kill(node);
      await starting;
      await checkUpgraded(t, filled, true);
    });

  test.serial(`a snapshot ${kind} replaces a lost state, and is upgraded whole`, async (t) => {
    const filled = await startFilled(t, origin, 2000);
    rmSync(path.join(filled.dataDir, 'state'), { recursive: true });
    await checkUpgraded(t, filled, true);
  });

  test.serial(`a backup ${kind} is restored, and upgraded whole`, async (t) => {
    const filled = await startFilled(t, origin, 2000);
    rmSync(filled.dataDir, { recursive: true });
    await run(ROOT, [process.execPath, 'bin/kv.js', 'restore', filled.backup, '--data-dir', filled.dataDir]);
    await checkUpgraded(t, filled, false);
  });
}
