/**
 * The workload `jobs`: clients send random commands about a few ids and groups, so that these
 * collide in every state. Workers go on using claims that have ended. The model judges each result.
 */

import { JOB_STATES } from '../../../../api/queues.js';
import type { QueueSettings } from '../../../../api/types/queues.js';
import type { TxnCommand, Update } from '../../../../state-machine/command.js';
import type { ClaimRef, JobAction, JobInput, JobOp } from '../../../../state-machine/queues/command.js';
import { JOB_INLINE_BYTES_MAX, decodeJob, encodeSettings } from '../../../../state-machine/queues/records.js';
import { invariant } from '../../../../raft/invariant.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Random } from '../../../../apps/testing/random.js';
import { exchange } from '../workload/exchange.js';
import { ModelChecker } from './model-checker.js';

const key = 'queues/jobs/';
const CLIENTS = 3;
const THINK_MS = 50;
const DRAIN_MS = 30_000;
const PACE = { requestTimeoutMs: 1500 };
const GROUPS = ['g', 'g1', 'h'];
const NAMES = ['a', 'b'];
const CALLS = ['c', 'd'];
/** Clients choose among the latest claims. */
const CLAIMS_MAX = 5;

function configure(settings: QueueSettings): TxnCommand {
  return { op: 'txn', checks: [], ops: [{ op: 'set', key, value: encodeSettings(settings) }] };
}

export class JobsWorkload {
  readonly cases = new Map<string, number>();
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  readonly #checker = new ModelChecker(key, (what) => this.cases.set(what, (this.cases.get(what) ?? 0) + 1));
  readonly #ids: number;
  readonly #groupShare: number;
  readonly #perMs: number;
  readonly #parentShare: number;
  #claims: ClaimRef[] = [];
  #phase: 'faults' | 'recovery' | 'drain' = 'faults';
  #values = 0;

  constructor(cluster: SimulatedCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
    this.#ids = random.pick([6, 15, 40]);
    this.#groupShare = random.pick([0.3, 0.6, 0.9]);
    this.#perMs = random.pick([100, 300]);
    this.#parentShare = random.pick([0, 0.4]);
    cluster.oracle.onCommitted = (entry) => this.#checker.apply(entry);
  }

  start(): void {
    for (let count = 0; count < CLIENTS; count += 1) this.#keepSending(() => this.#drawCommand());
  }

  stop(): void {
    this.#phase = 'recovery';
  }

  /** On the healed cluster, a worker that makes no mistakes must get every job. */
  async checkDisks(): Promise<void> {
    this.#phase = 'drain';
    this.#keepSending(() => this.#drawDrainCommand());
    const checker = this.#checker;
    const isEmpty = await this.#cluster.run(
      this.#cluster.world.nowMs + DRAIN_MS,
      () => checker.openJobs.length === 0,
    );
    invariant(isEmpty, `jobs are left behind: ${checker.openJobs.join(', ')}`);
    checker.checkEnd();
  }

  #drawDrainCommand(): Update {
    const { model, values } = this.#checker;
    if (values.get(key)) return configure({});
    const stuck = [
      ...model.list('dead'),
      ...model.list('delayed').filter(({ deadline }) => deadline === Infinity),
    ];
    const jobs = [
      ...this.#claims.splice(0).map((claim): JobAction => ({ action: 'complete', ...claim })),
      ...stuck.map(({ id }): JobAction => ({ action: 'retry', id })),
    ];
    return jobs.length > 0
      ? { op: 'settle', key, jobs }
      : { op: 'claim', key, limit: CLAIMS_MAX, ttlMs: 1000 };
  }

  #drawCommand(): Update {
    const random = this.#random;
    const own = random.chance(this.#parentShare) ? this.#drawParentCommand() : undefined;
    if (own !== undefined) return own;
    const roll = random.next();
    if (roll < 0.002) return { op: 'delete-prefix', prefix: key };
    if (roll < 0.008) return { op: 'drain', queue: key, delayed: random.chance(0.5) };
    if (roll < 0.06) return configure(this.#drawSettings());
    if (roll < 0.2) return { op: 'enqueue', key, jobs: this.#drawSome(() => this.#drawJob()) };
    if (roll < 0.45) return { op: 'settle', key, jobs: this.#drawSome(() => this.#drawAction()) };
    if (roll < 0.7) return this.#drawTransaction();
    const worker = random.chance(0.8) && { worker: 'w', busy: random.chance(0.3) };
    return { op: 'claim', key, limit: random.integer(1, 4), ttlMs: random.pick([20, 100, 400]), ...worker };
  }

  /** Leads a parent through calls, waits, its death and a retry, which chance would rarely do. */
  #drawParentCommand(): Update | undefined {
    const random = this.#random;
    const { children, model } = this.#checker;
    const jobs = [
      ...children.parents,
      ...model
        .list('active')
        .slice(0, 1)
        .map((job) => ({ job, hasFailed: false })),
    ];
    if (jobs.length === 0) return undefined;
    const { job, hasFailed } = random.pick(jobs);
    const { id, claim, state } = job;
    const settle = (action: JobAction): Update => ({ op: 'settle', key, jobs: [action] });
    if (state === 'waiting') return { op: 'claim', key, limit: 8, ttlMs: 400 };
    if (state === 'dead') return settle({ action: 'retry', id });
    if (state !== 'active') return undefined;
    if (hasFailed) return settle({ action: 'fail', id, claim, isFinal: true });
    if (job.hasSteps && random.chance(0.4)) return settle({ action: 'snooze', id, claim, wakeOn: CALLS });
    return { op: 'txn', checks: [], ops: this.#drawCalls({ id, claim }) };
  }

  #drawCalls(claim: ClaimRef): JobOp[] {
    const { id, replace, dedupe, ...child } = this.#drawJob();
    const names = CALLS.slice(this.#random.integer(0, 1));
    return names.map((name) => ({ op: 'call', key, ...claim, name, child: { key, ...child } }));
  }

  #drawSettings(): QueueSettings {
    const random = this.#random;
    return {
      ...(random.chance(0.5) && { concurrency: random.integer(1, 5) }),
      ...(random.chance(0.5) && { rate: { max: random.integer(1, 6), perMs: this.#perMs } }),
      ...(random.chance(0.1) && { paused: true }),
    };
  }

  #drawJob(): JobInput {
    const job = this.#drawOptions();
    const mayGoFirst = job.delayMs === 0 && (job.group ?? job.dedupe) === undefined;
    return mayGoFirst && this.#random.chance(0.3) ? { ...job, lifo: true } : job;
  }

  #drawOptions(): JobInput {
    const random = this.#random;
    return {
      value: this.#drawValue(),
      delayMs: random.pick([0, 0, 0, 10, 100]),
      keepIdMs: random.pick([0, 100]),
      maxAttempts: random.integer(1, 4),
      backoffMs: random.pick([0, 20]),
      backoffMaxMs: 60,
      ...(random.chance(0.75)
        ? { id: this.#drawId(), ...(random.chance(0.3) && { replace: true }) }
        : random.chance(0.7) && { dedupe: { key: random.pick(NAMES), keepLast: random.chance(0.7) } }),
      ...(random.chance(0.3) && { keepDeadMs: 150 }),
      ...(random.chance(this.#groupShare) && { group: random.pick(GROUPS) }),
      ...(random.chance(0.3) && { priority: random.pick([-1, 1, 300]) }),
      ...(random.chance(0.5) && { runTimeoutMs: random.pick([10, 50]) }),
      ...(random.chance(0.4) && { keepResultMs: 200 }),
    };
  }

  #drawAction(): JobAction {
    const random = this.#random;
    const children = this.#checker.model.list(...JOB_STATES).filter(({ onEnd }) => onEnd !== undefined);
    if (random.chance(0.3)) {
      const id = children.length > 0 && random.chance(0.3) ? random.pick(children).id : this.#drawId();
      return { action: random.pick(['retry', 'retry', 'remove', 'cancel']), id };
    }
    const claim = this.#drawClaim();
    return random.pick<JobAction>([
      { ...claim, action: 'complete', result: this.#drawValue() },
      { ...claim, action: 'fail', error: 'it has thrown', isFinal: random.chance(0.2) },
      { ...claim, action: 'extend', ttlMs: 100 },
      { ...claim, action: 'release' },
      { ...claim, action: 'progress', progress: '1' },
      { ...claim, action: 'snooze', delayMs: random.pick([0, 50]) },
      {
        ...claim,
        action: 'snooze',
        wakeOn: [...NAMES.slice(random.integer(0, 1)), ...CALLS],
        ...(random.chance(0.7) && { delayMs: 200 }),
      },
    ]);
  }

  /** Its increment shows whether it has taken effect. */
  #drawTransaction(): TxnCommand {
    const random = this.#random;
    const claim = this.#drawClaim();
    const own = random.pick<JobOp[]>([
      [],
      this.#drawCalls(claim),
      [{ op: 'complete', key, ...claim }],
      [{ op: 'step', key, ...claim, name: random.pick(NAMES), ...(random.chance(0.2) && { pending: true }) }],
    ]);
    const others = this.#drawSome((): JobOp => {
      if (random.chance(0.1)) return { op: 'cancel', key, id: this.#drawId() };
      if (random.chance(0.3)) return { op: 'enqueue', key, ...this.#drawJob() };
      return { op: 'send', key, id: this.#drawId(), name: random.pick(NAMES) };
    });
    return { op: 'txn', checks: [], ops: [{ op: 'increment', key: 'effects', by: 1 }, ...own, ...others] };
  }

  #drawSome<T>(draw: () => T): T[] {
    return Array.from({ length: this.#random.pick([1, 1, 2, 4]) }, draw);
  }

  /** Often that of a job that has started, where most can go wrong. */
  #drawId(): string {
    const random = this.#random;
    const jobs = this.#checker.model.list('active', 'delayed', 'dead');
    const started = jobs.filter(({ claim, input }) => claim > 0 && input.id !== undefined);
    return started.length > 0 && random.chance(0.4)
      ? random.pick(started).id
      : `j${random.integer(1, this.#ids)}`;
  }

  #drawClaim(): ClaimRef {
    const held = this.#checker.model.list('active').map(({ id, claim }) => ({ id, claim }));
    if (held.length > 0 && this.#random.chance(0.6)) return this.#random.pick(held);
    return this.#claims.length > 0 ? this.#random.pick(this.#claims) : { id: 'j1', claim: 1 };
  }

  #drawValue(): Buffer {
    return Buffer.from(
      `v${(this.#values += 1)}`.padEnd(this.#random.chance(0.1) ? JOB_INLINE_BYTES_MAX + 1 : 0),
    );
  }

  /** Sends one command after another, until the phase ends. */
  #keepSending(draw: () => Update, phase = this.#phase): void {
    const { world, network, hostList } = this.#cluster;
    const random = this.#random;
    const parts = { world, network, random, name: 'client', pace: PACE, timeout: [0.01, 0.2] } as const;
    world.after(random.between(0, THINK_MS), () => {
      if (this.#phase !== phase) return;
      const command = draw();
      const host = (random.chance(0.8) ? this.#cluster.leader() : undefined) ?? random.pick(hostList);
      exchange(
        parts,
        host,
        (service) => service.update(command),
        (answer) => {
          if (answer.type === 'done' && answer.value.status === 'claimed') {
            const { jobs, revision: claim } = answer.value;
            const claims = jobs.map(({ record }) => ({ id: decodeJob(record)?.id ?? '', claim }));
            this.#claims = [...this.#claims, ...claims].slice(-CLAIMS_MAX);
          }
          this.#keepSending(draw, phase);
        },
      );
    });
  }
}
