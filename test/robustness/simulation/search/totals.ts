/** The totals of many runs. */

import type { RunReport } from '../run.js';

export class Totals {
  #seeds = 0;
  #steps = 0;
  #simulatedMs = 0;
  #operations = 0;
  #acknowledged = 0;
  /** The faults, and the cases of the history workload. */
  readonly #counts = new Map<string, number>();

  add(run: RunReport): void {
    this.#seeds += 1;
    this.#steps += run.steps;
    this.#simulatedMs += run.simulatedMs;
    this.#operations += run.operations;
    this.#acknowledged += run.acknowledged;
    for (const [kind, count] of [...run.faults, ...run.cases])
      this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + count);
  }

  headline(): string {
    return `${this.#seeds} seeds, ${this.#steps} steps, ${minutes(this.#simulatedMs)} simulated`;
  }

  report({ tookMs, cpuMs }: { readonly tookMs: number; readonly cpuMs: number }): string {
    const kinds = [...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1));
    return [
      `${this.headline()} in ${(tookMs / 1000).toFixed(1)} s, ${minutes(cpuMs)} of CPU`,
      `${this.#operations} operations, ${this.#acknowledged} with a definite answer; every history linearizable`,
      ...kinds.map(([kind, count]) => `  ${kind.padEnd(32)} ${count}`),
    ].join('\n');
  }
}

export function minutes(ms: number): string {
  return `${(ms / 60_000).toFixed(1)} minutes`;
}
