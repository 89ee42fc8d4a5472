/** Admits the work of one request: by its tenant's limits, its turns, and its shares. */

import { ServiceError } from '../../api/service-error.js';
import type { Command } from '../../machine/command.js';
import type { ChangeEvent } from '../../store/changes.js';
import type { ReadResult, ScanGate } from '../../store/queries.js';
import { type Deadline, halfOf } from '../common/deadline.js';
import type { Clock } from '../common/ports.js';
import {
  type Amount,
  ROWS_PER_OPERATION,
  calculateScanCost,
  calculateWriteCost,
  findSessionId,
  isRangeTxn,
  isRenewal,
  measureEntries,
  sumAmounts,
} from './cost.js';
import type { FairQueue, Work } from './fair-queue.js';
import type { Tenant } from './tenant.js';
import { DELAY_MS_MAX, type RateLimits } from './throttle.js';

const SMALL_READ_KEYS_MAX = 16;
/** To look up a key takes as long as to scan this many rows. */
const ROWS_PER_KEY = 2;
/** The same for a write. */
const ROWS_PER_WRITE = 4;
/** A tenant's first transaction with a range fills the largest default window. */
const FIRST_TXN_ROWS = 20_000;
/** Five such scans fit into the window of a shared node. */
const SHORT_SCAN_ROWS = 200;
/** How often work that waits for its turn asks whether its client has left. */
const GONE_CHECK_MS = 200;

export interface RequestSource {
  /** Undefined if the client need not authenticate. */
  readonly user: string | undefined;
  readonly connection: { readonly remoteAddress?: string | undefined };
  readonly limits: RateLimits;
  /** Whether nobody waits for the answer any more. */
  readonly isGone: () => boolean;
}

export interface AdmitterParts {
  readonly clock: Pick<Clock, 'nowMs' | 'after'>;
  readonly writes: FairQueue;
  readonly scans: FairQueue;
  readonly payloads: FairQueue;
  readonly contention: { readonly isShared: boolean };
}

export class Admitter implements ScanGate {
  readonly #parts: AdmitterParts;
  readonly #tenant: Tenant;
  readonly #source: RequestSource;
  /** Clients without a user take turns by connection, since many may share an address. */
  readonly #flow: object;
  /** A request that has passed the limits is not stopped halfway, as between two pages. */
  #hasBegun = false;

  constructor(parts: AdmitterParts, tenant: Tenant, source: RequestSource) {
    this.#parts = parts;
    this.#tenant = tenant;
    this.#source = source;
    this.#flow = source.user === undefined ? source.connection : tenant;
  }

  get sessions(): Tenant['sessions'] {
    return this.#tenant.sessions;
  }

  get leases(): Tenant['leases'] {
    return this.#tenant.leases;
  }

  /** Counts it against the limits without a wait, as for what a read has returned. */
  charge(amount: Amount): void {
    this.#count(amount);
    this.#tenant.throttle.charge(amount);
  }

  /** No limit holds for the events of a watch, since a late one may miss the history. */
  countEvents(events: readonly ChangeEvent[]): void {
    let bytes = 0;
    for (const { change } of events) bytes += change.key.length + (change.value?.length ?? 0);
    this.#tenant.recordCall(this.#parts.clock.nowMs());
    this.#count({ operations: 0, bytes });
  }

  /** For a request that was refused before it got here. */
  recordRefusal(): void {
    this.#tenant.totals.refused += 1;
  }

  #count({ operations, bytes }: Amount): void {
    const { totals } = this.#tenant;
    totals.operations += operations;
    totals.bytes += bytes;
  }

  /** Pays for these calls from the tenant's `Allowance`. If that fails, they must be paced. */
  tryAllowance(calls: readonly Amount[]): boolean {
    // Each keep-alive of a stream is a call of its own.
    this.#hasBegun = false;
    const sum = sumAmounts(calls);
    if (!this.#tenant.allowance.trySpend(sum, this.#source.limits, this.#parts.clock.nowMs())) return false;
    this.#count(sum);
    return true;
  }

  /**
   * Starts the work once the limits allow it. If they allow only the first calls in time, it gets
   * their number, and the error for the others. Rejects with `rate-limited` if they allow none.
   */
  pace<T>(calls: readonly Amount[], work: (count: number, refusal?: ServiceError) => Promise<T>): Promise<T> {
    const { throttle, totals } = this.#tenant;
    if (this.#hasBegun || !throttle.applies(this.#source.limits)) {
      for (const amount of calls) this.charge(amount);
      return work(calls.length);
    }
    let [count, waitMs] = [0, 0];
    for (const amount of calls) {
      if (throttle.waitMs > DELAY_MS_MAX) break;
      ({ waitMs } = throttle);
      this.charge(amount);
      count += 1;
    }
    this.#hasBegun = count > 0;
    totals.refused += calls.length - count;
    totals.waitedMs += count === 0 ? DELAY_MS_MAX : waitMs;
    const refusal = count < calls.length ? throttle.createRefusal() : undefined;
    if (count > 0 || refusal === undefined) return throttle.delay(waitMs, () => work(count, refusal));
    // A client that asked again at once would cost more than its limit saves.
    return new Promise((_, reject) => this.#parts.clock.after(DELAY_MS_MAX, () => reject(refusal)));
  }

  /** Proposes the commands in their turn, or refuses them after half of the time that is left. */
  write<T>(
    commands: readonly Command[],
    deadline: Deadline,
    start: () => Promise<T>,
    refuse: () => Promise<T>,
  ): Promise<T> {
    const { clock, writes } = this.#parts;
    const { renewals, sessions } = this.#tenant;
    const session = findSessionId(commands);
    if (session !== undefined) sessions.recordUse(session);
    const flow = commands.every(isRenewal) ? renewals : this.#flow;
    const cost = calculateWriteCost(commands);
    const reserve = commands.some(isRangeTxn) ? () => this.#estimateScanOfTxn() : undefined;
    return this.#run(writes, { flow, cost, reserve, start, refuse, deadline: () => halfOf(deadline, clock) });
  }

  /**
   * A charge comes too late for the transactions that are in the log by then, so each is taken to
   * read as much as the tenant's last one. Those of a lone tenant delay nobody else.
   */
  #estimateScanOfTxn(): number {
    return this.isShared ? Math.floor((this.#tenant.lastTxnRows ?? FIRST_TXN_ROWS) / ROWS_PER_WRITE) : 0;
  }

  /** How much a write with a range has read is known only afterwards. */
  chargeScanOfWrite(command: Command, rows: number): void {
    if (isRangeTxn(command)) this.#tenant.lastTxnRows = rows;
    this.charge({ operations: Math.floor(rows / ROWS_PER_OPERATION), bytes: 0 });
    this.#parts.writes.charge(this.#flow, rows / ROWS_PER_WRITE);
  }

  /** Whether other tenants use this node too, so that large work should be done in pieces. */
  get isShared(): boolean {
    return this.#parts.contention.isShared;
  }

  /**
   * Does one step of the work on a large request or answer. It costs the time that it takes.
   *
   * @param inTurn runs it when the event loop has time
   */
  compute<T>(step: () => T, inTurn: <R>(work: () => R) => R | Promise<R>): Promise<T> {
    const { clock, payloads } = this.#parts;
    const timed = (): [T] => {
      const startMs = clock.nowMs();
      try {
        return [step()];
      } finally {
        payloads.charge(this.#flow, clock.nowMs() - startMs);
      }
    };
    // In an array, since the turn must not last as long as a promise that the step returns.
    return this.#runUnlessGone(payloads, { cost: 1, start: async () => inTurn(timed) }).then(([one]) => one);
  }

  /** See `ScanGate`. After a short scan, the next one of the tenant is taken to be short too. */
  scan<T>(rows: number, read: () => Promise<T>, measure: (result: T) => readonly [number, number]) {
    const tenant = this.#tenant;
    const estimate = tenant.lastScanRows < SHORT_SCAN_ROWS ? Math.min(rows, SHORT_SCAN_ROWS) : rows;
    return this.#read(estimate, read, (result) => {
      const [rowsRead, bytes] = measure(result);
      tenant.lastScanRows = rowsRead;
      this.charge({ operations: Math.floor(rowsRead / ROWS_PER_OPERATION), bytes: 0 });
      return calculateScanCost(rowsRead, bytes);
    });
  }

  /** Reads single keys. A few of them cost less than their request, and wait for no turn. */
  get(keyCount: number, read: () => Promise<ReadResult>): Promise<ReadResult> {
    if (keyCount <= SMALL_READ_KEYS_MAX) return read();
    return this.#read(keyCount * ROWS_PER_KEY, read, ({ entries }) =>
      calculateScanCost(keyCount * ROWS_PER_KEY, measureEntries(entries)),
    );
  }

  #read<T>(rows: number, read: () => Promise<T>, measure: (result: T) => number): Promise<T> {
    const start = () => (this.#source.isGone() ? Promise.reject(callerGone()) : read());
    return this.#runUnlessGone(this.#parts.scans, { cost: calculateScanCost(rows), start, measure });
  }

  /**
   * Drops waiting work whose client has left, since the memory budget no longer counts the requests
   * of a closed connection.
   */
  #runUnlessGone<T>(queue: FairQueue, work: Pick<Work<T>, 'cost' | 'start' | 'measure'>): Promise<T> {
    return this.#run(queue, {
      ...work,
      flow: this.#flow,
      deadline: () => ({ after: (task) => this.#whenGone(task) }),
      refuse: () => Promise.reject(this.#source.isGone() ? callerGone() : tooManyReads()),
    });
  }

  #whenGone(task: () => void): () => void {
    const { clock } = this.#parts;
    const check = (): void => {
      if (this.#source.isGone()) task();
      else cancel = clock.after(GONE_CHECK_MS, check);
    };
    let cancel = clock.after(GONE_CHECK_MS, check);
    return () => cancel();
  }

  #run<T>(queue: FairQueue, work: Omit<Work<T>, 'connection'>): Promise<T> {
    const { clock } = this.#parts;
    const { totals } = this.#tenant;
    const sinceMs = clock.nowMs();
    let hasWaited = false;
    const begin = (then: () => Promise<T>): Promise<T> => {
      if (hasWaited) totals.waitedMs += clock.nowMs() - sinceMs;
      return then();
    };
    const result = queue.run({
      flow: work.flow,
      connection: this.#source.connection,
      cost: work.cost,
      reserve: work.reserve,
      measure: work.measure,
      deadline: work.deadline,
      start: () => begin(work.start),
      refuse: () => {
        totals.refused += 1;
        return begin(work.refuse);
      },
    });
    hasWaited = true;
    return result;
  }
}

function tooManyReads(): ServiceError {
  return new ServiceError('overloaded', 'too many reads wait for their turn');
}

function callerGone(): ServiceError {
  return new ServiceError('timeout', 'the client no longer waits for this read', { outcome: 'not-applied' });
}
