/**
 * Runs a few generated handlers on one queue, while workers are killed or closed and jobs are
 * cancelled. It uses only the public API, so it runs on any cluster.
 */

import type { Job, KVClient, Worker, WorkerCloseOptions } from 'quorumkv';
import { Random } from '../../../../apps/testing/random.js';
import { Program, type Mode, type Scene } from './program.js';

export const JOBS_PER_TRIAL = 20;
/** By seed, in turn. Only with a single slot is one too many soon noticed. */
const CONCURRENCIES = [10, 3, 10, 1];

/** The time limits end the grace of the handlers, or cut their steps off. */
const CLOSES: readonly WorkerCloseOptions[] = [{}, {}, { timeoutMs: 10 }, { timeoutMs: 100 }];

export interface Surroundings {
  connect(): KVClient;
  sleep(ms: number): Promise<unknown>;
  readonly ttlMs: number;
  readonly idleMs: number;
}

interface Process {
  readonly client: KVClient;
  readonly worker: Worker;
  /** The runs whose work counts against the concurrency, each with the number of its parts. */
  readonly busy: Map<Job, number>;
  isKilled: boolean;
  /** Whether it closes with a time limit, which may end a run during a look-up. */
  isHurried?: boolean;
}

export class Trial {
  readonly #faults = new Set<string>();
  readonly #random: Random;
  readonly #mode: Mode;
  readonly #concurrency: number;
  readonly #around: Surroundings;
  readonly #client: KVClient;
  readonly #queue;
  readonly #children;
  /** The id of the child of each call. */
  readonly #childIds = new Map<string, string>();
  readonly #programs: Program[];
  readonly #ways = new Map<string, string>();
  readonly #calls = new Map<string, number>();
  /** By job: the step that it has undone, until the job is retried. */
  readonly #undone = new Map<string, { readonly name: string; readonly isQuoted: boolean }>();
  readonly #cancelled = new Set<string>();
  /** The runs whose function of `defer` has yet to be called. */
  readonly #holders = new Map<Job, Process>();
  readonly #strikes: number[];
  readonly #tasks: Promise<unknown>[] = [];
  #ticks = 0;
  #process: Process | undefined;

  constructor(seed: number, mode: Mode, around: Surroundings) {
    const random = (this.#random = new Random(seed));
    [this.#mode, this.#around, this.#client] = [mode, around, around.connect()];
    this.#concurrency = CONCURRENCIES[seed % CONCURRENCIES.length]!;
    this.#queue = this.#client.queue(`seed ${seed}`, { maxAttempts: 12, backoffMs: 5, backoffMaxMs: 5 });
    this.#children = this.#client.queue(`children ${seed}`, { maxAttempts: 1 });
    this.#programs = Array.from({ length: JOBS_PER_TRIAL }, () => new Program(random, mode));
    this.#strikes = Array.from({ length: random.integer(0, 8) }, () => random.integer(1, 250));
  }

  async start(): Promise<void> {
    const atomic = this.#client.atomic();
    const messages = this.#programs.flatMap((program, id) =>
      [...program.messages].map(([name, ms]) => ({ id: String(id), name, ms })),
    );
    for (const id of this.#programs.keys()) atomic.enqueue(this.#queue, '', { id: String(id) });
    for (const { id, name, ms } of messages) if (ms === 0) atomic.send(this.#queue, id, name, name);
    await atomic.commit();
    if (this.#mode === 'declared')
      this.#children.work((job) => this.#runChild(job), { concurrency: 4, onError: () => undefined });
    this.#startProcess();
    for (const { id, name, ms } of messages)
      if (ms > 0) this.#tasks.push(this.#around.sleep(ms).then(() => this.#queue.send(id, name, name)));
  }

  /** It also retries the jobs that are rightly dead. */
  async isOver(): Promise<boolean> {
    const { waiting, delayed, active, dead } = await this.#queue.stats();
    let open = waiting + delayed + active;
    for (const [id, { name, isQuoted }] of dead > 0 ? this.#undone : []) {
      if ((await this.#queue.get(id))?.state !== 'dead') continue;
      this.#undone.delete(id);
      await this.#queue.retry(id, isQuoted ? { resetSteps: [name] } : {});
      open += 1;
    }
    return open === 0;
  }

  /** Resolves with what has gone wrong. */
  async finish(): Promise<string[]> {
    for (const id of this.#programs.keys()) {
      const { state, error = '' } = (await this.#queue.get(String(id))) ?? { state: 'completed' };
      if (state !== 'completed' && state !== 'cancelled')
        this.#report(String(id), `is stranded as ${state} ${error}`);
    }
    await this.#process?.client.close();
    for (const [{ id }, { isKilled }] of this.#faults.size === 0 ? this.#holders : [])
      if (!isKilled) this.#report(id, 'has never released what it had deferred');
    if (this.#faults.size === 0) await Promise.all(this.#tasks);
    await this.#client.close();
    return [...this.#faults];
  }

  #report(id: string, fault: string): void {
    this.#faults.add(
      `${this.#queue.name}, ${this.#mode}: job ${id} ${fault}\n  ${this.#programs[Number(id)]?.main.text}`,
    );
  }

  #startProcess(): void {
    const client = this.#around.connect();
    const { ttlMs, idleMs } = this.#around;
    const worker = client.queue(this.#queue.name).work((job) => this.#handle(job, own), {
      ...{ concurrency: this.#concurrency, ttlMs, ...(this.#mode === 'declared' && { idleMs }) },
      onError: (error, job) => {
        if (job !== undefined && !/declined|is lost/.test(String(error)))
          this.#report(job.id, `has got ${String(error)}`);
      },
    });
    const own: Process = (this.#process = { client, worker, busy: new Map(), isKilled: false });
  }

  async #runChild(child: Job): Promise<string> {
    const [id, name, ms, dies] = JSON.parse(child.value) as [string, string, number, boolean];
    const earlier = this.#childIds.get(id + name);
    this.#childIds.set(id + name, child.id);
    if (earlier !== undefined && (earlier !== child.id || !dies))
      this.#report(id, `has called ${name} twice`);
    if (this.#undone.get(id)?.name === name) this.#report(id, `has run ${name} after undoing it`);
    await this.#around.sleep(ms);
    if (dies && earlier === undefined) throw new Error('declined');
    return name;
  }

  #strike(id: string, own: Process): void {
    const kind = this.#random.pick(['kill', 'kill', 'close', 'close', 'cancel']);
    if (kind === 'cancel') {
      this.#cancelled.add(id);
      this.#tasks.push(this.#queue.cancel(id));
    } else if (own === this.#process) {
      own.isKilled = kind === 'kill';
      const { timeoutMs } = this.#random.pick(CLOSES);
      own.isHurried = timeoutMs !== undefined;
      const closed = own.isKilled ? undefined : own.worker.close({ timeoutMs });
      this.#tasks.push(closed?.then(() => own.client.close()) ?? own.client.close());
      this.#startProcess();
    }
  }

  async #handle(job: Job, own: Process): Promise<void> {
    const { id } = job;
    const run = { isReleased: false, hasEnded: false };
    this.#holders.set(job, own);
    job.defer(() => (run.isReleased = this.#holders.delete(job)));
    const tick = (): void => {
      if (!this.#strikes.includes((this.#ticks += 1))) return;
      this.#tasks.push(
        this.#around.sleep(this.#random.pick([0, 1, 3, 10])).then(() => this.#strike(id, own)),
      );
    };
    const pause = async (ms: number): Promise<void> => {
      tick();
      if (ms > 0) await this.#around.sleep(ms);
      if (own.isKilled) await new Promise(() => undefined);
    };
    const occupy = async (ms: number): Promise<void> => {
      if (!run.hasEnded) own.busy.set(job, (own.busy.get(job) ?? 0) + 1);
      if (
        [...own.busy].filter(([{ signal }, count]) => count > 0 && !signal.aborted).length > this.#concurrency
      )
        this.#report(id, 'has exceeded the concurrency');
      await pause(ms);
      if (!run.hasEnded) own.busy.set(job, (own.busy.get(job) ?? 0) - 1);
    };
    const scene: Scene = {
      job,
      tick,
      call: (name, ...plan) => (tick(), job.call(name, this.#children, JSON.stringify([id, name, ...plan]))),
      send: (name) => this.#queue.send(id, name),
      undo: (name, isQuoted) => {
        this.#undone.set(id, { name, isQuoted });
        tick();
      },
      lookUp: async () => {
        await (this.#mode === 'declared' ? occupy : pause)(this.#random.pick([1, 5, 40, 80]));
        if (run.hasEnded || this.#mode === 'hidden' || own.isHurried) return;
        if (run.isReleased) this.#report(id, 'has used what defer had released');
      },
      work: async (name, ms) => {
        if (this.#undone.get(id)?.name === name) this.#report(id, `has run ${name} after undoing it`);
        const earlier = this.#calls.get(id + name) ?? 0;
        this.#calls.set(id + name, earlier + 1);
        await occupy(ms);
        return earlier;
      },
      choose: (choice, way) => {
        const first = this.#ways.get(id + choice) ?? way;
        this.#ways.set(id + choice, first);
        if (way !== first) this.#report(id, `has changed its way at ${choice}, from ${first} to ${way}`);
        tick();
      },
    };
    try {
      await this.#programs[Number(id)]?.main.run(scene);
    } catch (error) {
      if (error === job.signal.reason && !this.#cancelled.has(id))
        this.#report(id, `has reached its catch with ${String(error)}, though it goes on`);
      throw error;
    } finally {
      run.hasEnded = true;
      own.busy.delete(job);
    }
  }
}
