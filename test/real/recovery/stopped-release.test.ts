/** Release 0.5.0 could not apply one kind of transaction, and stopped at it again at each start. */

import test from 'ava';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import { ask, quorumkv, startProduct } from '../../../scripts/launcher/cluster.js';
import { waitFor } from '../../support/wait-for.js';
import { temporaryFolder } from '../programs.js';
import { RELEASES, buildRelease, waitForFormat } from '../releases.js';

const key = 'queues/q/';
const OLDER_JOB = JSON.stringify({ id: 'j', attempt: 1, enqueuedAt: 0, ...JOB_DEFAULTS });
const PIPELINE = [
  { op: 'set', key: `${key}dead/j`, value: OLDER_JOB },
  {
    op: 'txn',
    ops: [
      { op: 'get', prefix: key },
      { op: 'send', key, id: 'j', name: 'm' },
    ],
  },
];

test('a directory at whose log 0.5.0 keeps stopping starts, and has all its writes', async (t) => {
  const earlier = await buildRelease(t, RELEASES['0.5.0']);
  let product = quorumkv([earlier.server]);
  const cluster = await startProduct(
    { ...product, command: (...args) => product.command(...args) },
    1,
    temporaryFolder(t),
  );
  t.teardown(() => cluster.stop());
  const node = cluster.nodes[0]!;
  await waitForFormat(node, 7);
  const kv = new earlier.KVClient({ endpoints: [node.http], timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  await kv.set('paid', 'yes');
  await ask(node, '/pipeline', JSON.stringify({ ops: PIPELINE }));
  await waitFor('the node stops', () => node.process.child.exitCode === 70, 60_000);
  await cluster.restart(node).catch(() => undefined);
  await waitFor('it stops again', () => node.process.child.exitCode === 70, 60_000);

  product = quorumkv();
  await cluster.restart(node);
  await waitForFormat(node);
  t.is(await kv.get('paid'), 'yes');
  t.like(await kv.queue('q').get('j'), { state: 'dead', steps: 1 });
});
