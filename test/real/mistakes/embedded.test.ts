import { existsSync, rmSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import type * as Embedded from '../../../server/embedded/index.js';
import { temporaryFolder } from '../programs.js';

/** By a variable, since the types of the package are made by the build that compiles this file. */
const ENTRY = 'quorumkv/node';

test.serial(
  'an embedded node whose directory is deleted fails, and starts again with its data',
  async (t) => {
    const { startNode } = (await import(ENTRY)) as typeof Embedded;
    const settings = { raft: { nodeID: 'embedded', dataDir: path.join(temporaryFolder(t), 'data') } };
    const node = await startNode(settings);
    t.teardown(() => node.stop());
    const failure = new Promise<Embedded.NodeError>((resolve) => node.once('failure', resolve));
    await node.kv.set('kept', 'yes');
    rmSync(settings.raft.dataDir, { recursive: true });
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
    rmSync(dataDir, { recursive: true, maxRetries: 3 });
    await node.stop();
    t.false(existsSync(dataDir));
  }
});
