/** See `comparison.ts`. `BULLMQ_SEEDS=100` makes it search for longer. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { startNode } from 'quorumkv/node';
import { simulateCluster } from '../../../apps/testing/index.js';
import { bullmqBackend } from '../../../client/adapters/bullmq.js';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { shared } from '../../support/shared-fixture.js';
import { needs, program } from '../../support/needs.js';
import { STEP_MS_MAX } from '../daemon.js';
import { compare, FIRST_SEED, openSystems } from './comparison.js';
import { HOUR_MS, type System } from './system.js';

const SEEDS = Number(process.env['BULLMQ_SEEDS'] ?? 4);
/** Longer than the time limit of a client. */
const OUTAGE_MS = 11_000;

const test = needs(program('valkey-server'));

const startSharedNode = shared(async (scope) => {
  const node = await startNode(
    { raft: { nodeID: 'test' } },
    { temporary: true, client: { timeoutMs: STEP_MS_MAX } },
  );
  scope.teardown(() => node.stop());
  return node;
});

async function openOnNode(t: ExecutionContext, prefix: string): Promise<System[]> {
  t.timeout(STEP_MS_MAX);
  return openSystems(t, prefix, { backend: bullmqBackend((await startSharedNode()).kv) });
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1)
  test.serial(`seed ${seed}: BullMQ has the same states and events on both`, async (t) => {
    await compare(t, await openOnNode(t, `seed${seed}`), seed);
  });

test.serial('outages of a simulated cluster change nothing for the calls of handlers', async (t) => {
  const seed = FIRST_SEED + SEEDS;
  const cluster = simulateCluster({ seed, nodes: 1 });
  const kv = cluster.client();
  const systems = await openSystems(t, 'outages', {
    backend: bullmqBackend(kv),
    run: (task) => cluster.until(task, '5m'),
    async interrupt() {
      cluster.crash('n1');
      await cluster.sleep(OUTAGE_MS);
      cluster.restart('n1');
    },
  });
  await compare(t, systems, seed);
});

const GUIDE = readFileSync(path.join(ROOT, 'docs/applications/move-from-bullmq.md'), 'utf8');

type Queue = System['queues'][number];
type WithClient = { client: Promise<{ info(): Promise<string> }> };

/** In the order of the guide's table. */
const UNSUPPORTED: [message: RegExp, call: (queue: Queue) => Promise<unknown>][] = [
  [/priority/, (queue) => queue.add('job', {}, { priority: -1 })],
  [/too-large/, (queue) => queue.add('job', 'x'.repeat(2 ** 20))],
  [/concurrency/, (queue) => queue.setGlobalConcurrency(0)],
  [/trimEvents/, (queue) => queue.trimEvents(1)],
  [/info/, async (queue) => (await (queue.getBackend() as unknown as WithClient).client).info()],
];

test.serial("each row of the guide's table works on Valkey, and throws on quorumkv", async (t) => {
  const [theirs, ours] = (await openOnNode(t, 'table')).map(({ queues }) => queues[0]);
  t.is(GUIDE.match(/^\|/gm)!.slice(2).length, UNSUPPORTED.length);
  for (const [message, call] of UNSUPPORTED) {
    await call(theirs!);
    await t.throwsAsync(call(ours!), { message });
  }
});

test.serial("the guide's function moves delayed jobs with their dates", async (t) => {
  const [from, to] = (await openOnNode(t, 'move')).map(({ queues }) => queues[0]) as [Queue, Queue];
  const [code] = /^export async function moveDelayed.*?^}/ms.exec(GUIDE)!;
  const { moveDelayed } = (await import(`data:text/javascript,${encodeURIComponent(code)}`)) as {
    moveDelayed: (from: Queue, to: Queue) => Promise<void>;
  };
  const list = async (queue: Queue) =>
    (await queue.getDelayed()).map(({ name, timestamp, delay }) => [name, timestamp + delay]);
  await from.add('late', {}, { delay: 2 * HOUR_MS });
  await from.add('early', {}, { delay: HOUR_MS, jobId: 'own' });
  const before = await list(from);
  await moveDelayed(from, to);
  t.deepEqual([await list(from), await list(to)], [[], before]);
});
