import { rmSync } from 'node:fs';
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
