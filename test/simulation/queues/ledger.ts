/** Follows the committed log of the workload `queues`, and checks what its jobs have done. */

import { invariant } from '../../../raft/invariant.js';
import type { Entry } from '../../../raft/entry.js';
import { applyEntry, type Rows } from '../../../testing/invariants/replay.js';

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
  #lastDueAt: number | undefined;

  /** The keys of jobs that are not completed. */
  get openKeys(): string[] {
    return [...this.#values.keys()].filter((key) => /^queues\/pay\/(?!done\/|$)/.test(key));
  }

  get completedCount(): number {
    return this.#receipts.size;
  }

  apply(entry: Entry): void {
    for (const { key, value } of applyEntry(this.#rows, entry).changes) {
      const isNew = !this.#values.has(key);
      if (value === undefined) this.#values.delete(key);
      else this.#values.set(key, Buffer.from(value).toString());
      const [, folder, name = ''] = /^(?:queues\/pay\/)?(jobs|active|receipts)\/(.*)$/.exec(key) ?? [];
      const text = this.#values.get(key);
      if (text === undefined) continue;
      if (folder === 'active' && isNew) this.#claims.set(name, entry.index);
      if (folder === 'jobs') this.#addJob(name, JSON.parse(text) as Transfer);
      if (folder === 'receipts') this.#addReceipt(name, JSON.parse(text) as Receipt);
    }
  }

  #addJob(id: string, { name = id }: Transfer): void {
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
