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

export function addLabelledCounter(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[],
  read: () => Series,
): void {
  new Counter({
    name,
    help,
    labelNames,
    registers: [registry],
    collect() {
      this.reset();
      for (const [labels, value] of read()) this.inc(labels, value);
    },
  });
}

export function addLabelledGauge(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[],
  read: () => Series,
): void {
  new Gauge({
    name,
    help,
    labelNames,
    registers: [registry],
    collect() {
      this.reset();
      for (const [labels, value] of read()) this.set(labels, value);
    },
  });
}
