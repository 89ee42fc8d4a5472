/** Follows the committed records of a queue's jobs, and tells of each claim that runs out. */

import { splitKey } from '../../../../../../state-machine/queues/layout.js';
import { type StoredJob, decodeStoredJob } from '../../../../../../state-machine/queues/records.js';
import { isHold } from '../../../../../../state-machine/queues/holds.js';
import { invariant } from '../../../../../../raft/invariant.js';
import type { Change, Ledger } from '../../checks/ledger.js';

export interface ClaimRecord {
  /** The name of the worker. */
  readonly worker: string;
  /** Counts the claims of the queue, in their order. */
  readonly number: number;
  readonly atMs: number;
  readonly runTimeoutMs: number;
  /** Its worker has got it, and called the handler. */
  isStarted?: true;
}

export interface JobHistory {
  readonly id: string;
  /** The latest one. */
  record: StoredJob;
  /** False once the record is deleted. */
  exists: boolean;
  readonly claims: ClaimRecord[];
}

export class JobLedger {
  /** The claims that left a hold, which blocks their group until the handler has ended. */
  readonly heldClaims = new Set<StoredJob['claim']>();
  /** In the order in which they were added. */
  readonly jobs = new Map<string, JobHistory>();
  /** The ids of the dead jobs that were retried, in that order. */
  readonly retried: string[] = [];
  /** Those of them that have not been claimed since. */
  readonly #returned = new Set<JobHistory>();
  readonly #onLoss: (job: JobHistory, claim: ClaimRecord) => void;

  #claims = 0;

  constructor(ledger: Ledger, queue: string, onLoss: (job: JobHistory, claim: ClaimRecord) => void) {
    this.#onLoss = onLoss;
    ledger.follow((_entry, changes) => {
      for (const change of changes) {
        const parts = splitKey(change.key);
        if (parts?.queue === queue && parts.folder === 'records') this.#apply(parts.name, change);
      }
    });
  }

  list(...states: readonly StoredJob['state'][]): JobHistory[] {
    return [...this.jobs.values()].filter(({ exists, record }) => exists && states.includes(record.state));
  }

  listOpen(): JobHistory[] {
    return this.list('waiting', 'delayed', 'active');
  }

  #apply(id: string, { value, atMs }: Change): void {
    const record = value === undefined ? undefined : decodeStoredJob(id, Buffer.from(value));
    const known = this.jobs.get(id);
    if (record === undefined || isHold(record)) {
      if (record !== undefined) this.heldClaims.add(record.claim);
      if (known !== undefined) known.exists = false;
      return;
    }
    const before = known?.record;
    const job = known ?? { id, record, exists: true, claims: [] };
    this.jobs.set(id, Object.assign(job, { record, exists: true }));
    const last = job.claims.at(-1);
    if (before?.state === 'dead' && record.state === 'waiting') {
      this.retried.push(id);
      this.#returned.add(job);
    } else if (record.state === 'active' && record.claim !== before?.claim) {
      const { worker = '', runTimeoutMs = Infinity } = record;
      job.claims.push({ worker, number: (this.#claims += 1), atMs, runTimeoutMs });
      this.#checkTurn(job);
    } else if (last !== undefined && before?.state === 'active' && hasRunOut(before, record))
      this.#onLoss(job, last);
  }

  /** The model of the queue knows no order among the jobs that one entry has retried. */
  #checkTurn(job: JobHistory): void {
    const returned = [...this.#returned];
    if (!this.#returned.delete(job) || job.record.group !== undefined) return;
    const passed = returned
      .slice(0, returned.indexOf(job))
      .find(
        ({ exists, record: { state, group, priority = 0, suspect } }) =>
          exists &&
          state === 'waiting' &&
          group === undefined &&
          suspect !== true &&
          priority >= (job.record.priority ?? 0),
      );
    invariant(passed === undefined, `a retried job passes an earlier one: ${job.id} passes ${passed?.id}`);
  }
}

/** A job that is given back has its attempt again. */
function hasRunOut(before: StoredJob, { state, wasLost, attempt }: StoredJob): boolean {
  return (state === 'waiting' || state === 'dead') && wasLost === true && attempt === before.attempt;
}
