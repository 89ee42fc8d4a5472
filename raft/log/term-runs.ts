/**
 * The term of every entry, stored as the starts of runs with equal terms. Terms change rarely, so
 * millions of entries need only a few numbers.
 */

import type { Index, Position, Term } from '../entry.js';

export class TermRuns {
  /** Invariant: strictly increasing in index and in term. */
  readonly #runs: Position[];

  constructor(runs: readonly Position[]) {
    this.#runs = [...runs];
  }

  get runs(): readonly Position[] {
    return this.#runs;
  }

  /** The log must contain `index`. */
  at(index: Index): Term | undefined {
    return this.#runs[this.#runAt(index)]?.term;
  }

  push(index: Index, term: Term): void {
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ index, term });
  }

  truncateFrom(index: Index): void {
    while (this.#runs.length > 0 && (this.#runs.at(-1)?.index ?? 0) >= index) this.#runs.pop();
  }

  /**
   * Removes everything at or before `index`. A run that continues past `index` then starts at the
   * next entry.
   */
  compactTo(index: Index): void {
    const run = this.#runAt(index + 1);
    const term = this.#runs[run]?.term;
    this.#runs.splice(0, run + 1);
    if (term !== undefined && this.#runs[0]?.index !== index + 1)
      this.#runs.unshift({ index: index + 1, term });
  }

  /** The largest index up to `index` whose term is at most `term`; 0 if there is none. */
  lastIndexOfTermAtMost(index: Index, term: Term): Index {
    let end = index;
    for (let run = this.#runAt(index); run >= 0; run -= 1) {
      const start = this.#runs[run];
      if (start === undefined || start.term <= term) return end;
      end = start.index - 1;
    }
    return end;
  }

  /** The position of the run that contains `index`; -1 if `index` is before the first one. */
  #runAt(index: Index): number {
    let low = 0;
    let high = this.#runs.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#runs[middle]?.index ?? Infinity) <= index) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
