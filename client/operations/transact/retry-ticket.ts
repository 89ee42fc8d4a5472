/**
 * The transactions of a client take turns on the keys on which they have had a conflict. Otherwise
 * a hundred of them on one key would take five thousand runs.
 */

import type { ClientContext } from '../../calls/context.js';

interface Turns {
  /** The end of the last turn that was asked for on each key. */
  readonly last: Map<string, Promise<unknown>>;
  /** When a turn last ended with a result, or with an error of the callback's own. */
  progressMs: number;
  pendingRequests: number;
  /** Since when the transactions have been sending requests without getting any response. */
  silentSinceMs: number | undefined;
}

const turnsOfClients = new WeakMap<ClientContext, Turns>();

/** The place of one transaction. */
export class RetryTicket {
  readonly #calls: ClientContext['calls'];
  readonly #turns: Turns;
  readonly #last: Map<string, Promise<unknown>>;
  #keys: ReadonlySet<string> = new Set();
  #end: () => void = () => undefined;

  constructor(context: ClientContext) {
    this.#calls = context.calls;
    this.#turns = turnsOfClients.get(context) ?? {
      last: new Map(),
      progressMs: -Infinity,
      pendingRequests: 0,
      silentSinceMs: undefined,
    };
    this.#last = this.#turns.last;
    turnsOfClients.set(context, this.#turns);
  }

  /** The clock of this class. It pauses while the client is rate limited. */
  nowMs(): number {
    return this.#calls.unthrottledNowMs();
  }

  /** When a transaction of the client last made use of its turn. */
  get progressMs(): number {
    return this.#turns.progressMs;
  }

  /** How long the client's transactions have been waiting for any response. */
  get silentMs(): number {
    const { silentSinceMs } = this.#turns;
    return silentSinceMs === undefined ? 0 : this.nowMs() - silentSinceMs;
  }

  /** Awaits a request of this transaction, so that `silentMs` covers it. */
  async track<T>(request: Promise<T>): Promise<T> {
    const turns = this.#turns;
    turns.silentSinceMs ??= this.nowMs();
    turns.pendingRequests += 1;
    try {
      const response = await request;
      turns.silentSinceMs = turns.pendingRequests > 1 ? this.nowMs() : undefined;
      return response;
    } finally {
      turns.pendingRequests -= 1;
    }
  }

  recordProgress(): void {
    if (this.#keys.size > 0) this.#turns.progressMs = this.nowMs();
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  isTakenByOther(key: string): boolean {
    return this.#last.has(key) && !this.has(key);
  }

  /**
   * Resolves when this transaction has its turn on the added keys too. It gives up its current keys
   * and queues for all of them at once, so that no two transactions wait for each other.
   */
  extend(added: readonly string[]): Promise<unknown> {
    this.end();
    const keys = (this.#keys = new Set([...this.#keys, ...added]));
    const started = Promise.all([...keys].flatMap((key) => this.#last.get(key) ?? []));
    const ended = Promise.all([started, new Promise<void>((resolve) => (this.#end = resolve))]).then(() => {
      for (const key of keys) if (this.#last.get(key) === ended) this.#last.delete(key);
    });
    for (const key of keys) this.#last.set(key, ended);
    return started;
  }

  end(): void {
    this.#end();
  }
}
