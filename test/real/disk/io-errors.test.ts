/** Failing writes and syncs, and power failures, on real processes under load. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import type { DiskRule } from './disk-shim.js';
import { ShimmedDisk, compileShim } from './disk-shim.js';
import type { Cluster } from '../../support/cluster.js';
import { startCluster } from '../../support/cluster.js';
import type { Load } from '../../support/load.js';
import { checkWrites, startLoad } from '../../support/load.js';
import { COMPILER, needs } from '../../support/needs.js';

/** A snapshot whenever there is something new, so that the state is synced, too. */
const BUSY_SNAPSHOTS = { snapshotInterval: 0.2, snapshotThreshold: 1024, trailingLog: 8192, maxSnapshots: 2 };

interface Shimmed {
  readonly cluster: Cluster;
  readonly disks: ReadonlyMap<string, ShimmedDisk>;
  readonly load: Load;
}

async function shimmedCluster(t: ExecutionContext, nodes = 3): Promise<Shimmed> {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-shim-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const library = compileShim(folder);
  const ids = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
  const disks = new Map(ids.map((id) => [id, new ShimmedDisk(path.join(folder, id), library)]));
  const env = (id: string): Readonly<Record<string, string>> => disks.get(id)!.env;
  const cluster = await startCluster(t, { nodes, env, raft: BUSY_SNAPSHOTS });
  return { cluster, disks, load: startLoad(t, cluster, 4) };
}

async function waitForWrites(cluster: Cluster, load: Load, count: number): Promise<void> {
  const before = load.acknowledged();
  await cluster.waitFor('writes are acknowledged', () => load.acknowledged() >= before + count);
}

const RULES: readonly (DiskRule & { readonly victim: 'leader' | 'follower' })[] = [
  { call: 'sync', error: 'EIO', part: '/log/', victim: 'leader' },
  { call: 'write', error: 'ENOSPC', part: '/log/', victim: 'leader' },
  { call: 'write', error: 'EIO', part: '/state/', victim: 'follower' },
  { call: 'sync', error: 'ENOSPC', part: '/state/', victim: 'follower' },
  { call: 'sync', error: 'EIO', part: '/watermark.', victim: 'follower' },
];

needs(COMPILER).serial(
  'a failed write or sync ends its node with exit code 3 and one line, without a retry or loss',
  async (t) => {
    const { cluster, disks, load } = await shimmedCluster(t);
    for (const rule of RULES) {
      const what = `${rule.error} at a ${rule.call} in ${rule.part}`;
      const leader = await cluster.leader();
      const victim = rule.victim === 'leader' ? leader : cluster.ids.find((id) => id !== leader)!;
      const disk = disks.get(victim)!;
      await waitForWrites(cluster, load, 20);
      disk.fail(rule);
      // The state stores a large value as a blob, in a separate file.
      const large = cluster.http.set(cluster.url(victim), 'large', 'x'.repeat(10_000)).catch(() => undefined);
      t.is(await cluster.exitCode(victim), 3, what);
      await large;
      const errorLines = cluster.logs(victim).filter((line) => line.startsWith('kv-server: '));
      t.is(errorLines.length, 1, `${what}\n${errorLines.join('\n')}`);
      // RocksDB reports the failure in its text log, which holds no data.
      const failures = disk.failures().filter((file) => path.basename(file) !== 'LOG');
      // The engine's own threads write tables and the manifest. One write of each may fail at the
      // same time as the node's write.
      const tables = failures.filter((file) => file.endsWith('.sst'));
      const manifests = failures.filter((file) => path.basename(file).startsWith('MANIFEST-'));
      const counts = [failures.length - tables.length - manifests.length, tables.length, manifests.length];
      t.is(Math.max(...counts), 1, `${what}: ${failures.join()}`);
      // The others go on.
      await waitForWrites(cluster, load, 20);
      disk.heal();
      await cluster.restart(victim);
    }
    await load.stop();
    await cluster.caughtUp();
    t.deepEqual(await checkWrites(cluster, load, 'n1', 'linearizable'), []);
    for (const id of cluster.ids) t.deepEqual(await checkWrites(cluster, load, id, 'stale'), [], id);
  },
);

needs(COMPILER).serial('a single node acknowledges nothing that a failed sync has lost', async (t) => {
  const { cluster, disks, load } = await shimmedCluster(t, 1);
  await waitForWrites(cluster, load, 50);
  disks.get('n1')!.fail({ call: 'sync', error: 'EIO', part: '/log/' });
  t.is(await cluster.exitCode('n1'), 3);
  t.regex(cluster.logs('n1').join('\n'), /^kv-server: .*EIO.*; free up space on that disk or replace it/m);
  disks.get('n1')!.heal();
  await load.stop();
  await cluster.restart('n1');
  t.deepEqual(await checkWrites(cluster, load, 'n1', 'linearizable'), []);
});

needs(COMPILER).serial(
  'SIGTERM ends a node whose disk hangs, and no acknowledged write is lost',
  async (t) => {
    const { cluster, disks, load } = await shimmedCluster(t, 1);
    await waitForWrites(cluster, load, 20);
    const disk = disks.get('n1')!;
    disk.fail({ call: 'write', error: 'hang', part: '/log/' });
    await cluster.waitFor('a write hangs', () => disk.failures().length > 0);
    t.is(await cluster.stop('n1', 30_000), null);
    t.regex(cluster.logs('n1').join('\n'), /its disk is not responding/);
    disk.heal();
    await load.stop();
    await cluster.restart('n1');
    t.deepEqual(await checkWrites(cluster, load, 'n1', 'linearizable'), []);
  },
);

needs(COMPILER).serial(
  "a snapshot that can't be written is removed and reported, and the node continues",
  async (t) => {
    const { cluster, disks, load } = await shimmedCluster(t, 1);
    const disk = disks.get('n1')!;
    const files = (): string[] => readdirSync(path.join(cluster.dataDir('n1'), 'snapshots'));
    for (const [call, error] of [
      ['write', 'ENOSPC'],
      ['sync', 'EIO'],
    ] as const) {
      disk.fail({ call, error, part: '/snapshots/' });
      await cluster.waitFor('a snapshot fails', () => disk.failures().length > 0);
      await waitForWrites(cluster, load, 20);
      disk.heal();
      await cluster.waitFor('the part is removed', () => !files().some((name) => name.endsWith('.part')));
    }
    await load.stop();
    t.true(cluster.isRunning('n1'));
    t.true(cluster.logs('n1').some((line) => /snapshot/.test(line) && /"level":[45]0/.test(line)));
    t.deepEqual(await checkWrites(cluster, load, 'n1', 'linearizable'), []);
  },
);

needs(COMPILER).serial('acknowledged writes survive repeated power failures of all nodes', async (t) => {
  const { cluster, disks, load } = await shimmedCluster(t);
  const terms = new Map<string, number>();
  let lost = 0;
  for (let round = 0; round < 3; round += 1) {
    await waitForWrites(cluster, load, 150);
    for (const id of cluster.ids) terms.set(id, await cluster.statusNumber(id, 'term'));
    await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
    for (const [id, disk] of disks) lost += disk.cutPower(cluster.dataDir(id)).bytes;
    cluster.startAll();
    await cluster.ready();
    for (const id of cluster.ids) t.true((await cluster.statusNumber(id, 'term')) >= terms.get(id)!);
  }
  await load.stop();
  await cluster.caughtUp();
  t.true(lost > 0, 'the power failures must have dropped some unsynced data');
  t.deepEqual(await checkWrites(cluster, load, 'n1', 'linearizable'), []);
  for (const id of cluster.ids) t.deepEqual(await checkWrites(cluster, load, id, 'stale'), [], id);
});
