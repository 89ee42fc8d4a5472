/** Gauges and counters whose values are read at each scrape. */

import { Counter, Gauge, type Registry } from 'prom-client';

/** Values by labels. */
type Series = readonly (readonly [labels: Readonly<Record<string, string>>, value: number])[];

/** @param read undefined: there is no value */
export function addGauge(
  registry: Registry,
  name: string,
  help: string,
  read: () => number | undefined,
): void {
  new Gauge({
    name,
    help,
    registers: [registry],
    collect() {
      const value = read();
      if (value === undefined) this.remove();
      else this.set(value);
    },
  });
}

/** @param read undefined counts as 0 */
export function addCounter(
  registry: Registry,
  name: string,
  help: string,
  read: () => number | undefined,
): void {
  addLabelledCounter(registry, name, help, [], () => [[{}, read() ?? 0]]);
}

/** A counter sums the values that have the same labels. */
function addLabelled(
  Metric: typeof Counter | typeof Gauge,
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[],
  read: () => Series | Promise<Series>,
): void {
  async function collect(this: Counter | Gauge): Promise<void> {
    const series = await read();
    this.reset();
    for (const [labels, value] of series) {
      if (this instanceof Gauge) this.set(labels, value);
      else this.inc(labels, value);
    }
  }
  new Metric({ name, help, labelNames, registers: [registry], collect });
}

export const addLabelledCounter = addLabelled.bind(undefined, Counter);
export const addLabelledGauge = addLabelled.bind(undefined, Gauge);
