/** What a single embedded node frees at its start, and what it must leave to its holders. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, statSync } from 'node:fs';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import type * as Embedded from '../../../server/embedded/index.js';
import { temporaryTarget } from '../../backup/archive.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;

const APPLICATION = fileURLToPath(new URL('application.js', import.meta.url));
const FREE = { locks: 0, state: 'waiting', attempt: 0 };
const TAKEN = { locks: 3, state: 'active', attempt: 1 };

async function run(dataDir: string, way: 'local' | 'handler' | 'port', maxAttempts = 3): Promise<unknown> {
  const child = spawn(process.execPath, [APPLICATION, dataDir, way, String(maxAttempts)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const [found] = await Promise.all([json(child.stdout), once(child, 'close')]);
  return found;
}

test('a restart frees locks and claims, but not for ever those of a job that may cause it', async (t) => {
  const dataDir = temporaryTarget(t).location;
  for (let runs = 0; runs < 4; runs += 1) t.deepEqual(await run(dataDir, 'local'), FREE);
  t.deepEqual(await run(dataDir, 'local'), { ...TAKEN, locks: 0 });
});

test('a restart changes no file that nodemon watches', async (t) => {
  const dataDir = temporaryTarget(t).location;
  const listWatched = () =>
    readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.([cm]?js|json)$/.test(name))
      .map((name) => [name, statSync(path.join(dataDir, name), { bigint: true }).mtimeNs]);
  await run(dataDir, 'local');
  const before = listWatched();
  t.deepEqual(await run(dataDir, 'local'), FREE);
  t.deepEqual(listWatched(), before);
});

test('a job with one attempt does not run again', async (t) => {
  const dataDir = temporaryTarget(t).location;
  await run(dataDir, 'local', 1);
  t.deepEqual(await run(dataDir, 'local', 1), { ...TAKEN, locks: 0 });
});

test('a client of the handler keeps its locks and claims, over any number of restarts', async (t) => {
  const dataDir = temporaryTarget(t).location;
  await run(dataDir, 'handler');
  for (let runs = 0; runs < 2; runs += 1) t.deepEqual(await run(dataDir, 'local'), TAKEN);
});

test('a restart keeps the locks and claims of a client that came through a port', async (t) => {
  const dataDir = temporaryTarget(t).location;
  const program = `const { startNode } = await import('quorumkv/node');
    await (await startNode(${JSON.stringify({ raft: { nodeID: 'a', dataDir } })})).stop();`;
  t.deepEqual(await once(spawn(process.execPath, ['--input-type=module', '-e', program]), 'close'), [
    0,
    null,
  ]);
  await run(dataDir, 'port');
  t.deepEqual(await run(dataDir, 'local'), TAKEN);
});

test('a restart keeps the locks of a process that has stopped its node but still runs', async (t) => {
  const dataDir = temporaryTarget(t).location;
  const node = await startNode({ raft: { nodeID: 'a', dataDir } });
  await node.kv.lock('locks/one', { ttlMs: 3_600_000 });
  await node.stop();
  t.like(await run(dataDir, 'local'), { locks: 1 });
});
