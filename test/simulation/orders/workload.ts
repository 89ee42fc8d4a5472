/**
 * The workload `orders`: real workers of the SDK run the steps of a shop. They throw, hang, are
 * paused or closed, and die. Still each step must commit exactly once, the model must agree
 * throughout, and no worker may get stuck.
 */

import { KVClient } from '../../../client/client.js';
import { KVError } from '../../../client/errors.js';
import type { Worker } from '../../../client/operations/queues/worker/types.js';
import { invariant } from '../../../raft/invariant.js';
import { createNamespace } from '../../../apps/testing/client.js';
import type { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import type { Random } from '../../../apps/testing/random.js';
import { ModelChecker } from '../jobs/model-checker.js';
import { makePausable } from './pause.js';
import { findFaults, handleOrder, placeOrder, shipOrder, type Step } from './shop.js';

const ORDERS = 12;
const ORDERING_MS = 800;
const WORKERS = 3;
const DRAIN_MS = 60_000;
const RETRY_MS = 200;

/** What the runs must reach, or they would prove nothing. */
export const ORDER_CASES = [
  'killed a worker',
  'closed a worker',
  'paused a worker',
  'retried a dead order',
  'claimed a suspect',
  'woken by a message',
  'orders with each step exactly once',
] as const;

export class OrdersWorkload {
  readonly cases = new Map<string, number>();
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  readonly #checker = new ModelChecker('queues/orders/', (what) => this.#reached(what));
  /** Kept: a client that is garbage-collected stops its timers, which would change the run. */
  readonly #clients: KVClient[] = [];
  readonly #workers = new Set<Worker>();
  #shipped = 0;
  #calls = 0;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
    cluster.oracle.onCommitted = (entry) => this.#checker.apply(entry);
  }

  start(): void {
    for (let count = 0; count < WORKERS; count += 1) this.#startWorker();
    this.#runShop().catch((error: unknown) => this.#cluster.fail(error));
  }

  /** The workers that are left go on. */
  stop(): void {
    this.#isStopped = true;
  }

  async checkDisks(): Promise<void> {
    const checker = this.#checker;
    const isDone = await this.#cluster.run(this.#cluster.world.nowMs + DRAIN_MS, () => this.#isDone());
    invariant(isDone, `orders are left behind: ${checker.openJobs.join(', ')}`);
    const faults = findFaults(checker.values, ORDERS);
    invariant(faults.length === 0, faults.join('; '));
    checker.checkEnd();
    await this.#closeWorkers();
    this.cases.set('orders with each step exactly once', ORDERS);
  }

  /** One worker could have finished all orders. Any other that hangs in a job can't be closed. */
  async #closeWorkers(): Promise<void> {
    const workers = this.#workers;
    for (const worker of workers) void worker.close().then(() => workers.delete(worker));
    const hasEnded = await this.#cluster.run(this.#cluster.world.nowMs + DRAIN_MS, () => workers.size === 0);
    invariant(hasEnded, `${workers.size} workers are stuck`);
  }

  #isDone(): boolean {
    return this.#shipped === ORDERS && this.#checker.openJobs.length === 0;
  }

  async #runShop(): Promise<void> {
    const random = this.#random;
    const { kv } = this.#connect();
    const queue = kv.queue('orders');
    const limits = random.pick([{ concurrency: null }, { concurrency: 3 }, { rate: { max: 5, perMs: 100 } }]);
    const buy = async (order: number): Promise<void> => {
      await this.#sleep(random.between(0, ORDERING_MS));
      await this.#persist(() => placeOrder(kv, order));
      await this.#sleep(random.between(0, 300));
      await this.#persist(() => shipOrder(kv, order));
      this.#shipped += 1;
    };
    const operate = async (): Promise<void> => {
      await this.#persist(() => queue.configure(limits));
      while (!this.#isDone()) {
        await this.#sleep(RETRY_MS);
        if ((await this.#persist(() => queue.retryDead())) > 0) this.#reached('retried a dead order');
      }
    };
    await Promise.all([operate(), ...Array.from({ length: ORDERS }, (_, order) => buy(order))]);
  }

  #startWorker(): void {
    const random = this.#random;
    const { kv, kill, context } = this.#connect();
    const { pause, hold } = makePausable(context, this.#cluster.world);
    const worker = kv.queue('orders').work(
      (job) => {
        const committed = new Set(this.#checker.model.jobs.get(job.id)?.finishedSteps);
        return handleOrder(job, (step) => {
          if (committed.has(step))
            this.#cluster.fail(new Error(`${step} of ${job.id} runs after its commit`));
          if (!this.#isStopped && random.chance(0.03)) {
            this.#reached('paused a worker');
            pause(random.between(50, 1000));
          }
          return hold(this.#callService(step));
        });
      },
      { concurrency: random.pick([1, 4, 8]), ttlMs: random.pick([200, 600]), onError: () => undefined },
    );
    this.#workers.add(worker);
    this.#cluster.world.after(random.between(100, 1500), () => {
      if (this.#isStopped) return;
      this.#workers.delete(worker);
      const isKilled = random.chance(0.7);
      this.#reached(isKilled ? 'killed a worker' : 'closed a worker');
      if (isKilled) kill();
      else void worker.close({ timeoutMs: 10 }).then(kill);
      this.#startWorker();
    });
  }

  async #callService(step: Step): Promise<string> {
    const random = this.#random;
    if (!this.#isStopped) {
      await this.#sleep(random.chance(0.05) ? 400 : random.between(0, 10));
      if (random.chance(0.15)) throw new Error(`the service for ${step} is down`);
    }
    return String((this.#calls += 1));
  }

  /** `kill` ends the client without a word to the cluster. */
  #connect() {
    const random = this.#random;
    const retry = { attemptTimeoutMs: random.pick([100, 400]), backoffBaseMs: 5, backoffMaxMs: 50 };
    const options = { retry, timeoutMs: random.pick([300, 2000]), autoPipeline: random.chance(0.7) };
    const namespace = createNamespace<string>(
      `c${this.#clients.length + 1}`,
      this.#cluster,
      random.fork(),
      options,
    );
    const kv = new KVClient(namespace);
    this.#clients.push(kv);
    const kill = (): void => {
      namespace.context.transport.destroy();
      void kv.close();
    };
    return { kv, kill, context: namespace.context };
  }

  async #persist<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof KVError) || ['InternalError', 'InvalidArgumentError'].includes(error.name))
          throw error;
        await this.#sleep(RETRY_MS);
      }
    }
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#cluster.world.after(ms, resolve));
  }

  #reached(what: string): void {
    this.cases.set(what, (this.cases.get(what) ?? 0) + 1);
  }
}
