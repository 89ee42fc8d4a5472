/**
 * A queue as the manual describes it: a list of jobs, searched from end to end. It shares no code
 * with the product. It predicts every answer, except where the manual leaves the cluster a choice:
 * when a deadline is noticed, and which of two equal jobs is claimed. It checks those choices.
 */

import type { ChildEnd, JobStatus, QueueSettings, SettledState } from '../../../../api/types/queues.js';
import type {
  ClaimRef,
  ClaimCommand,
  Failure,
  JobAction,
  JobInput,
  StepOp,
} from '../../../../state-machine/queues/command.js';
import { supports } from '../../../../state-machine/kv/state-format.js';
import { invariant } from '../../../../raft/invariant.js';

/** The share of a backoff that jitter may take off, and of `perMs` by which a start may linger. */
const JITTER = 0.15;
const RATE_SLACK = 1 / 64;
/** Dates are whole milliseconds. */
const ROUNDING_MS = 1;

export const MODEL_CASES = [
  'held back by a group',
  'held back by the concurrency',
  'held back by the rate',
  'held back by a pause',
  'overtaken by a priority',
  'claimed a suspect',
  'refused a lost claim',
  'refused a cancelled claim',
  'refused a finished step',
  'replaced a job',
  'replaced a job that had run',
  'replaced a job after its run',
  'gave up a cancelled job',
  'timed out',
  'kept the last value',
  'followed a job under way',
  'reused the id of a result',
  'woken by a message',
  'had its message already',
  'put a job first',
  'reported the end of a child',
  'called a child again',
  'cancelled an orphan',
] as const;

export interface Job {
  readonly id: string;
  readonly input: JobInput;
  state: JobStatus;
  attempt: number;
  /** How often it was dead and retried. */
  retries: number;
  /** The revision of its latest claim; 0 before the first. */
  claim: number;
  /** The time that the claim was last given, and the whole milliseconds it had used by then. */
  ttlMs: number;
  ranMs: number;
  /** Its worker waits to store something, so the run does not time out. */
  needsRoom?: boolean;
  /** Its claims that have run out in a row. The one before its last attempt counts twice. */
  losses: number;
  /** When its state ends: a date if it is delayed or `isKeptByDate`, and otherwise a log time. */
  deadline: number;
  isKeptByDate?: boolean;
  idFreeAtMs?: number;
  /** When its result goes, if its id is kept for longer. */
  resultUntilMs?: number | undefined;
  /** Since when it is ready: the revision, and its number among the jobs that this has enqueued. */
  place: { readonly revision: number; readonly number?: number };
  /** It was given back, and may be ahead of its place. */
  isReturned: boolean;
  wakeOn: readonly string[];
  readonly messages: Set<string>;
  /** The messages that a retry voids. */
  readonly failedCalls: Set<string>;
  readonly finishedSteps: Set<string>;
  hasSteps: boolean;
  /** When the wait of each step ends. */
  readonly timers: Map<string, number>;
  /** Takes over the id once this job is no longer under way. */
  replacement?: JobInput | undefined;
  /** Called with each of its ends. */
  onEnd?: (end: ChildEnd, value?: string) => void;
}

const hasEnded = ({ state }: Job): boolean => state === 'completed' || state === 'cancelled';

const isUnderWay = (job: Job): boolean =>
  job.state === 'active' ||
  (job.claim > 0 && job.state !== 'dead' && (job.hasSteps || job.messages.size > 0));

function mustPrecede(a: Job, b: Job): boolean {
  const higher = (a.input.priority ?? 0) - (b.input.priority ?? 0);
  if (higher !== 0) return higher > 0;
  if (b.isReturned) return false;
  if (a.place.revision !== b.place.revision) return a.place.revision < b.place.revision;
  return (a.place.number ?? Infinity) < (b.place.number ?? 0);
}

export class QueueModel {
  now = { revision: 0, logTimeMs: 0, date: 0, format: 0 };
  readonly jobs = new Map<string, Job>();
  /** Cancelled jobs whose handlers may still run. They keep their groups and their slots. */
  readonly stopping = new Set<Job>();
  /** The states and ids of the jobs that have ended, until the checker takes them. */
  readonly ends: string[] = [];
  /** By the keys of `dedupe`. */
  readonly #latest = new Map<string, string>();
  #settings: QueueSettings = {};
  /** The jobs that have joined their groups, in order. Only the first of each group may run. */
  #members: Job[] = [];
  /** The log times of the claims under the present rate. */
  #starts: number[] = [];
  #enqueued = 0;
  /** The revision at which the first job of each group has last left it. */
  readonly #turns = new Map<string | undefined, number>();
  readonly #reached: (what: (typeof MODEL_CASES)[number]) => void;

  constructor(reached: (what: (typeof MODEL_CASES)[number]) => void) {
    this.#reached = reached;
  }

  list(...states: JobStatus[]): Job[] {
    return [...this.jobs.values()].filter(({ state }) => states.includes(state));
  }

  configure(settings: QueueSettings): void {
    this.#settings = settings;
    if (settings.rate === undefined) this.#starts = [];
  }

  /** Returns the id that the cluster must answer, where it has no choice, and the outcome. */
  enqueue(chosenId: string, input: JobInput): readonly [id: string, outcome: string] {
    const { id = chosenId, dedupe } = input;
    if (dedupe === undefined) return [id, this.#add(id, input)];
    const grouped = { ...input, group: input.group ?? dedupe.key };
    const old = this.list('waiting', 'delayed', 'active').find(
      (job) => job.id === this.#latest.get(dedupe.key),
    );
    if (old !== undefined && dedupe.keepLast !== true) return [old.id, 'duplicate'];
    if (old === undefined || isUnderWay(old)) {
      if (old !== undefined) this.#reached('followed a job under way');
      this.#latest.set(dedupe.key, id);
      return [id, this.#add(id, grouped)];
    }
    this.#reached('kept the last value');
    if (old.state !== 'waiting' || input.delayMs > 0 || old.input.group !== grouped.group)
      return [old.id, this.#add(old.id, { ...grouped, replace: true })];
    Object.assign(old, { input: grouped, attempt: 0, claim: 0, losses: 0 });
    return [old.id, 'replaced'];
  }

  #add(id: string, input: JobInput): 'added' | 'replaced' | 'duplicate' {
    const old = this.jobs.get(id);
    const mayWait = input.replace === true && supports(this.now.format, 'replacements');
    if (mayWait && old !== undefined && !hasEnded(old) && isUnderWay(old)) {
      old.replacement = { ...input, runAt: input.runAt ?? Math.floor(this.now.date) + input.delayMs };
      return 'replaced';
    }
    const isReplaced = input.replace === true && old !== undefined && !hasEnded(old) && !isUnderWay(old);
    const isFree =
      old === undefined ||
      old.state === 'cancelled' ||
      (hasEnded(old) && (input.replace === true || (old.idFreeAtMs ?? 0) <= this.#readClock(old)));
    if (!isFree && !isReplaced) return 'duplicate';
    if (old?.state === 'completed' && old.deadline > this.#readClock(old))
      this.#reached('reused the id of a result');
    if (isReplaced) {
      this.#reached(old.claim > 0 && old.state !== 'dead' ? 'replaced a job that had run' : 'replaced a job');
      this.#leaveGroup(old);
    }
    const job: Job = {
      id,
      input,
      state: 'delayed',
      attempt: 0,
      retries: 0,
      claim: 0,
      ttlMs: 0,
      ranMs: 0,
      losses: 0,
      deadline: 0,
      place: { revision: 0 },
      isReturned: false,
      wakeOn: [],
      messages: new Set(isReplaced && old.state !== 'dead' ? old.messages : []),
      failedCalls: new Set(),
      finishedSteps: new Set(),
      hasSteps: false,
      timers: new Map(),
    };
    this.jobs.set(id, job);
    this.#delay(job, input.runAt ?? this.now.date + input.delayMs);
    // The next turn of a group has no fixed place among the jobs of the same entry.
    if (this.#turns.get(input.group) !== this.now.revision)
      job.place = { revision: this.now.revision, number: (this.#enqueued += 1) };
    if (input.lifo === true) {
      this.#reached('put a job first');
      job.place = { revision: -(this.#enqueued += 1) };
    }
    return isReplaced ? 'replaced' : 'added';
  }

  /** A new job dies without a run. */
  kill(job: Job): void {
    this.#fail(job, { isFinal: true });
  }

  /** Checks that the cluster may hand out these jobs, and that it has held back no other. */
  claim({ limit, ttlMs, worker, busy, passSuspects }: ClaimCommand, ids: readonly string[]): void {
    const isAlone = (job: Job): boolean => job.losses > 1 && (worker ?? busy) !== undefined;
    const isPassed = (job: Job): boolean => busy === true && passSuspects === true && isAlone(job);
    let hasSuspect = false;
    for (const id of ids) {
      const job = this.jobs.get(id);
      invariant(job?.state === 'waiting', `${id} was claimed while it was ${job?.state ?? 'missing'}`);
      invariant(this.#isFirstOfGroup(job), `${id} was claimed before its turn in its group`);
      const obstacle = this.#findObstacle(0);
      invariant(obstacle === undefined, `${id} was claimed in spite of ${obstacle}`);
      const next = this.#listNext(isPassed);
      invariant(next.includes(job), `${id} was claimed before ${next[0]?.id}`);
      if (
        this.#listReady().some(
          ({ place, input }) => place.revision < job.place.revision && input.priority !== job.input.priority,
        )
      )
        this.#reached('overtaken by a priority');
      hasSuspect ||= isAlone(job);
      this.#start(job, ttlMs);
    }
    if (hasSuspect) {
      invariant(ids.length === 1 && busy !== true, `a suspect among ${ids.join()} does not run alone`);
      this.#reached('claimed a suspect');
      return;
    }
    invariant(ids.length <= limit, `a claim of ${limit} jobs got ${ids.length}`);
    if (ids.length === limit || this.list('waiting').every(isPassed)) return;
    const next = this.#listNext(isPassed);
    if ((ids.length > 0 || busy === true) && next.some(isAlone)) return;
    const obstacle = next.length === 0 ? 'a group' : this.#findObstacle(RATE_SLACK);
    invariant(obstacle !== undefined, `a claim has left ${next[0]?.id} behind`);
    this.#reached(`held back by ${obstacle}`);
  }

  /** Undefined if the claim has ended. */
  findClaimed({ id, claim }: ClaimRef): Job | undefined {
    const job = this.jobs.get(id);
    if (job?.state === 'active' && job.claim === claim) return job;
    const isCancelled = job?.state === 'cancelled' && job.claim === claim;
    this.#reached(isCancelled ? 'refused a cancelled claim' : 'refused a lost claim');
    return undefined;
  }

  settle(action: JobAction): SettledState {
    if ('claim' in action) {
      const job = this.findClaimed(action);
      const stopped = [...this.stopping].find(({ id, claim }) => id === action.id && claim === action.claim);
      if (stopped !== undefined && !['extend', 'progress', 'await-room'].includes(action.action)) {
        this.#reached('gave up a cancelled job');
        this.#stop(stopped);
      }
      if (job === undefined) return 'lost';
      const state = this.#settleClaimed(job, action);
      this.#replaceIfIdle(job);
      return state;
    }
    const job = this.jobs.get(action.id);
    if (job === undefined || hasEnded(job)) return 'missing';
    if (action.action === 'cancel') return this.#cancel(job);
    if (job.state === 'active') return 'missing';
    if (action.action === 'remove') {
      this.#leaveGroup(job);
      this.jobs.delete(job.id);
      this.ends.push(`removed ${job.id}`);
      if (job.state !== 'dead') job.onEnd?.('removed');
      return 'removed';
    }
    if (job.state === 'waiting') return 'missing';
    if (job.state === 'dead') {
      Object.assign(job, { attempt: 0, retries: job.retries + 1 });
      for (const name of job.failedCalls) job.messages.delete(name);
    }
    return this.#append(job);
  }

  hasFinished({ id, name }: StepOp): boolean {
    const hasFinished = this.jobs.get(id)?.finishedSteps.has(name) === true;
    if (hasFinished) this.#reached('refused a finished step');
    return hasFinished;
  }

  step({ id, name, pending, waitMs = Infinity }: StepOp): 'stored' {
    const job = this.jobs.get(id);
    if (job !== undefined) job.hasSteps = true;
    // Its time begins anew at its next extension.
    if (job?.needsRoom === true) Object.assign(job, { needsRoom: false, ranMs: -Infinity });
    if (job?.timers.has(name) === false) job.timers.set(name, Math.floor(this.now.date) + waitMs);
    if (pending !== true) job?.finishedSteps.add(name);
    return 'stored';
  }

  send(id: string, name: string): 'sent' | 'duplicate' | 'missing' {
    const job = this.jobs.get(id);
    if (job === undefined || hasEnded(job)) return 'missing';
    if (job.messages.has(name)) return 'duplicate';
    this.deliver(job, name);
    return 'sent';
  }

  deliver(job: Job, name: string): void {
    job.messages.add(name);
    if (job.wakeOn.includes(name)) {
      this.#reached('woken by a message');
      this.#append(job);
    }
  }

  /** The cluster has noticed the deadline of the job. */
  expire(id: string): void {
    const job = this.jobs.get(id);
    invariant(job !== undefined && job.state !== 'waiting', `${id} had no deadline`);
    const deadline = job.resultUntilMs ?? job.deadline;
    const earlyMs = deadline - (job.state === 'delayed' ? this.now.date : this.#readClock(job));
    invariant(earlyMs <= ROUNDING_MS, `${id} should have been ${job.state} for another ${earlyMs} ms`);
    if (job.resultUntilMs !== undefined) job.resultUntilMs = undefined;
    else if (hasEnded(job) || job.state === 'dead') this.jobs.delete(id);
    else if (job.state === 'delayed') this.#append(job);
    else {
      const { losses } = job;
      if (job.attempt >= job.input.maxAttempts) this.#fail(job, {});
      else this.#giveBack(job);
      job.losses = losses + (job.attempt + 1 < job.input.maxAttempts ? 1 : 2);
      this.#replaceIfIdle(job);
    }
  }

  #replaceIfIdle(job: Job): void {
    if (job.replacement === undefined || (!hasEnded(job) && isUnderWay(job))) return;
    this.#reached('replaced a job after its run');
    if (this.#members.includes(job)) this.#leaveGroup(job);
    this.jobs.delete(job.id);
    this.#add(job.id, job.replacement);
  }

  /** The cluster has noticed that the claim of a cancelled job has run out. */
  expireStopping(job: Job): void {
    invariant(job.deadline - this.now.logTimeMs <= ROUNDING_MS, `${job.id} has lost its place too early`);
    this.#stop(job);
  }

  #stop(job: Job): void {
    this.stopping.delete(job);
    this.#leaveGroup(job);
  }

  #cancel(job: Job): JobStatus {
    if (job.state !== 'dead') job.onEnd?.('cancelled');
    if (job.state === 'active' && (job.input.group ?? this.#settings.concurrency) !== undefined) {
      const running = { ...job };
      this.stopping.add(running);
      this.#members = this.#members.map((member) => (member === job ? running : member));
    }
    return this.#end(job, 'cancelled');
  }

  #settleClaimed(job: Job, action: Extract<JobAction, ClaimRef>): SettledState {
    switch (action.action) {
      case 'complete':
        job.onEnd?.('completed', action.result && Buffer.from(action.result).toString());
        return this.#end(job, 'completed');
      case 'fail':
        return this.#fail(job, action);
      case 'progress':
        return 'active';
      case 'await-room':
        job.needsRoom = true;
        return 'active';
      case 'extend':
        job.ranMs += job.ttlMs - Math.max(0, Math.ceil(job.deadline - this.now.logTimeMs));
        job.ranMs = Math.max(0, job.ranMs);
        job.ttlMs = action.ttlMs;
        job.deadline = this.now.logTimeMs + action.ttlMs;
        if (job.needsRoom === true || job.ranMs < (job.input.runTimeoutMs ?? Infinity)) return 'active';
        this.#reached('timed out');
        this.#fail(job, {});
        return 'lost';
      case 'release':
        job.attempt -= 1;
        return this.#giveBack(job);
      case 'wake':
        return 'missing';
      case 'suspend': {
        job.attempt -= 1;
        job.losses = 0;
        if (action.messages !== job.messages.size) return this.#append(job);
        job.wakeOn = action.wakeOn ?? [];
        const recheckAt = action.recheck === true ? this.now.date + 60_000 : Infinity;
        return this.#delay(job, Math.min(job.timers.get(action.timer) ?? Infinity, recheckAt));
      }
      case 'snooze':
        job.attempt -= 1;
        job.losses = 0;
        job.wakeOn = action.wakeOn ?? [];
        if (!job.wakeOn.some((name) => job.messages.has(name)))
          return this.#delay(job, action.runAt ?? this.now.date + (action.delayMs ?? Infinity));
        this.#reached('had its message already');
        return this.#append(job);
    }
  }

  #isFirstOfGroup(job: Job): boolean {
    const { group } = job.input;
    return group === undefined || this.#members.find(({ input }) => input.group === group) === job;
  }

  #listReady(): Job[] {
    return this.list('waiting').filter((job) => this.#isFirstOfGroup(job));
  }

  /** The jobs of which any may be claimed next. */
  #listNext(isPassed: (job: Job) => boolean): Job[] {
    const ready = this.#listReady().filter((job) => !isPassed(job));
    return ready.filter((job) => !ready.some((other) => mustPrecede(other, job)));
  }

  #findObstacle(rateSlack: number): 'a pause' | 'the concurrency' | 'the rate' | undefined {
    const { paused, concurrency = Infinity, rate } = this.#settings;
    if (paused === true) return 'a pause';
    if (this.list('active').length + this.stopping.size >= concurrency) return 'the concurrency';
    if (rate === undefined) return undefined;
    const recent = this.#starts.filter((atMs) => atMs + rate.perMs * (1 + rateSlack) > this.now.logTimeMs);
    return recent.length >= rate.max ? 'the rate' : undefined;
  }

  #start(job: Job, ttlMs: number): void {
    const { revision, logTimeMs } = this.now;
    job.state = 'active';
    job.attempt += 1;
    job.claim = revision;
    job.ttlMs = ttlMs;
    job.ranMs = 0;
    job.needsRoom = false;
    job.isKeptByDate = false;
    job.deadline = logTimeMs + ttlMs;
    if (this.#settings.rate !== undefined) this.#starts.push(logTimeMs);
  }

  #append(job: Job): JobStatus {
    if (job.input.group !== undefined && !this.#members.includes(job)) this.#members.push(job);
    job.place = { revision: this.now.revision };
    job.isReturned = false;
    job.wakeOn = [];
    return (job.state = 'waiting');
  }

  #giveBack(job: Job): JobStatus {
    job.isReturned = true;
    return (job.state = 'waiting');
  }

  #delay(job: Job, date: number): JobStatus {
    job.deadline = date;
    return date <= this.now.date ? this.#append(job) : (job.state = 'delayed');
  }

  #fail(job: Job, { delayMs, isFinal }: Failure): JobStatus {
    const { maxAttempts, backoffMs, backoffMaxMs } = job.input;
    job.losses = 0;
    if (isFinal === true || job.attempt >= maxAttempts) {
      this.#leaveGroup(job);
      this.ends.push(`dead ${job.id}`);
      job.onEnd?.('dead');
      job.deadline = this.#beginKeeping(job) + (job.input.keepDeadMs ?? Infinity);
      return (job.state = 'dead');
    }
    const pauseMs = Math.min(backoffMs * 2 ** (job.attempt - 1), backoffMaxMs) * (1 - JITTER);
    return this.#delay(job, this.now.date + (delayMs ?? pauseMs));
  }

  #end(job: Job, state: 'completed' | 'cancelled'): JobStatus {
    const { id, keepIdMs, keepResultMs = 0 } = job.input;
    const keepMs = Math.max(keepResultMs, id === undefined ? 0 : keepIdMs);
    this.#leaveGroup(job);
    const nowMs = this.#beginKeeping(job);
    job.deadline = nowMs + keepMs;
    job.idFreeAtMs = nowMs + keepIdMs;
    if (keepResultMs > 0 && keepResultMs < keepMs) job.resultUntilMs = nowMs + keepResultMs;
    this.ends.push(`${state} ${job.id}`);
    if (keepMs === 0) this.jobs.delete(job.id);
    return (job.state = state);
  }

  #beginKeeping(job: Job): number {
    job.isKeptByDate = supports(this.now.format, 'realTimeTtls');
    return this.#readClock(job);
  }

  #readClock({ isKeptByDate }: Job): number {
    return isKeptByDate === true ? Math.floor(this.now.date) : this.now.logTimeMs;
  }

  /** The next job of the group joins the end of the queue, so that groups take turns. */
  #leaveGroup(job: Job): void {
    const wasFirst = this.#isFirstOfGroup(job);
    this.#members = this.#members.filter((member) => member !== job);
    const next = this.#members.find(({ input }) => input.group === job.input.group);
    if (wasFirst && job.input.group !== undefined) this.#turns.set(job.input.group, this.now.revision);
    if (wasFirst && next !== undefined) this.#append(next);
  }
}
