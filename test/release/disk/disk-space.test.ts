/**
 * What real nodes with default settings keep on their disks; `docs/internals/storage.md` has the
 * formula.
 */

import { execFileSync } from 'node:child_process';
import { createCipheriv } from 'node:crypto';
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { MOUNT, needs } from '../../support/needs.js';
import { Cluster, startCluster, type ClusterOptions } from '../../support/cluster.js';
import { temporaryDirectory } from '../../persistence/directories.js';

const KIB = 1024;
const MIB = 1024 * KIB;
/** Less than the interval of regular snapshots. */
const RECOVERY_MS = 20_000;

const noise = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16));

function incompressible(bytes: number): string {
  return noise.update(Buffer.alloc((bytes * 3) / 4)).toString('base64');
}

async function startOnSmallDisk(t: ExecutionContext, options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await Cluster.create({ nodes: 1, ...options });
  t.teardown(() => cluster.close());
  const directory = cluster.dataDir('n1');
  mkdirSync(directory);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'tmpfs', directory]);
  t.teardown(() => execFileSync('umount', ['--lazy', directory]));
  await cluster.restart('n1');
  return cluster;
}

/** Writes 256 KiB to the keys from number `first` on; resolves with the highest status. */
async function write(cluster: Cluster, first: number, valueBytes: number): Promise<number> {
  const ops = Array.from({ length: (256 * KIB) / valueBytes }, (_, at) => ({
    op: 'set',
    key: `data/${first}/${at}`,
    value: incompressible(valueBytes),
  }));
  const { status, body } = await cluster.http.call(cluster.url('n1'), 'POST', '/pipeline', { ops });
  const results = (body['results'] ?? []) as readonly { readonly status: number }[];
  return Math.max(status, ...results.map((result) => result.status));
}

/** Fills the disk, deletes everything, and waits until writes are accepted again. */
async function fillAndEmpty(t: ExecutionContext, cluster: Cluster, valueBytes: number, restart = false) {
  const url = cluster.url('n1');
  let status = 200;
  for (let at = 0; status === 200; at += 1) status = await write(cluster, at, valueBytes);
  t.is(status, 507);
  if (restart) {
    await cluster.kill9('n1');
    await cluster.restart('n1');
  }
  for (let digit = 0; digit <= 9; digit += 1)
    t.is((await cluster.http.call(url, 'DELETE', `/kv?prefix=data/${digit}`)).status, 200);
  const isAccepted = async (): Promise<boolean> => (await cluster.http.set(url, 'a', 'b')).status === 200;
  await cluster.waitFor('writes are accepted again', isAccepted, RECOVERY_MS);
}

needs(MOUNT).serial('deleting brings writes back to a full disk, also after a restart', async (t) => {
  const cluster = await startOnSmallDisk(t);
  for (const restart of [false, true, false]) await fillAndEmpty(t, cluster, 64 * KIB, restart);
});

needs(MOUNT).serial('deleting values below the size of blobs brings writes back', async (t) => {
  const cluster = await startOnSmallDisk(t);
  for (const restart of [false, true]) await fillAndEmpty(t, cluster, KIB, restart);
});

needs(MOUNT).serial('deleting brings writes back to a full, encrypted disk', async (t) => {
  const keys = await temporaryDirectory();
  t.teardown(keys.remove);
  const keyFile = path.join(keys.path, 'key');
  writeFileSync(keyFile, 'ab'.repeat(32), { mode: 0o600 });
  const cluster = await startOnSmallDisk(t, { settings: { storage: { encryption: { keyFile } } } });
  for (const restart of [false, true]) await fillAndEmpty(t, cluster, 64 * KIB, restart);
});

function bytesIn(directory: string): number {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => statSync(path.join(directory, name), { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, bytes) => sum + bytes, 0);
}

test.serial('overwriting the same keys keeps the disk use within the documented formula', async (t) => {
  // A small history and trailing log, so that less has to be written to exceed the bound.
  const cluster = await startCluster(t, {
    nodes: 1,
    raft: { trailingLog: '4MiB', snapshotInterval: '10min' },
    settings: { watch: { historyBytes: '4MiB' } },
  });
  for (let at = 0; at < 4 * 200; at += 1) t.is(await write(cluster, at % 16, 64 * KIB), 200);
  const stateBytes = 8 * MIB;
  const bounds = {
    log: Math.max(4 * stateBytes, 128 * MIB) + 4 * MIB + 16 * MIB,
    snapshots: (5 + 1) * stateBytes,
    state: 2 * stateBytes + 64 * MIB,
  };
  for (const [folder, bytesMax] of Object.entries(bounds)) {
    const isWithin = (): boolean => bytesIn(path.join(cluster.dataDir('n1'), folder)) <= bytesMax;
    await cluster.waitFor(`${folder} takes at most ${bytesMax} bytes`, isWithin, RECOVERY_MS);
  }
});
