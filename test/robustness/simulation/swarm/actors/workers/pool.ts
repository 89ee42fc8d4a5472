/**
 * The workers of a queue, which are closed, die and are replaced. These rules hold for their runs:
 *
 * - A claim runs out only after an outage, a timeout or a death. A death costs no more jobs than
 *   the worker has slots, and may claim ahead.
 * - Once a worker has closed, it holds no job that it has started, so its process may end.
 * - Jobs start in the order of their claims, and no more run at a time than there are slots.
 * - No error of the SDK reaches the `catch` of a job that goes on.
 * - Each function of `defer` is called once, unless its process dies.
 * - A worker with one slot takes its next job as if the last one had ended first.
 */

import { JOB_LABEL_LENGTH_MAX } from '../../../../../../api/queues.js';
import { codecs } from '../../../../../../client/codec.js';
import { KVError } from '../../../../../../client/errors.js';
import { UnrecoverableError } from '../../../../../../client/operations/queues/unrecoverable-error.js';
import type {
  Job,
  JobAttempt,
  Worker,
  WorkerCloseOptions,
  WorkOptions,
} from '../../../../../../client/operations/queues/worker/types.js';
import type { ActorContext } from '../../actor.js';
import { EXCUSES, mayHaveFailed, mayHaveRunOut } from '../../checks/excuses.js';
import type { ClientProcess } from '../../client-process.js';
import { OPTIONS, drawOptions } from '../../draws/options.js';
import { drawNear, drawText } from '../../draws/ranges.js';
import {
  PlannedError,
  type Repertoire,
  type Run,
  type Script,
  drawRepertoire,
  drawScript,
  never,
  playActs,
  playEnd,
} from './handler.js';
import { type ClaimRecord, type JobHistory, JobLedger } from './job-ledger.js';

/** A run of a seed waits for no longer claim or timeout to end. */
const WAIT_MS_MAX = 7000;
const DEATHS_MAX = 5;
/** After the time limit of a close, the results have this long in the priority lane. */
const RELEASE_MS = 400;
/** With this `ttlMs` for each job that runs, all renewals fit into the priority lane. */
const LANE_TTL_MS = 200;

export interface Load extends Pick<WorkOptions, 'concurrency' | 'prefetch'> {
  /** The jobs that are enqueued together. */
  readonly atOnce: number;
}

/** A handler has just ended a job of a group. */
interface End {
  readonly job: JobHistory;
  readonly claim: ClaimRecord;
  /** The waiting jobs of that group. */
  readonly successors: readonly JobHistory[];
  readonly isCommit: boolean;
}

interface Member {
  readonly process: ClientProcess;
  readonly worker: Worker;
  isClosed: boolean;
  /** Its close has a time limit. */
  hasDeadline?: boolean;
  /** At its death: the claims whose jobs had started, and had to have a slot. */
  started?: ReadonlySet<ClaimRecord>;
  /** Those of them that have run out. */
  losses: number;
  /** The number of the claim whose job it has last begun. */
  lastClaim: number;
  /** The jobs whose handlers have not returned. */
  readonly running: Map<JobHistory, ClaimRecord>;

  lastEnd?: End | undefined;
}

export class Pool {
  /** Of its queue. */
  readonly name: string;
  /** Of the namespace that has the queue, and the keys of its handlers. */
  readonly prefix: string;
  readonly ledger: JobLedger;
  resultBytes = 0;
  readonly #context: ActorContext;
  readonly #options;
  readonly #repertoire: Repertoire;
  readonly #exitShare: number;
  readonly #troubledShare: number;
  readonly #members = new Map<string, Member>();
  readonly #scripts = new Map<string, Script>();
  readonly #cleanups = new Set<{ readonly process: ClientProcess }>();
  readonly #closings: Promise<void>[] = [];
  #deaths = 0;

  constructor(context: ActorContext, name: string, { atOnce, ...given }: Load) {
    const { random, swarm } = context;
    this.prefix = `${context.prefix}${name}/`;
    this.name = name;
    this.#context = context;
    const options = { ...drawOptions(OPTIONS.WorkOptions, random), ...given };
    const { ttlMs = 0, concurrency = 1 } = options;
    const hasBudget = swarm.plan.has('operations-limit') || swarm.plan.has('requests-limit');
    const ttlMsMin = hasBudget ? LANE_TTL_MS * Math.min(concurrency, 2 * atOnce) : 0;
    this.#options = random.show(name, { ...options, ttlMs: Math.max(ttlMs, ttlMsMin) });
    this.#repertoire = random.show('handlers', drawRepertoire(random));
    this.#exitShare = this.ttlMs > WAIT_MS_MAX ? 0 : random.choose('exits', [0, 0.4]);
    this.#troubledShare = random.choose('troubled', [0.2, 0.6, 1]);
    this.ledger = new JobLedger(swarm.ledger, `${this.prefix}queues/${name}/`, (job, claim) =>
      this.#onLoss(job, claim),
    );
  }

  get ttlMs(): number {
    return this.#options.ttlMs;
  }

  get #slots(): number {
    return this.#options.concurrency ?? 1;
  }

  /** Whether an outage may have left a claim that outlasts the run, and holds up other jobs. */
  get mayBeStuck(): boolean {
    const claims = [...this.ledger.jobs.values()].flatMap((job) => job.claims.slice(-1));
    const mayBeOrphan = (claim: ClaimRecord): boolean => {
      const member = this.#members.get(claim.worker);
      return member !== undefined && this.#mayBeOrphan(member, claim);
    };
    return this.ttlMs > WAIT_MS_MAX && claims.some(mayBeOrphan);
  }

  get #ahead(): number {
    return this.#options.prefetch ?? 0;
  }

  start(): void {
    const context = this.#context;
    for (let count = context.random.choose('workers', [1, 1, 2]); count > 0; count -= 1) this.#add();
    if (context.random.choose('closes', [false, context.tenant.isLimited, true]))
      this.#closings.push(context.repeat(2, () => this.#replaceOne()));
  }

  async close(): Promise<void> {
    const context = this.#context;
    const open = [...this.#members.values()].filter(({ isClosed, process }) => !isClosed && process.isAlive);
    await context.waitFor(
      'a worker to close',
      Promise.all([...this.#closings, ...open.map((one) => this.#close(one))]),
    );
    await context.until('a function of defer', () =>
      [...this.#cleanups].every(({ process }) => !process.isAlive),
    );
  }

  #add(): void {
    const { random, tenant } = this.#context;
    const number = this.#members.size + 1;
    // Without deaths, a worker may share its client with other actors.
    const process =
      this.#exitShare > 0 || random.chance(0.5)
        ? tenant.connect(`${this.name}${number}`)
        : this.#context.process;
    const name = drawText(random, `${process.name}#${this.name}${number}`, JOB_LABEL_LENGTH_MAX);
    process.ttlsMs.add(this.ttlMs);
    const queue = process.kv.namespace(this.prefix).queue(this.name, { resultCodec: codecs.string });
    const worker = queue.work((job) => this.#handle(member, job) as Promise<string>, {
      ...this.#options,
      name,
      onError: (error, job) => this.#onError(member, error, job),
    });
    const member: Member = {
      process,
      worker,
      isClosed: false,
      losses: 0,
      lastClaim: 0,
      running: new Map(),
    };
    this.#members.set(name, member);
  }

  async #replaceOne(): Promise<void> {
    const context = this.#context;
    // Only the close of a worker at work can cost a job.
    if (context.random.chance(0.7)) {
      await context.until('a claim', () => !context.isActive || this.ledger.list('active').length > 0);
      if (!context.isActive) return;
    }
    const member = [...this.#members.values()].find(({ isClosed, process }) => !isClosed && process.isAlive);
    if (member === undefined) return;
    if (this.ledger.list('active').length > 0) context.reached('closed a worker at work');
    this.#closings.push(this.#close(member, drawOptions(OPTIONS.WorkerCloseOptions, context.random)));
    this.#add();
  }

  async #close(member: Member, options: WorkerCloseOptions = {}): Promise<void> {
    member.isClosed = true;
    member.hasDeadline = options.timeoutMs !== undefined;
    // A handler may end its process meanwhile.
    await new Promise<void>((resolve, reject) => {
      member.process.onKill.push(resolve);
      member.worker.close(options).then(resolve, reject);
    });
    if (member.process.isAlive) this.#checkReleased(member);
  }

  #checkReleased(member: Member): void {
    const { swarm, nowMs } = this.#context;
    if (member.hasDeadline === true && mayHaveRunOut(swarm, nowMs - RELEASE_MS, RELEASE_MS)) return;
    for (const { id, claims } of this.ledger.list('active')) {
      const claim = claims.at(-1);
      if (claim?.isStarted === true && this.#members.get(claim.worker) === member)
        this.#require(this.#mayBeOrphan(member, claim), `a worker that has closed keeps a job: ${id}`);
    }
  }

  async #handle(member: Member, job: Job<string, string, string>): Promise<unknown> {
    const history = this.ledger.jobs.get(job.id);
    // No code runs in a dead process.
    if (!member.process.isAlive || history === undefined) return '';
    if (this.#ahead === 0 && this.#slots === 1) this.#checkUrgency(member, history);
    const run = this.#createRun(member, job, history);
    const script = this.#scripts.get(job.id) ?? drawScript(this.#context.random, this.#repertoire);
    this.#scripts.set(job.id, script);
    const claim = history.claims.at(-1);
    if (claim !== undefined && this.#members.get(claim.worker) === member)
      this.#noteStart(member, history, claim);
    await playActs(run, script).finally(
      () => member.running.get(history) === claim && member.running.delete(history),
    );
    const isLast = script.end !== 'throw' && script.end !== 'snooze';
    if (isLast && claim !== undefined) this.#noteEnd(member, history, claim, script.end.includes('commit'));
    return playEnd(run, script, ''.padEnd(this.resultBytes));
  }

  #noteEnd(member: Member, job: JobHistory, claim: ClaimRecord, isCommit: boolean): void {
    const { record, claims } = job;
    const { group, state } = record;
    if (group === undefined || state !== 'active' || claim !== claims.at(-1)) return;
    const successors = this.ledger.list('waiting').filter((one) => one.record.group === group);
    if (successors.length > 0) member.lastEnd = { job, claim, successors, isCommit };
  }

  #createRun(member: Member, job: Run['job'], history: JobHistory): Run {
    const { process } = member;
    const context = this.#context;
    const { random, swarm } = context;
    const { runTimeoutMs = Infinity } = history.record;
    const isDrawn = history.claims.length <= 2 && random.chance(this.#troubledShare);
    const isTroubled = (): boolean => isDrawn && context.isActive;
    const mayHang = Math.max(runTimeoutMs, this.ttlMs) <= WAIT_MS_MAX;
    return {
      job,
      random,
      kv: process.kv.namespace(this.prefix),
      isTroubled,
      async work() {
        if (!isTroubled()) return;
        if (mayHang && random.chance(0.6))
          return random.chance(0.6) ? never() : context.sleep(1.1 * runTimeoutMs);
        const limitsMs = random.chance(0.5) ? [runTimeoutMs] : process.limitsMs;
        await context.sleep(drawNear(random, limitsMs, swarm.plan.activeMs / random.pick([2, 50])));
      },
      defer: (cleanup) => this.#defer(process, job, cleanup),
      exit: () => isTroubled() && this.#exit(member),
      undo: (error) =>
        this.#require(
          !process.isAlive || isCancelled(history) || job.attempt >= job.maxAttempts,
          `a catch undoes a job that goes on: ${job.id} gets ${String(error)}`,
        ),
    };
  }

  #defer(process: ClientProcess, job: Run['job'], cleanup: () => unknown): void {
    const pending = { process };
    this.#cleanups.add(pending);
    job.defer(() => {
      this.#require(this.#cleanups.delete(pending), `a function of defer is called twice: in ${job.id}`);
      this.#context.reached('a function of defer was called');
      return cleanup();
    });
  }

  #exit(member: Member): boolean {
    const { process } = member;
    if (this.#deaths === DEATHS_MAX || !process.isAlive || !this.#context.random.chance(this.#exitShare))
      return false;
    this.#deaths += 1;
    this.#context.swarm.cluster.journal.note(`${process.name} exits`);
    this.#context.reached('a handler ended its process');
    member.started = new Set(
      this.ledger
        .list('active')
        .flatMap(({ claims }) => claims.slice(-1))
        .filter((claim) => this.#needsSlot(member, claim)),
    );
    process.kill();
    this.#add();
    return true;
  }

  /** A job that has not started loses an attempt by a death, but does not run twice. */
  #needsSlot(member: Member, claim: ClaimRecord): boolean {
    if (this.#members.get(claim.worker) !== member || claim.isStarted !== true) return false;
    // After an outage, a run with several branches may be kept without a slot.
    const mayLend = this.#repertoire.acts.some((act) => act === 'sleep' || act === 'forgotten-step');
    if (mayLend) return !this.#isExcused(member, claim);
    return !this.#isOverdue(claim) && !this.#mayBeOrphan(member, claim);
  }

  #noteStart(member: Member, job: JobHistory, claim: ClaimRecord): void {
    claim.isStarted = true;
    // A job with stored steps first has to load them.
    if (job.claims.length === 1) {
      this.#require(claim.number > member.lastClaim, `jobs start out of order: ${job.id} starts late`);
      member.lastClaim = claim.number;
    }
    member.running.set(job, claim);
    const active = this.ledger.list('active').filter(({ record }) => record.worker === claim.worker);
    if (this.#ahead > 0 && active.length > this.#slots) this.#context.reached('a job was claimed ahead');
    const isRunning = (one: JobHistory): boolean => {
      const own = member.running.get(one);
      return own !== undefined && own === one.claims.at(-1) && !this.#isExcused(member, own);
    };
    // A handler that may only be waiting lends out its slot.
    this.#require(
      active.filter(isRunning).length <= this.#slots || this.#repertoire.acts.includes('sleep'),
      `a worker runs more handlers than it has slots: ${job.id} is one too many`,
    );
  }

  #checkUrgency(member: Member, { id, record }: JobHistory): void {
    const end = member.lastEnd;
    member.lastEnd = undefined;
    if (end === undefined || !this.#needsSlot(member, end.claim)) return;
    const { job, claim, successors, isCommit } = end;
    const goesOn = claim !== job.claims.at(-1) || this.ledger.list('waiting', 'delayed').includes(job);
    // A commit that finds its claim ended frees nothing.
    const hasEnded = this.ledger.heldClaims.has(job.record.claim) || this.#isExcused(member, claim);
    if (goesOn || (isCommit && hasEnded)) return;
    if (successors.some((one) => one.id === id))
      this.#context.reached('a job followed the last one of its group');
    const isPassed = (one: JobHistory): boolean =>
      one.record.state === 'waiting' &&
      one.exists &&
      one.claims.length === 0 &&
      (one.record.priority ?? 0) > (record.priority ?? 0);
    this.#require(
      !successors.every(isPassed),
      `a job passes a more urgent one: ${id} passes ${successors[0]?.id}`,
    );
  }

  #onLoss({ id }: JobHistory, claim: ClaimRecord): void {
    const member = this.#members.get(claim.worker);
    if (member === undefined) return;
    const { process, started } = member;
    this.#require(
      !process.isAlive || this.#isExcused(member, claim),
      `a claim runs out while its worker lives: that of ${id}`,
    );
    if (started?.has(claim) !== true) return;
    member.losses += 1;
    this.#context.reached('a death cost a claim');
    this.#require(
      member.losses <= this.#slots + this.#ahead,
      `a death costs more jobs than the worker has slots: ${id} is number ${member.losses} of ${process.name}`,
    );
  }

  #onError(member: Member, error: unknown, attempt: JobAttempt | undefined): void {
    if (error instanceof PlannedError || error instanceof UnrecoverableError) return;
    if (error instanceof KVError && error.code !== 'job-lost' && error.message.includes('runTimeoutMs')) {
      this.#context.reached('a run timed out');
      return;
    }
    const isFault =
      !(error instanceof KVError) || ['InternalError', 'InvalidArgumentError'].includes(error.name);
    this.#require(!isFault, `a worker reports a fault: ${String(error)}`);
    if (!(error instanceof KVError) || attempt === undefined) return;
    if (error.code !== 'job-lost') return;
    const job = this.ledger.jobs.get(attempt.id);
    const claims = job?.claims.filter(({ worker }) => this.#members.get(worker) === member) ?? [];

    this.#require(
      // A forgotten step finds its job completed.
      (job !== undefined && (isCancelled(job) || job.record.state === 'completed')) ||
        claims.some((claim) => this.#isExcused(member, claim)),
      `a claim is lost without an outage: that of ${attempt.id}: ${error.message}`,
    );
  }

  #isOverdue({ atMs, runTimeoutMs }: ClaimRecord): boolean {
    return EXCUSES.runTimeout.applies(this.#context.nowMs - atMs, runTimeoutMs);
  }

  #isExcused(member: Member, claim: ClaimRecord): boolean {
    const hadOutage = mayHaveRunOut(this.#context.swarm, claim.atMs - this.ttlMs, this.ttlMs);
    return hadOutage || this.#isOverdue(claim) || this.#mayBeOrphan(member, claim);
  }

  /** Whether the answer to the claim, or the call that ends it, may have failed for good. */
  #mayBeOrphan({ process, isClosed, hasDeadline }: Member, { atMs, isStarted }: ClaimRecord): boolean {
    const { swarm, tenant } = this.#context;
    const resultBytes = this.resultBytes * this.ledger.jobs.size;
    if (isClosed && EXCUSES.closeInOutage.applies(swarm, atMs)) return true;
    if (hasDeadline === true && EXCUSES.largeResults.applies(swarm, tenant, resultBytes)) return true;
    if (isStarted !== true) return mayHaveFailed(swarm, atMs - process.timeoutMs, process.timeoutMs);
    // A result has no time limit, but its session may expire while it waits.
    return (
      EXCUSES.expiredSession.applies(swarm) && (tenant.isLimited || EXCUSES.anyOutage.applies(swarm, atMs))
    );
  }

  /** An error that is thrown in a handler would only fail its job. */
  #require(holds: boolean, message: string): void {
    if (!holds) this.#context.swarm.cluster.fail(new Error(message));
  }
}

/** Nothing of a cancelled job may be kept. */
function isCancelled({ exists, record }: JobHistory): boolean {
  return !exists || record.state === 'cancelled';
}
