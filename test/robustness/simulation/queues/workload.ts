/**
 * The workload `queues`: jobs move money between keys. Producers and workers repeat every request
 * whose answer they miss, without a session. Workers also fail jobs, release them, and stall beyond
 * their claims. Still each job must take effect exactly once, by the worker that holds it.
 */

import type { TxnCommand } from '../../../../state-machine/command.js';
import type { JobAction, JobInput } from '../../../../state-machine/queues/command.js';
import { decodeJob } from '../../../../state-machine/queues/records.js';
import { FIRST_FORMAT } from '../../../../state-machine/kv/state-format.js';
import { invariant } from '../../../../raft/invariant.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import { drawSnapshots } from '../../../../apps/testing/cluster/settings.js';
import type { SnapshotSettings } from '../../../../apps/testing/memory/snapshots.js';
import type { Random } from '../../../../apps/testing/random.js';
import { exchange, type Answer } from '../workload/exchange.js';
import { upgradeAsOlderRelease } from '../workload/older-release.js';
import { ACCOUNTS, Ledger, QUEUE, SCHEDULE, type Receipt, type Transfer } from './ledger.js';

/** Of any five seeds, two begin with the first state format of queues. */
export function chooseOlderFormat(seed: number): number | undefined {
  const { queues } = FIRST_FORMAT;
  return [queues, undefined, undefined, queues, undefined][seed % 5];
}

const PRODUCERS = 2;
const WORKERS = 3;
const THINK_MS = 30;
const WAIT_MS = 100;
const DRAIN_MS = 30_000;
const PACE = { requestTimeoutMs: 1500 };
const RETRY = { maxAttempts: 2, backoffMs: 20, backoffMaxMs: 100 };

/** What the runs must reach, or they would prove nothing. */
export const QUEUE_CASES = [
  'completed',
  'completed a job of the schedule',
  'refused a duplicate',
  'refused a worker that had lost its job',
  'claimed again after a claim had ended',
  'retried a dead job',
  'woke a worker',
  'converted the jobs of an older release',
  'jobs with exactly one effect',
] as const;
type QueueCase = (typeof QUEUE_CASES)[number];

const encode = (value: Transfer | Receipt): Buffer => Buffer.from(JSON.stringify(value));

/** The state grows too large to be sent in the smallest chunks within a run. */
export function drawQuickSnapshots(random: Random): SnapshotSettings {
  const { creator, senders } = drawSnapshots(random);
  return {
    creator: { ...creator, intervalMs: Math.max(creator.intervalMs, 300) },
    senders: { ...senders, chunkBytes: 65_536 },
    bytesPerSecond: 10_000_000,
  };
}

export class QueuesWorkload {
  readonly cases = new Map<QueueCase, number>();
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  readonly #ledger = new Ledger();
  readonly #acknowledged: string[] = [];
  /** The clients of an earlier phase send nothing more. */
  #phase: 'faults' | 'recovery' | 'drain' = 'faults';
  #jobs = 0;

  constructor(cluster: SimulatedCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
    cluster.oracle.onCommitted = (entry) => this.#ledger.apply(entry);
  }

  start(): void {
    upgradeAsOlderRelease(
      this.#cluster,
      () => this.#phase !== 'faults',
      () => this.#startClients(),
    );
  }

  #startClients(): void {
    const times = { cron: '* * * * * *', timeZone: 'Europe/Berlin', missed: 'once' } as const;
    const schedule = { key: QUEUE, name: SCHEDULE, value: encode(this.#drawTransfer()), ...times, ...RETRY };
    this.#persist((service) => service.putSchedule(schedule));
    for (let count = 0; count < PRODUCERS; count += 1) this.#produce();
    this.#startWorkers();
  }

  stop(): void {
    this.#phase = 'recovery';
  }

  /** On the healed cluster, workers that make no mistakes must empty the queue. */
  async checkDisks(): Promise<void> {
    this.#phase = 'drain';
    this.#startWorkers();
    const ledger = this.#ledger;
    const isEmpty = await this.#cluster.run(
      this.#cluster.world.nowMs + DRAIN_MS,
      () => ledger.openJobs.size === 0,
    );
    invariant(isEmpty, `the queue does not empty: ${[...ledger.openJobs.keys()].join(', ')}`);
    ledger.checkEnd(this.#acknowledged);
    if (ledger.hasConverted) this.#reached('converted the jobs of an older release');
    this.cases.set('jobs with exactly one effect', ledger.completedCount);
  }

  #startWorkers(): void {
    for (let count = 0; count < WORKERS; count += 1) this.#claim();
    this.#retryDead();
  }

  #drawTransfer(): Transfer {
    const random = this.#random;
    return { from: random.pick(ACCOUNTS), to: random.pick(ACCOUNTS), amount: random.integer(1, 100) };
  }

  /** Either the id of a job prevents its double, or the check of a transaction does. */
  #produce(): void {
    const random = this.#random;
    const names = Array.from({ length: random.integer(1, 4) }, () => `j${(this.#jobs += 1)}`);
    const inputs = names.map((name): JobInput & { readonly id: string } => {
      const delayMs = random.chance(0.2) ? random.integer(1, 200) : 0;
      return {
        id: name,
        value: encode({ name, ...this.#drawTransfer() }),
        delayMs,
        keepIdMs: 600_000,
        ...RETRY,
      };
    });
    const order = `orders/${this.#jobs}`;
    const txn: TxnCommand = {
      op: 'txn',
      checks: [{ key: order, revision: 0 }],
      ops: [
        { op: 'set', key: order, value: Buffer.from(order) },
        ...inputs.map(({ id: _, ...job }) => ({ op: 'enqueue' as const, key: QUEUE, ...job })),
      ],
    };
    const command = random.chance(0.5) ? txn : ({ op: 'enqueue', key: QUEUE, jobs: inputs } as const);
    this.#persist(
      (service) => service.update(command),
      (result) => {
        if (result.status === 'enqueued' && result.jobs.some(({ duplicate }) => duplicate))
          this.#reached('refused a duplicate');
        this.#acknowledged.push(...names);
        this.#produce();
      },
    );
  }

  #claim(): void {
    const ttlMs = this.#phase === 'drain' ? 2000 : this.#random.integer(20, 200);
    const command = { op: 'claim', key: QUEUE, limit: this.#random.integer(1, 8), ttlMs } as const;
    this.#persist(
      (service) => service.update(command),
      ({ revision: claim, jobs, more }) => {
        for (const { record, value } of jobs) {
          const job = decodeJob(record);
          invariant(job !== undefined, 'a claim has returned something that is no job');
          if (job.error?.includes('claim ended') === true)
            this.#reached('claimed again after a claim had ended');
          this.#handle({ ...(JSON.parse(value.toString()) as Transfer), id: job.id, claim });
        }
        // Today's nodes don't see waiting jobs in a state of format 6, so a wait would not end.
        const isOlder = this.#cluster.leader()?.node?.store.hasFeature('jobRecords') === false;
        if (more || isOlder) this.#claim();
        else this.#wait();
      },
    );
  }

  #wait(): void {
    this.#persist(
      (service) => service.waitForJobs({ key: QUEUE, waitMs: WAIT_MS }),
      (isReady) => {
        if (isReady) {
          this.#reached('woke a worker');
          this.#claim();
        } else this.#wait();
      },
    );
  }

  #handle(receipt: Receipt): void {
    const random = this.#random;
    const { id, claim } = receipt;
    const settle = (job: JobAction, then?: () => void): void =>
      this.#persist((service) => service.update({ op: 'settle', key: QUEUE, jobs: [job] }), then);
    const roll = this.#phase === 'drain' ? 1 : random.between(0, 1);
    if (roll < 0.1) settle({ action: 'fail', id, claim, error: 'it has thrown' });
    else if (roll < 0.15) settle({ action: 'release', id, claim });
    else if (roll < 0.25) settle({ action: 'extend', id, claim, ttlMs: 100 }, () => this.#complete(receipt));
    else if (roll < 0.4) this.#cluster.world.after(random.between(50, 500), () => this.#complete(receipt));
    else this.#complete(receipt);
  }

  #complete(receipt: Receipt): void {
    const { id, claim, name = id, from, to, amount } = receipt;
    const txn: TxnCommand = {
      op: 'txn',
      checks: [],
      ops: [
        { op: 'increment', key: from, by: -amount },
        { op: 'increment', key: to, by: amount },
        { op: 'set', key: `receipts/${name}`, value: encode(receipt) },
        { op: 'complete', key: QUEUE, id, claim },
      ],
    };
    this.#persist(
      (service) => service.update(txn),
      () =>
        this.#reached(
          name === id && id.startsWith(SCHEDULE) ? 'completed a job of the schedule' : 'completed',
        ),
    );
  }

  #retryDead(): void {
    this.#persist(
      async (service) => {
        const dead = [...this.#ledger.openJobs.values()].filter(({ state }) => state === 'dead');
        const jobs = dead.map(({ id }) => ({ action: 'retry', id }) as const);
        return jobs.length === 0 ? [] : (await service.update({ op: 'settle', key: QUEUE, jobs })).jobs;
      },
      (jobs) => {
        if (jobs.some(({ state }) => state === 'waiting')) this.#reached('retried a dead job');
        this.#retryDead();
      },
    );
  }

  /** Asks one node after another, until one answers or the phase ends. */
  #persist<T>(ask: (service: StoreService) => Promise<T>, then?: (value: T) => void): void {
    const { world, network, hostList } = this.#cluster;
    const [random, phase] = [this.#random, this.#phase];
    const parts = { world, network, random, name: 'client', pace: PACE, timeout: [0.01, 0.2] } as const;
    const take = (answer: Answer<T>): void => {
      if (this.#phase !== phase) return;
      if (answer.type === 'done') then?.(answer.value);
      else if (answer.type === 'failed' && answer.code === 'job-lost')
        this.#reached('refused a worker that had lost its job');
      else this.#persist(ask, then);
    };
    world.after(random.between(0, THINK_MS), () => {
      if (this.#phase === phase && phase !== 'recovery') exchange(parts, random.pick(hostList), ask, take);
    });
  }

  #reached(what: QueueCase): void {
    this.cases.set(what, (this.cases.get(what) ?? 0) + 1);
  }
}
