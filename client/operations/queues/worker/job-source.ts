/** How a worker gets jobs: it waits until its queue has some for it, and claims them. */

import { TIMER_MS_MAX } from '../../../../api/limits.js';
import type { ClaimedJob, PolledQueue, QueueUpdate } from '../../../../api/types/queues.js';
import { claimOperation } from '../../../calls/pipelined.js';
import { KVError } from '../../../errors.js';
import type { ResponseBody } from '../../../transport/response.js';
import { onAbort, sleep } from '../../../transport/signals.js';
import { readRecords } from '../encoding.js';
import { type Poller, subscribe, type Subscriber } from '../poller.js';
import type { QueueContext } from '../context.js';
import type { Claim } from './claim.js';

/** Jobs per claim. */
const CLAIM_LIMIT = 256;
/** How long a node holds a wait for one queue. */
const WAIT_MS = 10_000;
/** A poll leaves out younger claims, most of which end before it arrives. */
const POLLED_AGE_MS = 50;
/** The pause after a failed call, which has already been retried for its whole time limit. */
export const PAUSE_MS = 100;

export interface Consumer {
  readonly name: string;
  getConcurrency(): number;
  readonly ttlMs: number;
  /** Aborted when it takes no further jobs. */
  readonly stopped: AbortSignal;
  onError(error: KVError): void;
  countSlots(): number;
  /** Whether it runs a suspect. */
  isBusy(): boolean;
  listClaims(): Claim[];
}

export interface Claimed {
  /** Pinned to the cluster that has given out the claims. */
  readonly queue: QueueContext<unknown, unknown>;
  readonly jobs: readonly ClaimedJob[];
  /** When the request was first sent, and the free slots at that time. */
  readonly sentMs: number;
  readonly slots: number;
  readonly more: boolean;
  /** Only suspects are next, which a busy worker does not get. */
  readonly isBlocked: boolean;
}

export class JobSource implements Subscriber {
  readonly #queue: QueueContext<unknown, unknown>;
  readonly #consumer: Consumer;
  readonly #poller: Poller;
  #endWait: ((outcome: number | 'failed' | 'refused') => void) | undefined;

  constructor(queue: QueueContext<unknown, unknown>, consumer: Consumer) {
    this.#queue = queue;
    this.#consumer = consumer;
    this.#poller = subscribe(queue.namespace.context, this);
    onAbort(consumer.stopped, () => this.interrupt());
  }

  /** Ends the wait, whose poll is outdated. */
  interrupt(): void {
    this.#endWait?.(0);
    this.#poller.refresh();
  }

  close(): void {
    this.#poller.unsubscribe(this);
  }

  /**
   * The request is filled in only when it is sent. So it leaves with the first result of a turn,
   * and still counts the slots that the others have freed.
   *
   * @param ahead how many jobs to claim beyond those slots
   */
  async claim(limitMax: number, ahead: number): Promise<Claimed> {
    const queue = this.#queue.pinned();
    const { namespace, key } = queue;
    const consumer = this.#consumer;
    let sent: Pick<Claimed, 'sentMs' | 'slots'> | undefined;
    const noteSent = () =>
      (sent ??= { sentMs: namespace.clock.nowMs(), slots: Math.max(1, consumer.countSlots()) });
    const busy = consumer.isBusy();
    const body = {
      key,
      ttlMs: consumer.ttlMs,
      get limit() {
        return Math.min(noteSent().slots + ahead, limitMax, CLAIM_LIMIT);
      },
      busy,
      ...(busy && { passSuspects: true }),
      worker: consumer.name,
    };
    const read = (response: ResponseBody): Claimed => {
      const [jobs, more] = [readRecords<ClaimedJob>(response, 'jobs'), response['more'] === true];
      return { queue, jobs, more, isBlocked: more && jobs.length === 0 && busy, ...noteSent() };
    };
    // With further slots, any of them may take a job before the next one of a group is ready.
    const commits =
      consumer.getConcurrency() === 1 ? consumer.listClaims().filter((one) => one.isEnding) : [];
    const claim = claimOperation(
      body,
      read,
      commits.map(({ job }) => job),
    );
    // If the request gave up, any jobs that it has claimed would lose an attempt without a run.
    claim.shouldGoOn = (error) => {
      if (consumer.stopped.aborted) return false;
      consumer.onError(error);
      return true;
    };
    return namespace.call(claim, {});
  }

  /** Resolves with the worker's share of the jobs, which is infinite if it is not known. */
  async wait(): Promise<number> {
    this.#poller.add(this);
    const outcome = await new Promise<number | 'failed' | 'refused'>((resolve) => {
      this.#endWait = (given) => {
        this.#endWait = undefined;
        resolve(given);
      };
    });
    if (typeof outcome === 'number') return outcome;
    if (outcome === 'refused') return this.#waitAlone();
    // If the cluster is in trouble, the claim reports that.
    await sleep(this.#queue.namespace.clock, PAUSE_MS, this.#consumer.stopped);
    return Infinity;
  }

  /** Waits for this queue alone, which fails with the reason why the shared poll was refused. */
  async #waitAlone(): Promise<number> {
    const { namespace, key } = this.#queue;
    const input = { query: { key, waitMs: String(WAIT_MS) }, isSlow: true };
    const timeoutMs = Math.min(WAIT_MS + namespace.settings.retry.attemptTimeoutMs, TIMER_MS_MAX);
    const read = (body: ResponseBody) => (body['ready'] === true ? Infinity : 0);
    try {
      return await namespace.request('waitForJobs', input, read, {
        timeoutMs,
        signal: this.#consumer.stopped,
      });
    } catch (error) {
      if (error instanceof KVError && error.retryable) return Infinity;
      throw error;
    }
  }

  get isWaiting(): boolean {
    return this.#endWait !== undefined;
  }

  describe(): PolledQueue {
    const [worker, concurrency] = [this.#consumer.name, this.#consumer.getConcurrency()];
    const claims = this.#consumer
      .listClaims()
      .filter((claim) => claim.isWatched && claim.ageMs >= POLLED_AGE_MS)
      .map(({ job: { id, claim } }) => ({ id, claim }));
    const slots = this.isWaiting ? Math.max(1, Math.min(this.#consumer.countSlots(), CLAIM_LIMIT)) : 0;
    return { key: this.#queue.key, worker, concurrency, slots, claims };
  }

  onUpdate({ ready = 0, lost = [], forbidden = false }: QueueUpdate): void {
    if (forbidden || ready > 0) this.#endWait?.(forbidden ? 'refused' : ready);
    if (lost.length === 0) return;
    const tokens = new Map(lost.map(({ id, claim }) => [id, claim]));
    for (const claim of this.#consumer.listClaims())
      if (tokens.get(claim.job.id) === claim.job.claim) claim.onEnded();
  }

  onFailure({ retryable }: KVError): void {
    this.#endWait?.(retryable ? 'failed' : 'refused');
  }
}
