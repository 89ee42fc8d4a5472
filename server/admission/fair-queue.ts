/**
 * Bounds the work in progress, and lets those who wait take turns by what their work costs. It is
 * start-time fair queuing (Goyal, Vin and Cheng, 1996), as in Kubernetes' priority and fairness.
 *
 * Each flow has a tag, which grows by the cost of the work that it starts. The waiting flow with
 * the lowest tag is next. A flow that was idle begins at the tag that was served last, so it saves
 * nothing up. Within a flow the connections alternate, and each keeps the order of its work.
 *
 * For example, ann has forty pipelines of 1,000 writes waiting, and bob forty of 100. Then ten of
 * bob's start for each of ann's. Eve's single write is small, and starts at once.
 */

import { BTree } from '../../persistence/btree.js';

export interface FairQueueOptions {
  /** Work starts while less than this is in progress. It may change at any time. */
  readonly window: () => number;
  /** A flow with no more than this in progress waits for no turn, within half a window more. */
  readonly smallCost: number;
  /** While this much is waiting, a flow with more than its equal share is refused. */
  readonly waitingMax: number;
}

export interface Work<T> {
  /** Whose turn it takes. */
  readonly flow: object;
  readonly connection: object;
  /** An estimate, if there is `measure`. */
  readonly cost: number;
  /**
   * What it takes of the window besides `cost`, for work that is charged afterwards. It is asked
   * when the work starts, so it can go by the work before it.
   */
  readonly reserve?: (() => number) | undefined;
  /** It is called in the order of the connection, and must not wait for the same queue. */
  readonly start: () => Promise<T>;
  /** What it has really cost. */
  readonly measure?: ((result: T) => number) | undefined;
  /** If it has to wait: calls `task` to end that wait, unless the returned function is called. */
  readonly giveUp?: ((task: () => void) => () => void) | undefined;
  /** The result if it is not started, since too much is waiting or its time is over. */
  readonly refuse: () => Promise<T>;
}

interface Waiter {
  readonly cost: number;
  readonly start: () => void;
}

class Flow {
  tag = 0;
  /** While it waits: the cost of its next work, and its number among all that began to wait. */
  nextCost = 0;
  arrival = 0;
  runningCost = 0;
  waitingCost = 0;
  /** By connection, the next one first. */
  waiting: Map<object, Set<Waiter>> | undefined;

  get next(): Waiter | undefined {
    const [waiters] = this.waiting?.values() ?? [];
    const [first] = waiters ?? [];
    return first;
  }
}

export class FairQueue {
  readonly #options: FairQueueOptions;
  readonly #flows = new WeakMap<object, Flow>();
  /** The flows that wait, the next one first. Only `#change` may alter one of them. */
  readonly #backlogged = new BTree<Flow, undefined>(undefined, compareFlows);
  #arrivals = 0;
  /** The tag at which the latest turn has begun. */
  #virtualTime = 0;
  #runningCost = 0;
  /** That in the second window. */
  #smallCost = 0;
  #waitingCost = 0;

  constructor(options: FairQueueOptions) {
    this.#options = options;
  }

  get hasWaiters(): boolean {
    return this.#backlogged.size > 0;
  }

  /** Whether further work would have to wait, unless it is small. */
  get isFull(): boolean {
    return this.hasWaiters || this.#runningCost >= this.#options.window();
  }

  /** Starts the work now, or when its turn has come. */
  run<T>(work: Work<T>): Promise<T> {
    let flow = this.#flows.get(work.flow);
    if (flow === undefined) this.#flows.set(work.flow, (flow = new Flow()));
    if (flow.waiting === undefined) {
      flow.tag = Math.max(flow.tag, this.#virtualTime);
      if (!this.isFull) return this.#runInSlot(flow, work);
      const isSmall = flow.runningCost + work.cost + (work.reserve?.() ?? 0) <= this.#options.smallCost;
      if (isSmall && this.#smallCost < this.#options.window() / 2) return this.#passBy(flow, work);
    } else if (this.exceedsShare(work.flow, this.#options.waitingMax, work.cost)) return work.refuse();
    return this.#wait(flow, work);
  }

  /** Adds to the cost of work that the flow has started. */
  charge(flow: object, cost: number): void {
    const known = this.#flows.get(flow);
    if (known !== undefined) this.#addToTag(known, cost);
  }

  /** Whether more than `max` waits, and more than an equal share of that is of this flow. */
  exceedsShare(flow: object, max: number, addedCost = 0): boolean {
    const own = (this.#flows.get(flow)?.waitingCost ?? 0) + addedCost;
    return this.#waitingCost + addedCost > max && own > max / this.#backlogged.size;
  }

  #addToTag(flow: Flow, cost: number): void {
    if (flow.waiting === undefined) flow.tag += cost;
    else this.#change(flow, () => (flow.tag += cost));
  }

  /** Changes a flow, and moves it to its new place among those that wait. */
  #change(flow: Flow, change: () => void): void {
    if (flow.waiting === undefined) flow.arrival = this.#arrivals += 1;
    else this.#backlogged.delete(flow);
    change();
    if (flow.waiting === undefined) return;
    flow.nextCost = flow.next?.cost ?? 0;
    this.#backlogged.set(flow, undefined);
  }

  async #runInSlot<T>(flow: Flow, { cost, reserve, start, measure }: Work<T>): Promise<T> {
    const taken = cost + (reserve?.() ?? 0);
    this.#virtualTime = Math.max(this.#virtualTime, flow.tag);
    this.#addToTag(flow, cost);
    flow.runningCost += taken;
    this.#runningCost += taken;
    try {
      const result = await start();
      if (measure !== undefined) this.#addToTag(flow, measure(result) - cost);
      return result;
    } finally {
      flow.runningCost -= taken;
      this.#runningCost -= taken;
      this.#startNext();
    }
  }

  async #passBy<T>(flow: Flow, { cost, start }: Work<T>): Promise<T> {
    flow.runningCost += cost;
    this.#smallCost += cost;
    try {
      return await start();
    } finally {
      flow.runningCost -= cost;
      this.#smallCost -= cost;
    }
  }

  #wait<T>(flow: Flow, work: Work<T>): Promise<T> {
    const { connection, cost } = work;
    return new Promise((resolve) => {
      const connections = flow.waiting ?? new Map<object, Set<Waiter>>();
      const waiters = connections.get(connection) ?? new Set();
      const leave = (): void => {
        waiters.delete(waiter);
        flow.waitingCost -= cost;
        this.#waitingCost -= cost;
        if (waiters.size === 0) connections.delete(connection);
        if (connections.size === 0) flow.waiting = undefined;
      };
      const cancel = work.giveUp?.(() => {
        this.#change(flow, leave);
        resolve(work.refuse());
      });
      const start = (): void => {
        cancel?.();
        connections.delete(connection);
        connections.set(connection, waiters);
        this.#change(flow, leave);
        resolve(this.#runInSlot(flow, work));
      };
      const waiter = { cost, start };
      this.#change(flow, () => (flow.waiting = connections.set(connection, waiters.add(waiter))));
      flow.waitingCost += cost;
      this.#waitingCost += cost;
    });
  }

  #startNext(): void {
    while (this.hasWaiters && this.#runningCost < this.#options.window())
      this.#backlogged.minKey()?.next?.start();
  }
}

/** Of equal tags the cheaper work is first, or a newcomer would wait for a whole round. */
function compareFlows(one: Flow, other: Flow): number {
  return one.tag - other.tag || one.nextCost - other.nextCost || one.arrival - other.arrival;
}

/** Flows that are known only by a name. Each is forgotten when it has no work. */
export class NamedFlows {
  readonly #flows = new Map<string, { users: number }>();

  async use<T>(name: string, work: (flow: object) => Promise<T>): Promise<T> {
    const flow = this.#flows.get(name) ?? { users: 0 };
    this.#flows.set(name, flow);
    flow.users += 1;
    try {
      return await work(flow);
    } finally {
      flow.users -= 1;
      if (flow.users === 0) this.#flows.delete(name);
    }
  }
}
