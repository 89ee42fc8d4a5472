import { cpSync, existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import type * as Embedded from '../../../server/embedded/index.js';
import { waitFor } from '../../support/wait-for.js';
import { onLinux } from '../../support/needs.js';
import { temporaryFolder } from '../../real/programs.js';

/** By a variable, since the types of the package are made by the build that compiles this file. */
const ENTRY = 'quorumkv/node';

/** An attempt fails if the node creates a file meanwhile. */
async function deleteDirectory(directory: string): Promise<void> {
  await waitFor('the directory is deleted', () => {
    rmSync(directory, { recursive: true, force: true });
    return true;
  });
}

test.serial(
  'an embedded node whose directory is deleted fails, and starts again with its data',
  async (t) => {
    const { startNode } = (await import(ENTRY)) as typeof Embedded;
    const settings = { raft: { nodeID: 'embedded', dataDir: path.join(temporaryFolder(t), 'data') } };
    const node = await startNode(settings);
    t.teardown(() => node.stop());
    const failure = new Promise<Embedded.NodeError>((resolve) => node.once('failure', resolve));
    await node.kv.set('kept', 'yes');
    await deleteDirectory(settings.raft.dataDir);
    const { code, message } = await failure;
    t.is(code, 'disk');
    t.regex(message, /was deleted.*has saved all its data/);
    const restarted = await startNode(settings);
    t.teardown(() => restarted.stop());
    t.is(await restarted.kv.get('kept'), 'yes');
  },
);

test.serial('a program may delete the directory of its node, and then stop that node', async (t) => {
  const { startNode } = (await import(ENTRY)) as typeof Embedded;
  const dataDir = path.join(temporaryFolder(t), 'data');
  // The large value is still to be written to a blob file.
  for (const value of ['small', 'x'.repeat(100_000)]) {
    const node = await startNode({ raft: { nodeID: 'embedded', dataDir } });
    t.teardown(() => node.stop());
    t.is(await node.kv.count(), 0);
    await node.kv.set('a', value);
    await deleteDirectory(dataDir);
    await node.stop();
    t.false(existsSync(dataDir));
  }
});

onLinux.serial('a rollback under an embedded node keeps both directories whole', async (t) => {
  const { startNode } = (await import(ENTRY)) as typeof Embedded;
  const dataDir = path.join(temporaryFolder(t), 'data');
  const [yesterday, broken] = [`${dataDir}.yesterday`, `${dataDir}.broken`];
  const start = async () => {
    const node = await startNode({ raft: { nodeID: 'embedded', dataDir } });
    t.teardown(() => node.stop().catch(() => undefined));
    return node;
  };
  const listState = () =>
    readdirSync(path.join(dataDir, 'state'), { recursive: true, encoding: 'utf8' }).sort();
  await (await start()).stop();
  const files = listState();
  cpSync(dataDir, yesterday, { recursive: true });
  const node = await start();
  await node.kv.set('a', 'today');
  renameSync(dataDir, broken);
  renameSync(yesterday, dataDir);
  await t.throwsAsync(node.stop(), { code: 'data-directory' });
  t.deepEqual(listState(), files);

  renameSync(dataDir, yesterday);
  await t.throwsAsync(start(), { message: /left its data in/ });
  t.false(existsSync(dataDir));
  renameSync(broken, dataDir);
  t.is(await (await start()).kv.get('a'), 'today');
});
