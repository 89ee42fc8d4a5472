/** Histograms of `GET /metrics`, and their differences. */

export interface Histogram {
  readonly count: number;
  readonly sumSeconds: number;
  /** Cumulative counts for each upper bound; the last bound is infinite. */
  readonly buckets: readonly { readonly upToSeconds: number; readonly count: number }[];
}

export interface Times {
  readonly count: number;
  readonly meanMs: number;
  /** Limited by the precision of the buckets. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** The histograms with this name by their labels (`stage="queue"`), in the order of the text. */
export function histogramsIn(text: string, name: string): Map<string, Histogram> {
  const found = new Map<
    string,
    { count: number; sumSeconds: number; buckets: Histogram['buckets'][number][] }
  >();
  for (const line of text.split('\n')) {
    if (!line.startsWith(name)) continue;
    const [, part, inBraces = '', number = ''] =
      /^_(bucket|sum|count)(?:\{(.*)\})? (\S+)/.exec(line.slice(name.length)) ?? [];
    if (part === undefined) continue;
    const labels = inBraces.split(',').filter((label) => label !== '');
    const isBound = (label: string): boolean => label.startsWith('le="');
    const key = labels
      .filter((label) => !isBound(label))
      .toSorted()
      .join(',');
    const histogram = found.get(key) ?? { count: 0, sumSeconds: 0, buckets: [] };
    found.set(key, histogram);
    if (part === 'count') histogram.count = Number(number);
    else if (part === 'sum') histogram.sumSeconds = Number(number);
    else {
      const bound = labels.find(isBound)?.slice(4, -1) ?? '';
      const upToSeconds = bound === '+Inf' ? Number.POSITIVE_INFINITY : Number(bound);
      histogram.buckets.push({ upToSeconds, count: Number(number) });
    }
  }
  return found;
}

/** The observations after `before`, which may be undefined. */
export function since(before: Histogram | undefined, after: Histogram): Histogram {
  return {
    count: after.count - (before?.count ?? 0),
    sumSeconds: after.sumSeconds - (before?.sumSeconds ?? 0),
    buckets: after.buckets.map(({ upToSeconds, count }, at) => {
      return { upToSeconds, count: count - (before?.buckets[at]?.count ?? 0) };
    }),
  };
}

/** Adds the histograms of several processes. */
export function merge([first, ...others]: readonly Histogram[]): Histogram | undefined {
  return others.reduce((sum: Histogram | undefined, one): Histogram | undefined => {
    return (
      sum && {
        count: sum.count + one.count,
        sumSeconds: sum.sumSeconds + one.sumSeconds,
        buckets: sum.buckets.map(({ upToSeconds, count }, at) => {
          return { upToSeconds, count: count + (one.buckets[at]?.count ?? 0) };
        }),
      }
    );
  }, first);
}

/** Undefined without observations. */
export function timesOf(histogram: Histogram): Times | undefined {
  const { count, sumSeconds } = histogram;
  if (count <= 0) return undefined;
  return {
    count,
    meanMs: (1000 * sumSeconds) / count,
    p50Ms: 1000 * quantile(histogram, 0.5),
    p99Ms: 1000 * quantile(histogram, 0.99),
  };
}

/**
 * Interpolates linearly within a bucket, as Prometheus does; observations above the last finite
 * bound count as that.
 */
function quantile({ count, buckets }: Histogram, share: number): number {
  const rank = share * count;
  let [below, lower] = [0, 0];
  for (const { upToSeconds, count: upTo } of buckets) {
    if (upTo >= rank && upTo > below) {
      if (upToSeconds === Number.POSITIVE_INFINITY) return lower;
      return lower + ((upToSeconds - lower) * (rank - below)) / (upTo - below);
    }
    below = upTo;
    if (upToSeconds !== Number.POSITIVE_INFINITY) lower = upToSeconds;
  }
  return lower;
}
