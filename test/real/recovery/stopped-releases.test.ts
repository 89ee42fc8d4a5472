/** Directories whose last log entry stopped an earlier release, and did so again at each start. */

import test, { type ExecutionContext } from 'ava';
import { KVClient } from '../../../client/index.js';
import { unpackSample } from '../old-data/samples.js';
import { waitForFormat } from '../releases.js';

async function open(t: ExecutionContext, name: string): Promise<KVClient> {
  const node = await (await unpackSample(t, { name, engine: 'auto' })).start();
  await waitForFormat(node);
  const kv = new KVClient({ endpoints: [node.http], timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  return kv;
}

// The transaction reads a queue that has a job of state format 6, and sends that job a message.
test.serial('a directory starts whose last transaction 0.5.0 could not apply', async (t) => {
  const kv = await open(t, 'stopped-0.5.0');
  t.is(await kv.get('paid'), 'yes');
  t.like(await kv.queue('q').get('j'), { state: 'dead', steps: 1 });
});

// The claim takes 1,000 records, written as plain keys, that each name the longest journal.
test.serial('a directory starts whose last claim made 0.6.0 run out of memory', async (t) => {
  const kv = await open(t, 'stopped-0.6.0');
  t.like(await kv.queue('q').stats(), { waiting: 0, dead: 1000 });
  t.deepEqual(await kv.queue('q').steps('j0'), []);
});
