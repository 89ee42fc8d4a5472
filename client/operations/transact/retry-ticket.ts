/**
 * The transactions of a client take turns on the keys on which they have had a conflict. Otherwise
 * a hundred of them on one key would take five thousand runs.
 */

import type { ClientContext } from '../../calls/context.js';

interface Turns {
  /** The end of the last turn that was asked for on each key. */
  readonly last: Map<string, Promise<unknown>>;
  successes: number;
}

const turnsOfClients = new WeakMap<ClientContext, Turns>();

/** The place of one transaction. */
export class RetryTicket {
  readonly #turns: Turns;
  readonly #last: Map<string, Promise<unknown>>;
  #keys: ReadonlySet<string> = new Set();
  #end: () => void = () => undefined;

  constructor(context: ClientContext) {
    this.#turns = turnsOfClients.get(context) ?? { last: new Map(), successes: 0 };
    this.#last = this.#turns.last;
    turnsOfClients.set(context, this.#turns);
  }

  /** How many transactions of the client have succeeded in a turn. */
  get successes(): number {
    return this.#turns.successes;
  }

  recordSuccess(): void {
    if (this.#keys.size > 0) this.#turns.successes += 1;
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  isTakenByOther(key: string): boolean {
    return this.#last.has(key) && !this.has(key);
  }

  /**
   * Resolves when it has these keys too. It gives up those that it has, and lines up for all at
   * once, so that no two transactions wait for each other.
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
