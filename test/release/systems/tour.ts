/**
 * `node tour.js`: takes nodes through all that differs between operating systems, such as syncs,
 * renames and locks of files. It needs no signals and no shell, so it runs on Windows too.
 */

import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { KVClient } from 'quorumkv';
import type * as Embedded from '../../../server/embedded/index.js';
import { ROOT, quorumkv, startProduct } from '../../../scripts/launcher/cluster.js';
import { Subprocess } from '../../../scripts/launcher/subprocess.js';
import { waitFor } from '../../support/wait-for.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;

const TIMEOUT_MS = 60_000;
const VALUES = { small: 'grün', blob: 'b'.repeat(100_000) };

const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv tour é中 '));
const inFolder = (name: string): string => path.join(folder, name);

async function runKv(...args: string[]): Promise<void> {
  const command = [process.execPath, path.join(ROOT, 'bin/kv.js'), ...args];
  const kv = new Subprocess(command, { logFile: inFolder('kv.log') });
  assert.equal((await kv.ended).code, 0, kv.lastLines());
}

async function checkValues(kv: KVClient): Promise<void> {
  assert.deepEqual(await kv.getMany(Object.keys(VALUES), { timeoutMs: TIMEOUT_MS }), Object.values(VALUES));
}

async function visitCluster(): Promise<void> {
  const cluster = await startProduct(quorumkv(), 3, folder);
  const endpoints = cluster.nodes.map(({ http }) => http);
  const kv = new KVClient({ endpoints, timeoutMs: TIMEOUT_MS });
  try {
    for (const [key, value] of Object.entries(VALUES)) {
      await kv.cluster.snapshot();
      await kv.set(key, value);
    }
    await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    await checkValues(kv);
    await runKv('backup', inFolder('backup.snap'), '--endpoints', endpoints.join(), '--timeout', '60s');
    if (process.platform === 'win32') {
      const batchFile = runKv('lock', 'job', '--endpoints', endpoints.join(), '--', 'job.cmd');
      await assert.rejects(batchFile, /needs cmd \/c/);
    }
  } finally {
    await kv.close();
    await cluster.stop();
  }
}

async function visitEmbedded(): Promise<void> {
  const to = inFolder('archive');
  await runKv('restore', inFolder('backup.snap'), '--data-dir', inFolder('first'));
  const first = await startNode({ raft: { nodeID: 'a', dataDir: inFolder('first') }, backups: { to } });
  const hasFullBackup = () =>
    readdirSync(to, { recursive: true }).some((name) => String(name).endsWith('.snap'));
  await waitFor('a full backup', hasFullBackup, TIMEOUT_MS);
  await first.kv.set('last', 'write');
  await first.stop();

  const backups = { to, restore: 'always' } as const;
  const second = await startNode({ raft: { nodeID: 'a', dataDir: inFolder('second') }, backups });
  await checkValues(second.kv);
  assert.equal(await second.kv.get('last'), 'write');
  await second.stop();
}

await visitCluster();
await visitEmbedded();
rmSync(folder, { recursive: true, maxRetries: 10 });
console.log(`the tour has passed on ${process.platform}`);
