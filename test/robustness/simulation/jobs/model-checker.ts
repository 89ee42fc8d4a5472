/** Gives the committed commands to the model, and compares their results and keys with it. */

import { isDeepStrictEqual } from 'node:util';
import { JOB_STATES, endsKey } from '../../../../api/queues.js';
import type { EnqueuedJob, QueueSettings, JobEnd } from '../../../../api/types/queues.js';
import type { Command, CommandResult, TxnCommand } from '../../../../state-machine/command.js';
import type { JobInput } from '../../../../state-machine/queues/command.js';
import { chooseHoldId, isHold } from '../../../../state-machine/queues/holds.js';
import { listRows, summaryRow } from '../../../../state-machine/queues/indexes/index-rows.js';
import { decodeJob, decodeStoredJob, type StoredJob } from '../../../../state-machine/queues/records.js';
import { decodeSteps, pageKey } from '../../../../state-machine/queues/steps/step-records.js';
import { decodeSummary } from '../../../../state-machine/queues/indexes/summary.js';
import { CLOCK_ROW, WALL_CLOCK_ROW, decodeTime } from '../../../../state-machine/kv/rows.js';
import { FORMAT_ROW, decodeFormat } from '../../../../state-machine/kv/state-format.js';
import type { Entry } from '../../../../raft/entry.js';
import { invariant } from '../../../../raft/invariant.js';
import { applyEntry, type Rows } from '../../../../apps/testing/invariants/replay.js';
import { ChildrenModel } from './children-model.js';
import { QueueModel } from './model.js';

function compare(what: string, actual: unknown, expected: unknown): void {
  invariant(
    isDeepStrictEqual(actual, expected),
    () => `${what}: the cluster has ${JSON.stringify(actual)}, and the model ${JSON.stringify(expected)}`,
  );
}

/** One of the keys that it names. */
function findKey(command: Command): string | undefined {
  const named = command.op === 'txn' ? (command.ops[0] ?? command) : command;
  if ('key' in named) return named.key;
  if ('prefix' in named) return named.prefix;
  return 'queue' in named ? named.queue : undefined;
}

/** For a log in which all commands on jobs with a prefix name one queue. */
export class ModelChecker {
  model: QueueModel;
  /** Every key of the committed state. */
  readonly values = new Map<string, string>();
  readonly #queue: string;
  readonly #prefix: string;
  readonly #reached: (what: string) => void;
  readonly #rows: Rows = new Map();
  /** The state and the attempt of each job, by its record. */
  readonly #records = new Map<string, string>();
  /** What the increments of the transactions that the model has accepted add up to. */
  readonly #counters = new Map<string, number>();
  readonly #sessionTags = new Set<string>();
  children: ChildrenModel;
  /** The children that the present entry has added. */
  #called: string[] = [];
  /** The number of records in the journal of each job. */
  readonly #journals = new Map<string, number>();

  /** @param prefix commands on keys without it are ignored */
  constructor(queue: string, reached: (what: string) => void, prefix = '') {
    this.#prefix = prefix;
    this.#queue = queue;
    this.#reached = reached;
    this.model = new QueueModel(reached);
    this.children = new ChildrenModel(this.model, reached);
  }

  /** The jobs that have not ended, each with its state. */
  get openJobs(): string[] {
    return [...this.model.list(...JOB_STATES), ...this.model.stopping].map(
      ({ id, state }) => `${id} (${state})`,
    );
  }

  apply(entry: Entry): void {
    const { applied, changes } = applyEntry(this.#rows, entry);
    const logTimeMs = decodeTime(this.#rows.get(CLOCK_ROW));
    const date = logTimeMs + decodeTime(this.#rows.get(WALL_CLOCK_ROW));
    const format = decodeFormat(this.#rows.get(FORMAT_ROW));
    this.model.now = { revision: entry.index, logTimeMs, date, format };
    const records = `${this.#queue}records/`;
    const ends: JobEnd[] = [];
    this.#called = [];
    const reports: string[] = [];
    const changedIds = new Set<string>();
    for (const { key, value } of changes) {
      const text = value && Buffer.from(value).toString();
      if (text === undefined) this.values.delete(key);
      else this.values.set(key, text);
      if (key === this.#queue) this.model.configure(text ? (JSON.parse(text) as QueueSettings) : {});
      if (key === endsKey(this.#queue)) ends.push(...(JSON.parse(text ?? '[]') as JobEnd[]));
      if (!key.startsWith(records)) continue;
      const id = key.slice(records.length);
      const job = value && decodeStoredJob(id, value);
      if (job?.parent !== undefined && !this.#records.has(id)) this.#called.push(id);
      if (job === undefined || isHold(job)) this.#records.delete(id);
      else this.#records.set(id, `${job.state} ${job.attempt}`);
      const added = this.#takeReports(id, job);
      if (added.length === 0) changedIds.add(id);
      reports.push(...added);
    }
    const expected: string[] = [];
    for (const { command, result } of applied) {
      if (command.op === 'expire-keys') for (const id of changedIds) this.#expire(id);
      else if (command.op === 'follow-links') this.children.cancelOrphans(ends.map(({ id }) => id));
      else if (findKey(command)?.startsWith(this.#prefix) !== false && this.#isExecuted(command, result))
        this.#execute(command, result);
      expected.push(...this.children.report());
    }
    compare(`the reports at ${entry.index}`, reports, expected);
    compare(
      `the ends at ${entry.index}`,
      ends.map(({ state, id }) => `${state} ${id}`),
      this.model.ends.splice(0),
    );
    this.#compareJobs(`after ${applied.map(({ command }) => command.op).join()} at ${entry.index}`);
  }

  /** Once all jobs have ended. */
  checkEnd(): void {
    for (const [key, count] of this.#counters) compare(key, Number(this.values.get(key)), count);
    for (const key of this.values.keys()) {
      if (!key.startsWith(this.#queue) || key === this.#queue) continue;
      const id = key.includes('/dedupe/')
        ? this.values.get(key)!
        : key.slice(this.#queue.length).replace(/^steps\/\w+-|^\w+\/|%spare$/g, '');
      const isKept = this.model.jobs.get(id)?.input.keepResultMs !== undefined;
      invariant(isKept || key.includes('/records/'), `${key} has outlived its job`);
    }
    for (const state of JOB_STATES) {
      const { gte, lt } = listRows(this.#queue, state);
      compare(
        `the list of ${state} jobs`,
        [...this.#rows.keys()].filter((row) => row >= gte && row < lt),
        [],
      );
    }
  }

  /** The ends of children that this change of a job has added to its journal. */
  #takeReports(id: string, job: StoredJob | undefined): string[] {
    const [before = 0, { records = 0, pages: length = 0 } = {}] = [this.#journals.get(id), job?.journal];
    this.#journals.set(id, records);
    if (records <= before) return [];
    const pages = Array.from({ length }, (_, at) =>
      Buffer.from(this.values.get(pageKey(this.#queue, id, at)) ?? ''),
    );
    return [...pages, job?.inlineSteps]
      .flatMap((bytes) => decodeSteps(bytes))
      .filter(({ number, end }) => number >= before && end !== undefined)
      .map(
        ({ name, end, value = [] }) =>
          `${id} ${name} ${end} ${end === 'completed' ? String(Buffer.from(value)) : ''}`,
      );
  }

  #expire(id: string): void {
    const stopping = [...this.model.stopping].find((job) => chooseHoldId(job) === id);
    if (stopping === undefined) this.model.expire(id);
    else this.model.expireStopping(stopping);
  }

  /** False if it is refused by a change of rights or by its session, or has its result already. */
  #isExecuted(command: Command, { status }: CommandResult): boolean {
    if (status === 'rights-changed') return false;
    if (!('session' in command)) return true;
    const tag = `${command.session.clientId}/${command.session.seq}`;
    if (status.startsWith('session-') || this.#sessionTags.has(tag)) return false;
    this.#sessionTags.add(tag);
    return true;
  }

  #execute(command: Command, result: CommandResult): void {
    const { model } = this;
    if (command.op === 'txn') this.#transact(command, result);
    else if (command.op === 'delete-prefix') {
      this.model = new QueueModel(this.#reached);
      this.children = new ChildrenModel(this.model, this.#reached);
    } else if (command.op === 'enqueue' && result.status === 'enqueued')
      for (const [at, input] of command.jobs.entries()) this.#enqueue(input, result.jobs[at]);
    else if (command.op === 'settle' && result.status === 'settled')
      for (const [at, action] of command.jobs.entries())
        compare(JSON.stringify(action), result.jobs[at]?.state, model.settle(action));
    else if (command.op === 'drain' && result.status === 'settled') {
      const due = [...model.list('waiting'), ...(command.delayed === true ? model.list('delayed') : [])];
      compare('a drain', result.jobs.map(({ id }) => id).sort(), due.map(({ id }) => id).sort());
      for (const { id } of result.jobs) model.settle({ action: 'remove', id });
    } else if (command.op === 'claim' && result.status === 'claimed') {
      const jobs = result.jobs.map(({ record, value }) => ({ id: decodeJob(record)?.id ?? '', value }));
      model.claim(
        command,
        jobs.map(({ id }) => id),
      );
      for (const { id, value } of jobs)
        compare(
          `the value of ${id}`,
          String(value),
          String(Buffer.from(model.jobs.get(id)?.input.value ?? [])),
        );
    }
  }

  #enqueue(input: JobInput, result: EnqueuedJob | undefined): void {
    invariant(result !== undefined, 'an enqueue has no result');
    const outcome = result.duplicate ? 'duplicate' : result.replaced === true ? 'replaced' : 'added';
    compare(`the enqueue of ${result.id}`, [result.id, outcome], this.model.enqueue(result.id, input));
  }

  #transact({ checks, ops }: TxnCommand, result: CommandResult): void {
    const { model } = this;
    if (checks.length > 0 && result.status === 'check-failed') return;
    const isLost = ops.some((op) => 'claim' in op && model.findClaimed(op) === undefined);
    const isRepeated = !isLost && ops.some((op) => op.op === 'step' && model.hasFinished(op));
    const what = `the transaction at ${model.now.revision}`;
    compare(what, result.status, isLost ? 'job-lost' : isRepeated ? 'check-failed' : 'txn');
    if (result.status !== 'txn') return;
    for (const [at, op] of ops.entries()) {
      const one = result.results[at];
      const state = one !== undefined && 'state' in one ? one.state : one?.status;
      if (op.op === 'increment') this.#counters.set(op.key, (this.#counters.get(op.key) ?? 0) + op.by);
      if (op.op === 'enqueue') this.#enqueue(op, one?.status === 'enqueued' ? one : undefined);
      if (op.op === 'complete') compare(what, state, model.settle({ ...op, action: 'complete' }));
      if (op.op === 'cancel') compare(what, state, model.settle({ id: op.id, action: 'cancel' }));
      if (op.op === 'send') compare(what, state, model.send(op.id, op.name));
      if (op.op === 'call') this.children.call(op, () => this.#called.shift());
      if (op.op === 'step') compare(what, state, model.step(op));
    }
  }

  #compareJobs(when: string): void {
    const { model } = this;
    for (const id of new Set([...this.#records.keys(), ...model.jobs.keys()])) {
      const job = model.jobs.get(id);
      compare(`${id} ${when}`, this.#records.get(id), job && `${job.state} ${job.attempt}`);
    }
    const { counts } = decodeSummary(this.#rows.get(summaryRow(this.#queue)));
    for (const state of JOB_STATES)
      compare(
        `${state} jobs ${when}`,
        counts[state],
        model.list(state).length + (state === 'active' ? model.stopping.size : 0),
      );
  }
}
