/**
 * A histogram for the path of a call. An observation only adds to two numbers, whereas
 * prom-client's histogram validates and hashes its labels each time. The buckets are summed at the
 * scrape.
 */

import type { Metric, Registry } from 'prom-client';

type Labels = Readonly<Record<string, string>>;

interface HistogramOptions {
  readonly name: string;
  readonly help: string;
  readonly labelNames?: readonly string[];
  /** The upper bounds, ascending. */
  readonly buckets: readonly number[];
}

export type Observe = (value: number) => void;

/** Returns a function that adds a series. A labelled series is shown once it has a value. */
export function addHistogram(registry: Registry, options: HistogramOptions): (labels?: Labels) => Observe {
  const { name, buckets, labelNames = [] } = options;
  const bounds = [...buckets, Infinity];
  const all: { readonly labels: Labels; readonly counts: number[]; sum: number }[] = [];
  const listValues = ({ labels, counts, sum }: (typeof all)[number]) => {
    let count = 0;
    const values = bounds.map((bound, at) => {
      count += counts[at] ?? 0;
      const le = bound === Infinity ? '+Inf' : bound;
      return { metricName: `${name}_bucket`, labels: { le, ...labels }, value: count };
    });
    if (count === 0 && labelNames.length > 0) return [];
    const totals = [
      { metricName: `${name}_sum`, labels, value: sum },
      { metricName: `${name}_count`, labels, value: count },
    ];
    return [...values, ...totals];
  };
  const metric = { ...options, type: 'histogram' };
  const get = () => Promise.resolve({ ...metric, values: all.flatMap(listValues) });
  // A registry uses only these members of a metric.
  registry.registerMetric({ ...metric, get } as unknown as Metric);
  return (labels = {}) => {
    const series = { labels, counts: bounds.map(() => 0), sum: 0 };
    all.push(series);
    return (value) => {
      let at = 0;
      while (value > (bounds[at] ?? Infinity)) at += 1;
      series.counts[at] = (series.counts[at] ?? 0) + 1;
      series.sum += value;
    };
  };
}
