/** 0.6.0 ran out of memory at the claim of records that name many pages, and again at its start. */

import { once } from 'node:events';
import test from 'ava';
import { JOB_DEFAULTS } from '../../api/queues.js';
import { KVClient } from '../../client/index.js';
import { keyIn } from '../../state-machine/queues/layout.js';
import { JOURNAL_MAX, encodeStoredJob } from '../../state-machine/queues/records.js';
import { FIRST_FORMAT } from '../../state-machine/kv/state-format.js';
import { quorumkv, startProduct } from '../../scripts/launcher/cluster.js';
import { temporaryFolder } from './programs.js';
import { RELEASES, buildRelease, waitForFormat } from './releases.js';
import { shared } from '../support/shared-fixture.js';

const JOBS = 1000;
const SMALL_HEAP = '--max-old-space-size=100';
const previous = shared((scope) => buildRelease(scope, RELEASES['0.6.0']));

test('a directory starts whose last entry has stopped 0.6.0', async (t) => {
  let product = quorumkv([SMALL_HEAP, (await previous()).server]);
  const cluster = await startProduct(
    { ...product, command: (...args) => product.command(...args) },
    1,
    temporaryFolder(t),
  );
  t.teardown(() => cluster.stop());
  const node = cluster.nodes[0]!;
  await waitForFormat(node, FIRST_FORMAT.timerOrder);
  const kv = new KVClient({ endpoints: [node.http], timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  const journal = { pages: JOURNAL_MAX.pages, records: 0, outcomes: 0, messages: 0 };
  const job = { ...JOB_DEFAULTS, attempt: 0, enqueuedAt: 0, value: Buffer.from('1'), journal };
  const txn = kv.atomic();
  for (let at = 0; at < JOBS; at += 1) {
    const record = encodeStoredJob({ ...job, id: `j${at}`, state: 'waiting' });
    txn.set(keyIn('queues/q/', 'records', `j${at}`), record.toString());
  }
  await txn.commit();
  await kv.set('queues/q/', '');
  const exited = once(node.process.child, 'exit');
  const claim = { method: 'POST', headers: { 'content-type': 'application/json' } };
  const body = JSON.stringify({ key: 'queues/q/', limit: JOBS });
  await t.throwsAsync(fetch(`http://${node.http}/queue/claim`, { ...claim, body }));
  await exited;

  product = quorumkv();
  await cluster.restart(node);
  t.like(await kv.queue('q').stats(), { waiting: 0, dead: JOBS });
  t.deepEqual(await kv.queue('q').steps('j0'), []);
});
