/** An embedded node whose disk fails. The test limits the whole process. */

import { execFileSync } from 'node:child_process';
import { ClosedError, KVError } from 'quorumkv';
import type * as Embedded from '../../../server/embedded/index.js';
import { needs, program } from '../../support/needs.js';
import { temporaryFolder } from '../../real/programs.js';

/** By a variable, since the types of the package are made by the build that compiles this file. */
const ENTRY = 'quorumkv/node';
const { startNode } = (await import(ENTRY)) as typeof Embedded;

needs(program('prlimit')).serial(
  'a failing disk ends an embedded node, but not its application',
  async (t) => {
    const settings = {
      raft: { nodeID: 'failing', dataDir: temporaryFolder(t) },
      storage: { engine: 'rocksdb' },
    } as const;
    const node = await startNode(settings, { client: { autoPipeline: false } });
    t.teardown(() => node.stop());
    const failure = new Promise<Embedded.NodeError>((resolve) => node.once('failure', resolve));
    await node.kv.set('kept', 'yes');
    const limitFiles = (size: string) =>
      execFileSync('prlimit', ['--pid', String(process.pid), `--fsize=${size}:`]);
    limitFiles('1');
    try {
      // More requests than the client has connections, so that some wait when the node ends.
      const writes = Array.from({ length: 300 }, () => node.kv.set('lost', 'x'));
      await Promise.all(writes.map((write) => t.throwsAsync(write, { instanceOf: KVError })));
      const { code, message } = await failure;
      t.is(code, 'disk', message);
    } finally {
      limitFiles('unlimited');
    }
    await t.throwsAsync(node.ready(), { code: 'disk' });
    const refused = await t.throwsAsync(node.kv.get('kept'), {
      instanceOf: ClosedError,
      message: /free up space/,
    });
    t.is(refused.cause, await failure);
    const restarted = await startNode(settings);
    t.teardown(() => restarted.stop());
    t.is(await restarted.kv.get('kept'), 'yes');
  },
);
