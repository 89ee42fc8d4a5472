/**
 * Three instances add flows and work them off, while nodes fail and workers abandon jobs. No job
 * may be lost or completed twice, no parent may start early, and no event may be skipped.
 * `BULLMQ_SEEDS=100` makes it search for longer.
 */

import test from 'ava';
import { FAULT_KINDS, simulateCluster } from '../../../apps/testing/index.js';
import { Random } from '../../../apps/testing/random.js';
import { bySize } from '../../support/size.js';
import { createFlow, createInstance } from './instance.js';

const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const SEEDS = Number(process.env['BULLMQ_SEEDS'] ?? bySize({ short: 1, long: 2 }));
const FLOWS = bySize({ short: 2, long: 6 });

/** The errors that a fault explains. */
function ignoreExpected(error: unknown): undefined {
  if (!/ConnectionClosedError|Missing lock|Lock mismatch/.test(String(error))) throw error;
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1)
  test.serial(`seed ${seed}: each job of each flow is completed once, after its children`, async (t) => {
    const random = new Random(seed);
    const cluster = simulateCluster({ seed, nodes: 3 });
    const instances = [0, 1, 2].map(() => createInstance(cluster.client(), { maxStalledCount: Infinity }));
    const flows = Array.from({ length: FLOWS }, (_, at) => createFlow(`f${at}`, random.integer(0, 8)));
    const ids = flows.flatMap((flow) => [flow, ...flow.children]).map(({ opts }) => opts.jobId);
    const completed: string[] = [];
    const listener = instances[0]!.listen('0-0').on('completed', ({ jobId }) => completed.push(jobId));

    const produce = async () => {
      for (const flow of flows) {
        while ((await random.pick(instances).flows.add(flow).catch(ignoreExpected)) === undefined);
        await cluster.sleep(random.integer(0, 300));
        cluster.inject(random.pick(FAULT_KINDS), random.integer(100, 1500));
      }
    };
    const work = async ({ take }: (typeof instances)[number]) => {
      while (completed.length < ids.length) {
        const token = String(random.next());
        const job = await take(token).catch(ignoreExpected);
        await cluster.sleep(job === undefined ? 200 : random.pick([0, 0, 0, 0, 5, 2500]));
        if (job === undefined || random.chance(0.1)) continue;
        // Siblings end at the same moment, so that their instances compete for the parent.
        await cluster.sleep(Math.ceil(300 - (cluster.nowMs % 300)));
        // It throws for a parent with pending children.
        await job.moveToCompleted(job.id, token, random.chance(0.1)).catch(ignoreExpected);
      }
    };
    await cluster.until(async () => {
      await Promise.all([produce(), ...[...instances, ...instances].map(work)]);
      cluster.heal();
      const { queue, engine } = instances[0]!;
      t.deepEqual(completed.toSorted(), ids.toSorted());
      t.like(await queue.getJobCounts(), {
        completed: ids.length,
        waiting: 0,
        active: 0,
        'waiting-children': 0,
      });
      t.like(await engine.stats(), { completed: ids.length, waiting: 0, active: 0, dead: 0 });
      for (const { opts, children } of flows) {
        const values = await (await queue.getJob(opts.jobId))!.getChildrenValues();
        t.deepEqual(
          Object.values(values),
          children.map((child) => child.opts.jobId),
        );
      }
      await listener.close();
    }, '1m');
  });
