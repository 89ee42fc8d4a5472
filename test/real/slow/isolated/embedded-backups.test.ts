/** An embedded node on a disposable disk, with its archive in a distant bucket. */

import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { s3Error } from '../../../../scripts/bench/systems/memory-s3.js';
import type * as Embedded from '../../../../server/embedded/index.js';
import { temporaryTarget } from '../../../backup/archive.js';
import { KEY, startS3 } from '../../../backup/s3.js';

/** By a variable, since the types of the package are made by the build that compiles this file. */
const ENTRY = 'quorumkv/node';
const { startNode } = (await import(ENTRY)) as typeof Embedded;

async function setUp(t: ExecutionContext) {
  const s3 = await startS3(t);
  const startEmpty = async (more: { restore?: 'always' | 'never' } = {}) => {
    const node = await startNode({
      raft: { nodeID: 'a', dataDir: temporaryTarget(t).location },
      backups: { to: 's3://bucket', s3: { endpoint: s3.endpoint, ...KEY }, ...more },
    });
    t.teardown(() => node.stop());
    return node;
  };
  return { s3, startEmpty };
}

test.serial('stop() archives the only write, and a node on a new disk starts with it', async (t) => {
  const { s3, startEmpty } = await setUp(t);
  s3.delayMs = 50;
  const first = await startEmpty();
  await first.kv.set('colour', 'blue');
  await first.stop();
  t.true([...s3.objects.keys()].some((name) => name.endsWith('.snap')));
  s3.delayMs = 0;
  const second = await startEmpty({ restore: 'always' });
  t.is(await second.kv.get('colour'), 'blue');
});

test.serial(
  'a single node fails to start instead of waiting beside an archive or a failing target',
  async (t) => {
    const { s3, startEmpty } = await setUp(t);
    const first = await startEmpty();
    await first.kv.set('colour', 'blue');
    await first.stop();
    const code = 'data-directory';
    await t.throwsAsync(startEmpty(), { code, message: /holds an archive.*backups\.restore to always/ });
    s3.intercept = () => s3Error(403, 'AccessDenied');
    await t.throwsAsync(startEmpty(), { code, message: /can't be used.*restore to never.*AccessDenied/ });
  },
);

test.serial('stop() warns the process of writes that it could not archive', async (t) => {
  const { s3, startEmpty } = await setUp(t);
  s3.intercept = () => s3Error(403, 'AccessDenied');
  const node = await startEmpty({ restore: 'never' });
  await node.kv.set('colour', 'blue');
  const warned = once(process, 'warning');
  await node.stop();
  const [warning] = (await warned) as [Error];
  t.like(warning, { code: 'QUORUMKV_UNARCHIVED' });
  t.regex(warning.message, /no revision is known to be restorable from s3:.*AccessDenied/);
});
