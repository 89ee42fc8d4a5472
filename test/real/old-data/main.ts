/** `npm run release:samples -- CLONE`: a built clone of a release writes its samples. */

import { cpSync, readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Command } from 'commander';
import type { KVClient } from '../../../client/index.js';
import { ask, quorumkv, startProduct, type ClusterNode } from '../../../scripts/launcher/cluster.js';
import { supports } from '../../../state-machine/kv/state-format.js';
import type { Scope } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { run, temporaryFolder } from '../programs.js';
import { releaseIn, stateFormatOf, type Release } from '../releases.js';
import {
  fillErasure,
  fillJobs,
  fillKeptChanges,
  fillPausedTtl,
  fillRangeExpiry,
  fillUsers,
} from './features.js';
import { entriesOf, fillKeys } from './keys.js';
import { isEncrypted, locateSample, prepareStorage } from './samples.js';

/** These files name paths of the machine, and no node needs them. */
const LOG_FILES = ['--exclude=LOG', '--exclude=LOG.old*', '--exclude=events'];

const listFiles = (folder: string): string[] => readdirSync(folder, { recursive: true, encoding: 'utf8' });

/** A segment's name begins with the index of its last entry. */
async function waitUntilArchived(node: ClusterNode, archive: string): Promise<void> {
  const { commitIndex } = JSON.parse((await ask(node, '/status')).text) as { commitIndex: number };
  const isLatest = (file: string) =>
    file.endsWith('.seg') && Number.parseInt(path.basename(file), 10) >= commitIndex;
  await waitFor('the archive has the whole log', () => listFiles(archive).some(isLatest), 60_000);
}

/** The snapshot comes halfway, so that the rest is only in the log. */
async function fill(kv: KVClient, node: ClusterNode, release: Release) {
  const keys = await fillKeys(kv);
  const format = await stateFormatOf(node);
  const tokens = await fillUsers(kv);
  await kv.cluster.snapshot();
  if (supports(format, 'keptChanges')) await fillKeptChanges(kv);
  if (supports(format, 'erasures')) await fillErasure(kv);
  if (supports(format, 'pauseTtl')) await fillPausedTtl(kv);
  if (supports(format, 'rangeExpiry')) await fillRangeExpiry(kv);
  await fillJobs(kv, format, release.clone, node.http);
  return { format, ...keys, entries: await entriesOf(kv), tokens };
}

async function writeSample(scope: Scope, release: Release, name: string): Promise<void> {
  const folder = temporaryFolder(scope);
  const settings = { storage: prepareStorage({ name, engine: 'auto' }, folder), backups: { to: 'archive' } };
  const cluster = await startProduct(quorumkv([release.server], settings), 1, temporaryFolder(scope));
  scope.teardown(() => cluster.stop());
  const [node, archive] = [cluster.nodes[0]!, path.join(cluster.directory, 'archive')];
  // The full backup comes first, so that a restore has to replay the archived log.
  await waitFor(
    'a full backup',
    () => listFiles(archive).some((file) => /^full.*\.snap$/.test(file)),
    60_000,
  );
  const kv = new release.KVClient(node.http);
  scope.teardown(() => kv.close());
  writeFileSync(path.join(folder, 'contents.json'), JSON.stringify(await fill(kv, node, release)));
  const cli = [process.execPath, release.cli, '-e', node.http];
  await run(folder, [...cli, 'export', 'export.jsonl']);
  await run(folder, [...cli, 'backup', 'backup.snap']);
  await waitUntilArchived(node, archive);
  cpSync(archive, path.join(folder, 'archive'), { recursive: true });

  // Only the end of the log has this job, which is running when the node is killed.
  await kv.queue('interrupted').enqueue('last');
  const claim = await ask(node, '/queue/claim', JSON.stringify({ key: 'queues/interrupted/', ttlMs: 1000 }));
  if (!claim.ok) throw new Error(claim.text);
  await cluster.kill(node);
  cpSync(path.join(cluster.directory, node.id), path.join(folder, 'data'), { recursive: true });
  const files = [
    'data',
    'backup.snap',
    'archive',
    'contents.json',
    ...(isEncrypted(name) ? [] : ['export.jsonl']),
  ];
  await run(folder, ['tar', '-czf', locateSample(name), ...LOG_FILES, ...files]);
}

// Jobs store the stacks of their errors, which would name paths of the machine.
Error.stackTraceLimit = 0;

await new Command('release:samples')
  .description('Records what a release stores, for test/real/upgrade-data.test.ts.')
  .argument('<clone>', 'a built clone of the release')
  .option('--encrypted', 'with encryption at rest, which makes the sample much larger')
  .action(async (clone: string, { encrypted }: { encrypted?: true }) => {
    const release = await releaseIn(path.resolve(clone));
    const name = `killed-${release.version}${encrypted ? '-encrypted' : ''}`;
    const teardowns: (() => unknown)[] = [];
    try {
      await writeSample({ teardown: (teardown) => void teardowns.push(teardown) }, release, name);
    } finally {
      for (const teardown of teardowns.toReversed()) await teardown();
    }
    console.log(locateSample(name));
  })
  .parseAsync();
