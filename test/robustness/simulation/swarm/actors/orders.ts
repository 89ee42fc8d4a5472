/**
 * Workers run the steps of a shop. They throw, hang, are paused or closed, and die. Still each step
 * must commit exactly once, the model must agree throughout, and no worker may get stuck.
 */

import { KVError } from '../../../../../client/errors.js';
import type { Worker } from '../../../../../client/operations/queues/worker/types.js';
import { invariant } from '../../../../../raft/invariant.js';
import { ModelChecker } from '../../jobs/model-checker.js';
import { findFaults, handleOrder, placeOrder, shipOrder, type Step } from '../../jobs/shop.js';
import type { Actor, ActorContext } from '../actor.js';
import { makePausable } from '../pause.js';

const ORDERS = 12;
const ORDERING_MS = 800;
const WORKERS = 3;
/** For this long, workers fail in all their ways. */
const FAILURES_MS = 2000;
const RETRY_MS = 200;

export const orders: Actor = {
  name: 'orders',
  weight: 0.4,
  cases: [
    'killed a worker',
    'closed a worker',
    'paused a worker',
    'retried a dead order',
    'claimed a suspect',
    'woken by a message',
    'orders with each step exactly once',
  ],
  run: (context) => new Orders(context).run(),
};

class Orders {
  readonly #context: ActorContext;
  readonly #checker: ModelChecker;
  readonly #workers = new Set<Worker>();
  #clients = 0;
  #shipped = 0;
  #calls = 0;
  #isStopped = false;

  constructor(context: ActorContext) {
    const { prefix, swarm } = context;
    this.#context = context;
    this.#checker = new ModelChecker(`${prefix}queues/orders/`, (what) => context.reached(what), prefix);
    swarm.ledger.follow((entry) => this.#checker.apply(entry));
  }

  async run(): Promise<void> {
    const context = this.#context;
    await context.sleepUntilFaults();
    for (let count = 0; count < WORKERS; count += 1) this.#startWorker();
    void context.sleep(FAILURES_MS).then(() => (this.#isStopped = true));
    await Promise.all([this.#runShop(), context.until('an order', () => this.#isStopped && this.#isDone())]);
    const faults = findFaults(new Map(context.swarm.ledger.list(context.prefix)), ORDERS);
    invariant(faults.length === 0, `a step does not commit once: ${faults.join('; ')}`);
    this.#checker.checkEnd();
    // One worker could have finished all orders. Any other that hangs in a job can't be closed.
    for (const worker of this.#workers) void worker.close().then(() => this.#workers.delete(worker));
    await context.until('a worker to close', () => this.#workers.size === 0);
    context.reached('orders with each step exactly once', ORDERS);
  }

  #isDone(): boolean {
    return this.#shipped === ORDERS && this.#checker.openJobs.length === 0;
  }

  async #runShop(): Promise<void> {
    const { random } = this.#context;
    const { kv } = this.#connect();
    const queue = kv.queue('orders');
    const limits = random.pick([{ concurrency: null }, { concurrency: 3 }, { rate: { max: 5, perMs: 100 } }]);
    const buy = async (order: number): Promise<void> => {
      await this.#context.sleep(random.between(0, ORDERING_MS));
      await this.#persist(() => placeOrder(kv, order));
      await this.#context.sleep(random.between(0, 300));
      await this.#persist(() => shipOrder(kv, order));
      this.#shipped += 1;
    };
    const operate = async (): Promise<void> => {
      await this.#persist(() => queue.configure(limits));
      while (!this.#isDone()) {
        await this.#context.sleep(RETRY_MS);
        if ((await this.#persist(() => queue.retryDead())) > 0) this.#context.reached('retried a dead order');
      }
    };
    await Promise.all([operate(), ...Array.from({ length: ORDERS }, (_, order) => buy(order))]);
  }

  #startWorker(): void {
    const { random } = this.#context;
    const { kv, kill, context } = this.#connect();
    const { pause, hold } = makePausable(context, this.#context.swarm.cluster.world);
    const worker = kv.queue('orders').work(
      (job) => {
        const committed = new Set(this.#checker.model.jobs.get(job.id)?.finishedSteps);
        return handleOrder(job, (step) => {
          if (committed.has(step))
            this.#context.swarm.cluster.fail(new Error(`${step} of ${job.id} runs after its commit`));
          if (!this.#isStopped && random.chance(0.03)) {
            this.#context.reached('paused a worker');
            pause(random.between(50, 1000));
          }
          return hold(this.#callService(step));
        });
      },
      { concurrency: random.pick([1, 4, 8]), ttlMs: random.pick([200, 600]), onError: () => undefined },
    );
    this.#workers.add(worker);
    this.#context.swarm.cluster.world.after(random.between(100, 1500), () => {
      if (this.#isStopped) return;
      this.#workers.delete(worker);
      const isKilled = random.chance(0.7);
      this.#context.reached(isKilled ? 'killed a worker' : 'closed a worker');
      if (isKilled) kill();
      else void worker.close({ timeoutMs: 10 }).then(kill);
      this.#startWorker();
    });
  }

  async #callService(step: Step): Promise<string> {
    const { random } = this.#context;
    if (!this.#isStopped) {
      await this.#context.sleep(random.chance(0.05) ? 400 : random.between(0, 10));
      if (random.chance(0.15)) throw new Error(`the service for ${step} is down`);
    }
    return String((this.#calls += 1));
  }

  /** `kill` ends the client without a word to the cluster. */
  #connect() {
    const { random } = this.#context;
    const retry = { attemptTimeoutMs: random.pick([100, 400]), backoffBaseMs: 5, backoffMaxMs: 50 };
    const options = { retry, timeoutMs: random.pick([300, 2000]), autoPipeline: random.chance(0.7) };
    const process = this.#context.tenant.connect(`shop${(this.#clients += 1)}`, options);
    process.isUnreliable = true;
    const kv = process.kv.namespace(this.#context.prefix);
    return { kv, kill: () => process.kill(), context: process.namespace.context };
  }

  async #persist<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof KVError) || ['InternalError', 'InvalidArgumentError'].includes(error.name))
          throw error;
        await this.#context.sleep(RETRY_MS);
      }
    }
  }
}
