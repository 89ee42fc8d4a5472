/** Follows the committed log of the workload `queues`, and checks what its jobs have done. */

import { JOB_STATES } from '../../../../api/queues.js';
import type { EnqueuedJob } from '../../../../api/types.js';
import type { Command, CommandResult } from '../../../../state-machine/command.js';
import type { JobInput } from '../../../../state-machine/queues/command.js';
import { decodeJob, decodeStoredJob } from '../../../../state-machine/queues/records.js';
import { invariant } from '../../../../raft/invariant.js';
import type { Entry } from '../../../../raft/entry.js';
import { applyEntry, type Rows } from '../../../../apps/testing/invariants/replay.js';

export const QUEUE = 'queues/pay/';
export const SCHEDULE = 'tick';
export const ACCOUNTS = ['accounts/a', 'accounts/b', 'accounts/c'] as const;

/** The value of a job. The jobs of the schedule have the same one, and are named by their ids. */
export interface Transfer {
  readonly name?: string;
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

/** What a worker writes to `receipts/<name>`, in the transaction that completes the job. */
export interface Receipt extends Transfer {
  readonly id: string;
  readonly claim: number;
}

export class Ledger {
  readonly #rows: Rows = new Map();
  readonly #values = new Map<string, string>();
  /** The revision at which each job was last claimed. */
  readonly #claims = new Map<string, number>();
  /** The names of the jobs that were ever in the queue. */
  readonly #enqueued = new Set<string>();
  readonly #receipts = new Map<string, Receipt>();
  /** The ids of the jobs that had no delay and were never claimed, in order. */
  readonly #unclaimed: string[] = [];
  #lastDueAt: number | undefined;

  /** Whether a job was brought from the layout of state format 6 to the present one. */
  hasConverted = false;

  /** The jobs that are not completed, by their keys. */
  readonly openJobs = new Map<string, { readonly id: string; readonly state: string }>();

  get completedCount(): number {
    return this.#receipts.size;
  }

  apply(entry: Entry): void {
    const { applied, changes } = applyEntry(this.#rows, entry);
    for (const { command, result } of applied) this.#follow(command, result);
    for (const { key, value } of changes) {
      this.openJobs.delete(key);
      if (value === undefined) continue;
      const text = Buffer.from(value).toString();
      this.#values.set(key, text);
      const [, folder = '', id = ''] = /^(?:queues\/pay\/)?(\w+)\/(.*)$/.exec(key) ?? [];
      if (folder === 'receipts') this.#addReceipt(id, JSON.parse(text) as Receipt);
      // State format 6 has a folder for each state.
      const found = folder === 'records' ? decodeStoredJob(id, value)?.state : folder;
      const state = JOB_STATES.find((one) => one === found);
      if (folder === 'records' && this.#values.has(`${QUEUE}jobs/${id}`)) this.hasConverted = true;
      if (state !== undefined) this.openJobs.set(key, { id, state });
    }
  }

  #follow(command: Command, result: CommandResult): void {
    if (command.op === 'enqueue' && result.status === 'enqueued')
      for (const [at, job] of command.jobs.entries()) this.#addJob(job, result.jobs[at]);
    if (command.op === 'txn' && result.status === 'txn')
      for (const [at, op] of command.ops.entries()) {
        const added = result.results[at];
        if (op.op === 'enqueue' && added?.status === 'enqueued') this.#addJob(op, added);
      }
    if (result.status !== 'claimed') return;
    for (const { record } of result.jobs) {
      const id = decodeJob(record)?.id ?? '';
      this.#claims.set(id, result.revision);
      const first = this.#unclaimed.includes(id) ? this.#unclaimed.shift() : id;
      invariant(id === first, `${id} was claimed before ${first}`);
    }
  }

  #addJob({ value, delayMs }: JobInput, added: EnqueuedJob | undefined): void {
    if (added?.duplicate !== false) return;
    const { id } = added;
    const { name = id } = JSON.parse(Buffer.from(value).toString()) as Transfer;
    if (delayMs === 0) this.#unclaimed.push(id);
    invariant(!this.#enqueued.has(name), `${name} was enqueued twice`);
    this.#enqueued.add(name);
    if (!id.startsWith(`${SCHEDULE}@`)) return;
    const dueAt = Date.parse(id.slice(SCHEDULE.length + 1));
    invariant(dueAt === (this.#lastDueAt ?? dueAt - 1000) + 1000, `${id} does not follow the time before it`);
    this.#lastDueAt = dueAt;
  }

  #addReceipt(name: string, receipt: Receipt): void {
    invariant(!this.#receipts.has(name), `${name} took effect twice`);
    invariant(this.#claims.get(receipt.id) === receipt.claim, `a worker that had lost ${name} completed it`);
    this.#receipts.set(name, receipt);
  }

  /** Once the queue has been emptied. */
  checkEnd(acknowledged: Iterable<string>): void {
    for (const name of [...acknowledged, ...this.#enqueued])
      invariant(this.#receipts.has(name), `${name} was enqueued, and never took effect`);
    for (const account of ACCOUNTS) {
      let expected = 0;
      for (const { from, to, amount } of this.#receipts.values())
        expected += (to === account ? amount : 0) - (from === account ? amount : 0);
      const balance = Number(this.#values.get(account) ?? 0);
      invariant(balance === expected, `${account} has ${balance}, but its transfers add up to ${expected}`);
    }
  }
}
