/**
 * Jobs in groups that call children, and work for longer than their claims last. Each commits once,
 * in the order of its group, and only an outage may cost a claim. The worker closes at the end.
 */

import { KVError } from '../../../../../client/errors.js';
import type { Job, JobAttempt } from '../../../../../client/operations/queues/worker/types.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { mayHaveRunOut } from '../checks/excuses.js';
import type { Write } from '../checks/ledger.js';

const OPTIONS = { maxAttempts: 100, backoffMs: 20, backoffMaxMs: 200 };

export const children: Actor = {
  name: 'children',
  async run(context) {
    const { kv, random, swarm } = context;
    const [parents, parts] = [
      kv.queue<string, never, string>('parents'),
      kv.queue<string, never, string>('parts'),
    ];
    const ttlMs = random.choose('ttlMs', [1500, 10_000]);
    context.process.ttlsMs.add(ttlMs);
    /** When the latest run of each attempt has begun. */
    const startsMs = new Map<string, number>();
    const options = {
      ttlMs,
      concurrency: random.choose('concurrency', [1, 4]),
      onError: (error: unknown, job?: JobAttempt) =>
        checkLoss(context, error, ttlMs, job && startsMs.get(nameAttempt(job))),
    };
    const workers = [
      parents.work(async (job) => {
        startsMs.set(nameAttempt(job), context.nowMs);
        const part = await job.call('part', parts, job.value, OPTIONS);
        if (part !== `part of ${job.value}`)
          swarm.cluster.fail(new Error(`a job gets the wrong result: ${part}`));
        await job.atomic().set(`groups/${job.group}`, job.value).commit();
        return '';
      }, options),
      parts.work((job) => {
        startsMs.set(nameAttempt(job), context.nowMs);
        return makePart(context, job);
      }, options),
    ];
    const writes: Write[] = [];
    await context.repeat(6, async () => {
      const group = random.pick(['a', 'b']);
      const write = context.expectWrite(`groups/${group}`);
      const { outcome } = await context.call('enqueue', (limits) =>
        parents.enqueue(write.value, { ...OPTIONS, ...limits, group }),
      );
      if (outcome === 'applied') writes.push(write);
      else swarm.ledger.settle(write, outcome);
    });
    await context.until('a job', () => writes.every(({ position }) => position !== undefined));
    for (const write of writes) swarm.ledger.settle(write, 'applied');
    swarm.ledger.checkOrder(writes);
    await context.call('close a worker', () => Promise.all(workers.map((worker) => worker.close())), {
      isPatient: true,
    });
    const parted = writes.every(({ value }) => swarm.ledger.get(`${context.prefix}parts/${value}`) === '1');
    invariant(parted, 'a step does not commit once: in a child');
  },
};

async function makePart(context: ActorContext, job: Job<string, string, string>): Promise<string> {
  await job.step('make', async ({ atomic }) => {
    void job.progress('begun');
    if (context.isActive && context.swarm.plan.has('bulk')) await writeRows(context);
    if (context.isActive) await context.sleep(context.random.pick([0, 0, 2000, 5000]));
    atomic.increment(`parts/${job.value}`);
  });
  return `part of ${job.value}`;
}

/** One by one, so that a limit holds up several batches at the time of a renewal. */
async function writeRows(context: ActorContext): Promise<void> {
  const write = (row: number) => context.sleep(row * 20).then(() => context.set(`rows/${row}`));
  await Promise.all(Array.from({ length: 50 }, (_, row) => write(row)));
}

function nameAttempt({ id, attempt }: JobAttempt): string {
  return `${id}/${attempt}`;
}

/** @param startMs when the run has begun. No outage before its claim excuses the loss. */
function checkLoss(
  { swarm, tenant, nowMs }: ActorContext,
  error: unknown,
  ttlMs: number,
  startMs = nowMs,
): void {
  const { cluster } = swarm;
  // A worker reports it at its next renewal, or once a step that a limit holds back is answered.
  const lostMs = Math.min(nowMs - ttlMs, tenant.isLimited ? startMs : nowMs);
  if (!(error instanceof KVError)) cluster.fail(error);
  else if (error.code === 'job-lost' && !mayHaveRunOut(swarm, lostMs - ttlMs, ttlMs))
    cluster.fail(new Error(`a claim is lost without an outage: ${error.message}`));
}
