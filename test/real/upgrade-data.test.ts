/** Directories, snapshots, backups, archives and exports of earlier releases open whole. */

import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from '../../client/index.js';
import { ROOT, startProduct, type ClusterNode } from '../../scripts/launcher/cluster.js';
import { FIRST_FORMAT, supports } from '../../state-machine/kv/state-format.js';
import { waitFor } from '../support/wait-for.js';
import {
  checkErasure,
  checkJobs,
  checkKeptChanges,
  checkPausedTtl,
  checkRangeExpiry,
  checkUsers,
  type Tokens,
} from './old-data/features.js';
import { checkKeys, entriesOf, numbered, sortByBytes, type Keys } from './old-data/keys.js';
import { isEncrypted, unpackSample, type Sample } from './old-data/samples.js';
import { run } from './programs.js';
import { stateFormatOf, waitForFormat } from './releases.js';

const STOPPED: readonly Sample[] = [
  ...['1', '4', '4-encrypted'].map((name) => ({ name: `format-${name}`, engine: 'classic-level' as const })),
  ...['5', '5-encrypted', '6', '7', '9', '10'].map((name) => ({
    name: `format-${name}`,
    engine: 'auto' as const,
  })),
];
const KILLED = [
  '0.4.0',
  '0.5.0',
  '0.6.0',
  '0.7.0',
  '0.15.0',
  '0.15.0-encrypted',
  '0.16.0',
  '0.18.0',
  '0.19.0',
].map((name): Sample => ({
  name: `killed-${name}`,
  engine: 'auto',
}));
const PARTS = ['directory', 'snapshot', 'backup'] as const;
const TEST_MS_MAX = 300_000;

const runCli = (folder: string, ...args: string[]) =>
  run(folder, [process.execPath, path.join(ROOT, 'bin/kv.js'), ...args]);

async function connect(t: ExecutionContext, node: ClusterNode): Promise<KVClient> {
  await waitForFormat(node);
  const kv = new KVClient({ endpoints: [node.http], timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  return kv;
}

/** Starts a node on one part of a sample. An export is imported into an empty node. */
async function open(
  t: ExecutionContext,
  sample: Sample,
  part: (typeof PARTS)[number] | 'archive' | 'export',
) {
  t.timeout(TEST_MS_MAX);
  const unpacked = await unpackSample(t, sample);
  const { folder, dataDir } = unpacked;
  if (part === 'snapshot') rmSync(path.join(dataDir, 'state'), { recursive: true });
  else if (part !== 'directory') rmSync(dataDir, { recursive: true });
  if (part === 'backup') await runCli(folder, 'restore', 'backup.snap', '--data-dir', dataDir);
  const key = isEncrypted(sample.name) ? ['--encryption-key-file', 'storage.key'] : [];
  if (part === 'archive') await runCli(folder, 'restore', '--from', 'archive', '--data-dir', dataDir, ...key);
  const node = await unpacked.start();
  return {
    folder,
    node,
    kv: await connect(t, node),
    contents: unpacked.readContents() as Keys & { tokens: Tokens },
  };
}

function bytesIn(folder: string): number {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return files.reduce(
    (sum, file) => sum + (statSync(path.join(folder, file), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

for (const sample of STOPPED)
  for (const part of PARTS)
    test.serial(`the ${part} in the sample ${sample.name} is upgraded whole`, async (t) => {
      const { kv, contents } = await open(t, sample, part);
      await checkKeys(t, kv, contents, part !== 'backup');
    });

for (const sample of KILLED)
  for (const part of [...PARTS, 'archive'] as const)
    test.serial(`the ${part} in the sample ${sample.name} is upgraded whole`, async (t) => {
      const { node, kv, contents } = await open(t, sample, part);
      const isOwnDisk = part === 'directory' || part === 'snapshot';
      await checkKeys(t, kv, contents, isOwnDisk);
      await checkJobs(t, kv, contents.format, ROOT, node.http);
      if (supports(contents.format, 'keptChanges')) await checkKeptChanges(t, kv);
      if (supports(contents.format, 'erasures')) await checkErasure(t, kv);
      if (supports(contents.format, 'pauseTtl')) await checkPausedTtl(t, kv);
      if (supports(contents.format, 'rangeExpiry')) await checkRangeExpiry(t, kv);
      if (isOwnDisk) {
        const runs: unknown[] = [];
        const worker = kv.queue('interrupted').work(({ value, attempt }) => void runs.push([value, attempt]));
        await waitFor('the interrupted job runs again', () => runs.length > 0);
        await worker.close();
        t.deepEqual(runs, [['last', 2]]);
      }
      await checkUsers(t, node.http, contents.tokens);
    });

for (const sample of KILLED.filter(({ name }) => !isEncrypted(name)))
  test.serial(`the export in the sample ${sample.name} is imported whole`, async (t) => {
    const { folder, node, kv, contents } = await open(t, sample, 'export');
    // The second import stands for one that is repeated after an interruption.
    await runCli(folder, '-e', node.http, 'import', 'export.jsonl');
    await runCli(folder, '-e', node.http, 'import', '--queues', 'restore', 'export.jsonl');
    const toPairs = (entries: Keys['entries']) => entries.map(({ key, value }) => [key, value]);
    t.deepEqual(toPairs(await entriesOf(kv)), toPairs(sortByBytes(contents.entries)));
    if (supports(contents.format, 'pauseTtl')) t.like(await kv.getEntry('paused'), { pauseTtl: true });
    await checkJobs(t, kv, contents.format, ROOT, node.http);
  });

// Only an upgrade that moves keys takes long enough to be interrupted.
test.serial('a large directory is upgraded whole, although the node is killed meanwhile', async (t) => {
  t.timeout(TEST_MS_MAX);
  const unpacked = await unpackSample(t, { name: 'large-0.2.0', engine: 'classic-level' });
  const { folder, dataDir, product } = unpacked;
  const readIdentity = (): string => readFileSync(path.join(dataDir, 'identity.json'), 'utf8');
  const before = readIdentity();
  const cluster = await startProduct({ ...product, notReady: () => Promise.resolve(undefined) }, 1, folder);
  t.teardown(() => cluster.stop());
  const node = cluster.nodes[0]!;
  await waitFor('the upgrade begins', () => readIdentity() !== before, 60_000);
  const bytes = bytesIn(path.join(dataDir, 'state'));
  await waitFor('keys have moved', () => bytesIn(path.join(dataDir, 'state')) > bytes + 500_000, 60_000);
  t.true((await stateFormatOf(node)) < FIRST_FORMAT.byteOrder, 'the upgrade is not finished');
  await cluster.kill(node);

  const kv = await connect(t, await unpacked.start());
  const found = [];
  for await (const { key, value } of kv.list({ prefix: 'n' })) found.push([key, value]);
  const written = Array.from({ length: 60_000 }, (_, at) => [numbered(at), String(at).padEnd(100)]);
  t.true(JSON.stringify(found) === JSON.stringify(written), `${found.length} keys were found`);
  t.is(await kv.deletePrefix('n', { allowOverlap: true }), written.length);
});
