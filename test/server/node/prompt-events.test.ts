/** Whole nodes: clients that wait for a change on a follower get it without waiting for a tick. */

import { JOB_DEFAULTS } from '../../../api/queues.js';
import { CLIENTS_MS } from '../../../server/node/lazy-apply.js';
import { startCluster } from '../cluster.js';
import { write } from '../requests.js';
import { tableTest } from '../../support/size.js';

/** Each message takes 1 ms: the append, its response, and the commit index. A tick takes 10 ms. */
const THREE_MESSAGES_MS = 3;
/** The writes fall at different times between two heartbeats. */
const PAUSES_MS = [0, 0, 3, 17, 64, 2 * CLIENTS_MS];

async function begin(thrifty: boolean) {
  const cluster = await startCluster({ raft: { thrifty } });
  const leader = await cluster.leader();
  await cluster.clock.run(2 * CLIENTS_MS);
  return { cluster, clock: cluster.clock, leader };
}

for (const thrifty of [true, false]) {
  tableTest(`a watch on a follower gets each event at once, with thrifty ${thrifty}`, async (t) => {
    const { cluster, clock, leader } = await begin(thrifty);
    for (const { service } of cluster.followers()) {
      const items = await clock.until(service.watch({ key: 'k' }, undefined), 'the watch opens');
      t.like(await items.next(), { value: { type: 'progress' } });
      for (const pauseMs of PAUSES_MS) {
        await clock.run(pauseMs);
        const startMs = clock.nowMs();
        const delivered = items.next().then(({ value }) => [value?.type, clock.nowMs() - startMs]);
        await write(cluster, leader, 'k', 'v');
        t.deepEqual(await clock.until(delivered, 'the event'), ['event', THREE_MESSAGES_MS]);
      }
      await items.return();
    }
  });

  tableTest(`a poll on a follower learns of each job at once, with thrifty ${thrifty}`, async (t) => {
    const { cluster, clock, leader } = await begin(thrifty);
    const { service } = cluster.followers()[1]!;
    // A spare reports its first poll with its next heartbeat response.
    for (const [at, pauseMs] of [100, ...PAUSES_MS].entries()) {
      const key = `queues/q${at}/`;
      const ready = service.waitForJobs({ key, waitMs: 30_000 }).then((isReady) => [isReady, clock.nowMs()]);
      await clock.run(pauseMs);
      const startMs = clock.nowMs();
      const jobs = [{ id: 'a', value: Buffer.from('v'), delayMs: 0, ...JOB_DEFAULTS }];
      await clock.until(leader.service.update({ op: 'enqueue', key, jobs }), 'the job is added');
      t.deepEqual(await clock.until(ready, 'the poll ends'), [true, startMs + THREE_MESSAGES_MS]);
    }
  });
}
