/** Counts finished jobs per minute, for workers with the `metrics` option. */

import type { Draft } from '../store/draft.js';

const MINUTE_MS = 60_000;

export interface Metrics {
  count: number;
  /** The time and the count of the latest point. */
  pointAt: number;
  pointCount: number;
}

/** The data points, newest first, have their own key, which changes only once a minute. */
export const toPointsKey = (key: string): string => `${key}-points`;

export async function countFinished(
  draft: Draft,
  key: string,
  now: number,
  pointsMax: number,
): Promise<void> {
  const metrics = (await draft.get<Metrics>(key)) ?? { count: 0, pointAt: now, pointCount: 0 };
  const minutes = Math.min(Math.floor(now / MINUTE_MS) - Math.floor(metrics.pointAt / MINUTE_MS), pointsMax);
  if (minutes > 0) {
    const earlier = (await draft.get<number[]>(toPointsKey(key))) ?? [];
    const idle = Array.from({ length: minutes - 1 }, () => 0);
    draft.set(
      toPointsKey(key),
      [...idle, metrics.count - metrics.pointCount, ...earlier].slice(0, pointsMax),
    );
    metrics.pointAt = now;
    metrics.pointCount = metrics.count;
  }
  metrics.count += 1;
  draft.set(key, metrics);
}
