/** What the newer samples hold besides keys: jobs, users and kept changes. */

import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import type * as BullMQ from 'bullmq';
import type { bullmqBackend } from '../../../client/adapters/bullmq.js';
import { KVClient, type Job } from '../../../client/index.js';
import { supports } from '../../../state-machine/kv/state-format.js';
import { waitFor } from '../../support/wait-for.js';
import { checkBacklog, FAR_OFF, fillBacklog } from '../jobs/upgraded-queues.js';
import { beginOrder, finishOrder } from '../jobs/upgraded-steps.js';

export interface Tokens {
  readonly root: string;
  readonly alice: string;
}

const handleAlbum = (kv: KVClient) => (job: Job) =>
  Promise.all(['a', 'b'].map((name) => job.call(name, kv.queue('photos'), name)));

/** Opens a queue with the BullMQ, adapter and SDK of a built clone. */
async function useBullmq(
  clone: string,
  endpoint: string,
  action: (queue: BullMQ.Queue) => Promise<unknown>,
): Promise<void> {
  const load = (name: string): Promise<unknown> =>
    import(pathToFileURL(path.join(clone, `client/dist/${name}.mjs`)).href);
  const { Queue } = createRequire(path.join(clone, 'package.json'))('bullmq') as typeof BullMQ;
  const sdk = (await load('index')) as { KVClient: new (endpoint: string) => KVClient };
  const adapter = (await load('bullmq')) as { bullmqBackend: typeof bullmqBackend };
  const kv = new sdk.KVClient(endpoint);
  const queue = new Queue('mail', { connection: {} }, adapter.bullmqBackend(kv));
  try {
    await action(queue as BullMQ.Queue);
  } finally {
    await queue.close();
    await kv.close();
  }
}

/** @param clone the build whose BullMQ adapter is used */
export async function fillJobs(kv: KVClient, format: number, clone: string, endpoint: string): Promise<void> {
  await fillBacklog(kv);
  if (supports(format, 'jobRecords')) await beginOrder(kv, 'orders');
  if (!supports(format, 'children')) return;
  const albums = kv.queue('albums', { keepResultMs: FAR_OFF, keepIdMs: FAR_OFF });
  await albums.enqueue('', { id: 'parent' });
  const worker = albums.work(handleAlbum(kv));
  await waitFor('the children', async () => (await kv.queue('photos').stats()).waiting === 2);
  await worker.close();
  await useBullmq(clone, endpoint, async (queue) => {
    await queue.add('plain', 'x'.repeat(3000), { jobId: 'plain', deduplication: { id: 'once' } });
    await queue.add('urgent', { n: 1 }, { jobId: 'urgent', priority: 7 });
    await queue.add('later', {}, { jobId: 'later', delay: 9000 * 86_400_000 });
  });
}

/** Checks the jobs by finishing them. */
export async function checkJobs(
  t: ExecutionContext,
  kv: KVClient,
  format: number,
  clone: string,
  endpoint: string,
): Promise<void> {
  await checkBacklog(t, kv);
  if (supports(format, 'jobRecords')) t.deepEqual(await finishOrder(t, kv, 'orders'), ['mail']);
  if (!supports(format, 'children')) return;
  const albums = kv.queue('albums');
  const workers = [albums.work(handleAlbum(kv)), kv.queue('photos').work(({ value }) => value.toUpperCase())];
  t.deepEqual(await albums.result('parent'), ['A', 'B']);
  await Promise.all(workers.map((worker) => worker.close()));
  await useBullmq(clone, endpoint, async (queue) => {
    t.like(await queue.getJobCounts(), { waiting: 1, prioritized: 1, delayed: 1 });
    t.is((await queue.getJob('plain'))?.data, 'x'.repeat(3000));
    t.like(await queue.getJob('urgent'), { data: { n: 1 }, priority: 7 });
    t.is(await queue.getDeduplicationJobId('once'), 'plain');
  });
}

export async function fillKeptChanges(kv: KVClient): Promise<void> {
  await kv.keepHistory('colour');
  for (const value of ['red', 'blue']) await kv.set('colour', value);
  await kv.delete('colour');
}

export async function checkKeptChanges(t: ExecutionContext, kv: KVClient): Promise<void> {
  await kv.revert('colour');
  t.is(await kv.get('colour'), 'blue');
}

export async function fillUsers(kv: KVClient): Promise<Tokens> {
  await kv.auth.setRole('app', { rules: [{ prefix: 'app/', right: 'write' }] });
  await kv.auth.setUser('alice', { roles: ['app'] });
  await kv.auth.setUser('root', { roles: ['admin'] });
  const [root, alice] = [await kv.auth.createToken('root'), await kv.auth.createToken('alice')];
  return { root: root.token, alice: alice.token };
}

/** Afterwards, the node requires credentials. */
export async function checkUsers(t: ExecutionContext, endpoint: string, tokens: Tokens): Promise<void> {
  const connect = (token: string): KVClient => {
    const kv = new KVClient(endpoint, { auth: { token } });
    t.teardown(() => kv.close());
    return kv;
  };
  await connect(tokens.root).auth.require(true);
  const alice = connect(tokens.alice);
  await alice.set('app/key', 'allowed');
  await t.throwsAsync(alice.get('counter'), { code: 'forbidden' });
}

/** Its log also has a session in a command's header, and a transaction that compares a count. */
export async function fillErasure(kv: KVClient): Promise<void> {
  await kv.keepHistory('erased');
  await kv.set('erased', 'leaked');
  await kv.transact(async (tx) => tx.set('erased', `one of ${await tx.count({ prefix: 'erased' })}`));
  await kv.eraseHistory('erased');
}

/** Its log also has a write to an expired key, and a refused increment with its time left. */
export async function fillPausedTtl(kv: KVClient): Promise<void> {
  await Promise.all([
    kv.set('paused', '0', { expiresAt: new Date(1) }),
    kv.set('paused', '1', { ttlMs: FAR_OFF, pauseTtl: true }),
  ]);
  await kv.increment('paused', 1, { max: 1 }).catch(() => undefined);
}

/** The writes share a pipeline, so the transaction meets the expired key before the leader does. */
export async function fillRangeExpiry(kv: KVClient): Promise<void> {
  await kv.keepHistory('holds/');
  await Promise.all([
    kv.set('holds/1', '', { expiresAt: new Date(1) }),
    kv.transaction({
      compares: [{ prefix: 'holds/', count: 0 }],
      then: [{ op: 'set', key: 'shop', value: 'closed' }],
    }),
  ]);
}

export async function checkRangeExpiry(t: ExecutionContext, kv: KVClient): Promise<void> {
  const shop = await kv.getEntry('shop');
  t.like(await kv.history('holds/1').next(), { value: { type: 'delete', revision: shop?.revision } });
}

export async function checkPausedTtl(t: ExecutionContext, kv: KVClient): Promise<void> {
  t.like(await kv.getEntry('paused', { verbose: true }), { value: '1', pauseTtl: true, version: 1 });
}

export async function checkErasure(t: ExecutionContext, kv: KVClient): Promise<void> {
  const values = [];
  for await (const change of kv.history('erased')) values.push('value' in change && change.value);
  t.deepEqual(values, ['one of 1']);
}
