/**
 * Node.js accepts one connection in each turn of its event loop. A busy node has long turns, so new
 * connections would queue up in the kernel, where a probe waits behind those of a greedy tenant.
 * Therefore no waiting work starts while connections keep arriving, which makes the turns short.
 */

import type { Clock } from '../common/ports.js';

/** After this many turns the work goes on, so that a flood of connections can't stop it. */
export const PAUSED_TURNS_MAX = 32;

export class AcceptPause {
  readonly #clock: Pick<Clock, 'soon'>;
  readonly #resume: () => void;
  #turnsLeft = 0;
  #hasAccepted = false;

  /** @param resume is called at the end of each pause */
  constructor(clock: Pick<Clock, 'soon'>, resume: () => void) {
    this.#clock = clock;
    this.#resume = resume;
  }

  get isPaused(): boolean {
    return this.#turnsLeft > 0;
  }

  recordConnection(): void {
    this.#hasAccepted = true;
    if (this.isPaused) return;
    this.#turnsLeft = PAUSED_TURNS_MAX;
    this.#clock.soon(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#turnsLeft = this.#hasAccepted ? this.#turnsLeft - 1 : 0;
    this.#hasAccepted = false;
    if (this.isPaused) this.#clock.soon(this.#endTurn);
    else this.#resume();
  };
}
