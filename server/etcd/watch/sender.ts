/**
 * Sends the responses of one stream. It does one task at a time, since their order is the promise:
 * nothing may come between the fragments of a revision, or between a progress response and the
 * check that allows it.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { indexOfRevision } from '../../../state-machine/kv/layout/etcd-revision.js';
import { ServiceError } from '../../../api/service-error.js';
import type { ChangeEvent, CutOff, Watch } from '../../../store/changes.js';
import type { NodeStatusSource } from '../../service/service.js';
import { revisionOfEvent } from '../kv/entries.js';
import { ENUMS, type Id64, type Message } from '../../../api/etcd/messages.js';
import { Responses } from './responses.js';

/** The id in a response that concerns no particular watch. */
export const NO_WATCH = -1;

/** Other work gets a turn of the event loop after this many responses or reads. */
const STEPS_PER_TURN = 256;
/** The events of one revision for a watch without `fragment`, which are held in memory. */
export const REVISION_BYTES_MAX = 256 * 1024 * 1024;
/** Watches that this side has cancelled, and whose ids stay taken until the client does so too. */
const ENDED_MAX = 1024;

export type Send = (response: Message<'WatchResponse'>) => Promise<void>;

/** A watch with the options of its request. */
export interface Subscription {
  readonly id: Id64;
  readonly watch: Watch;
  /** The first etcd revision that it asks for; 0: the next one. */
  readonly start: number;
  readonly filters: readonly number[];
  readonly allowsFragments: boolean;
  readonly wantsProgress: boolean;
  /** Since the last progress interval. */
  hadEvents: boolean;
}

export interface SenderOptions {
  readonly status: Pick<NodeStatusSource, 'revision' | 'etcdRevision'>;
  readonly send: Send;
  readonly progressIntervalMs: number;
  /** The stream can't continue. */
  readonly fail: (error: unknown) => void;
}

export class Sender {
  readonly #options: SenderOptions;
  readonly #open = new Map<Id64, Subscription>();
  readonly #ended = new Set<Id64>();
  /** Served in turn, one read each. */
  readonly #readable = new Set<Subscription>();
  #lastTask: Promise<void> = Promise.resolve();
  #isRoundDue = false;
  #progressTimer: NodeJS.Timeout | undefined;
  #steps = 0;
  #isClosed = false;

  constructor(options: SenderOptions) {
    this.#options = options;
  }

  has(id: Id64): boolean {
    return this.#open.has(id) || this.#ended.has(id);
  }

  respond(response: Message<'WatchResponse'>): Promise<void> {
    return this.#run(() => this.#options.send(response));
  }

  /** Takes over the watch, and confirms its creation. */
  async add(subscription: Subscription): Promise<void> {
    const { id, watch, wantsProgress } = subscription;
    await this.#run(async () => {
      this.#open.set(id, subscription);
      watch.onReadable = () => this.#markReadable(subscription);
      if (watch.isReadable) this.#markReadable(subscription);
      if (wantsProgress && this.#progressTimer === undefined) this.#scheduleProgress();
      await this.#options.send({ header: { revision: watch.etcdRevision }, watch_id: id, created: true });
    });
    if (this.#isClosed) watch.close();
  }

  /** Confirms the creation of a watch, and cancels it at once. */
  addEnded(id: Id64, why: Message<'WatchResponse'>): Promise<void> {
    return this.#run(async () => {
      await this.#options.send({ watch_id: id, created: true });
      await this.#end(id, why);
    });
  }

  cancel(id: Id64): Promise<void> {
    return this.#run(async () => {
      if (!this.has(id)) return;
      this.#remove(id);
      await this.#options.send({ watch_id: id, canceled: true });
    });
  }

  /**
   * Sends all events up to the newest revision of this node, and then that revision. Later events
   * wait, since clients resume after the last revision that they were told. There is no response
   * without a watch, if it would set one back to before its start, or while one waits for a purge.
   */
  reportProgress(): Promise<void> {
    return this.#run(async () => {
      const [index, revision] = [this.#options.status.revision(), this.#newestRevision()];
      for (let behind = [...this.#readable]; behind.length > 0;) {
        for (const subscription of behind) await this.#deliver(subscription, index);
        behind = behind.filter(
          ({ id, watch }) => this.#open.has(id) && watch.isReadable && watch.position.seen < index,
        );
      }
      for (const { start, watch } of this.#open.values())
        if (start > revision + 1 || watch.position.seen < index) return;
      if (this.#open.size > 0) await this.#options.send({ header: { revision }, watch_id: NO_WATCH });
    });
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#progressTimer);
    for (const id of this.#open.keys()) this.#remove(id);
  }

  /** Never rejects: a failed task ends the stream, so that nothing follows a gap. */
  #run(task: () => Promise<void>): Promise<void> {
    this.#lastTask = this.#lastTask
      .then(() => (this.#isClosed ? undefined : task()))
      .catch((error: unknown) => {
        this.close();
        this.#options.fail(error);
      });
    return this.#lastTask;
  }

  #markReadable(subscription: Subscription): void {
    this.#readable.add(subscription);
    if (this.#isRoundDue) return;
    this.#isRoundDue = true;
    // The writes of this turn are answered first, and their events share a response.
    setImmediate(() => void this.#run(() => this.#round()));
  }

  async #round(): Promise<void> {
    this.#isRoundDue = false;
    const due = [...this.#readable];
    for (const subscription of due) await this.#deliver(subscription, Infinity);
  }

  /** Sends one read of the watch, and whatever else belongs to its last revision. */
  async #deliver(subscription: Subscription, through: number): Promise<void> {
    const { id, watch, allowsFragments } = subscription;
    const responses = new Responses(id, allowsFragments);
    let last = through;
    do {
      if (this.#isTurnOver()) await nextTurn();
      const read = await watch.read(last);
      if (this.#isClosed) return;
      if ('type' in read) return this.#cutOff(id, read);
      const wanted = read.filter((event) => isWanted(subscription, event));
      for (const response of responses.add(wanted)) await this.#options.send(response);
      if (responses.bytes > REVISION_BYTES_MAX) return this.#end(id, { cancel_reason: TOO_LARGE });
      last = indexOfRevision(responses.revision);
    } while (watch.position.seen < last);
    if (responses.bytes > 0) {
      subscription.hadEvents = true;
      await this.#options.send(responses.take());
    }
    if (watch.isReadable) this.#markReadable(subscription);
    else this.#readable.delete(subscription);
  }

  #scheduleProgress(): void {
    const notify = (): void => void this.#run(() => this.#notifyProgress());
    this.#progressTimer = setTimeout(notify, this.#options.progressIntervalMs);
  }

  async #notifyProgress(): Promise<void> {
    for (const subscription of this.#open.values()) {
      const { id, watch, start, wantsProgress, hadEvents } = subscription;
      if (!wantsProgress) continue;
      subscription.hadEvents = false;
      const revision = this.#newestRevision();
      const isBehind = watch.isReadable || watch.position.seen < this.#options.status.revision();
      if (hadEvents || isBehind || start > revision + 1) continue;
      await this.#options.send({ header: { revision }, watch_id: id });
      if (this.#isTurnOver()) await nextTurn();
    }
    if (!this.#isClosed) this.#scheduleProgress();
  }

  /** The revision in the header of a `Range` on this node. */
  #newestRevision(): number {
    return Math.max(1, this.#options.status.etcdRevision());
  }

  #isTurnOver(): boolean {
    this.#steps = (this.#steps + 1) % STEPS_PER_TURN;
    return this.#steps === 0;
  }

  /** Fails the stream if another node could continue the watch, since clients resume only those. */
  #cutOff(id: Id64, { why, oldestEtcdRevision = 1 }: CutOff): Promise<void> {
    if (why !== 'revision-compacted') throw new ServiceError(why, 'the watch was closed');
    return this.#end(id, { compact_revision: oldestEtcdRevision });
  }

  #end(id: Id64, why: Message<'WatchResponse'>): Promise<void> {
    this.#remove(id);
    this.#ended.add(id);
    for (const oldest of this.#ended) {
      if (this.#ended.size <= ENDED_MAX) break;
      this.#ended.delete(oldest);
    }
    // The header must not pass for progress.
    return this.#options.send({ header: { revision: 0 }, watch_id: id, canceled: true, ...why });
  }

  #remove(id: Id64): void {
    this.#ended.delete(id);
    const subscription = this.#open.get(id);
    if (subscription === undefined) return;
    this.#open.delete(id);
    this.#readable.delete(subscription);
    subscription.watch.onReadable = undefined;
    subscription.watch.close();
  }
}

const TOO_LARGE = `quorumkv: the events of one revision exceed ${REVISION_BYTES_MAX} bytes; enable the watch's fragment option`;

function isWanted({ start, filters }: Subscription, event: ChangeEvent): boolean {
  const { NOPUT, NODELETE } = ENUMS.FilterType;
  return revisionOfEvent(event) >= start && !filters.includes(event.change.kind === 'put' ? NOPUT : NODELETE);
}
