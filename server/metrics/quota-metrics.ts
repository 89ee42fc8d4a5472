/** How full the quotas are, and what was refused for lack of space. It is read at each scrape. */

import type { Registry } from 'prom-client';
import type { Quota } from '../../state-machine/kv/layout/quota-rows.js';
import { measureUse, type SpaceRefusals } from '../node/proposals/space-refusals.js';
import { addLabelledCounter, addLabelledGauge } from './collected.js';

/** A cluster may have thousands of quotas, so the series need a bound. */
export const QUOTA_SERIES_MAX = 100;

/** The label of this metric names prefixes, so only clients that may read every key see it. */
export const QUOTA_USE_METRIC = 'kv_quota_used_ratio';

export interface QuotaSources {
  /** Empty unless this node leads. */
  readonly quotas?: () => Promise<readonly Quota[]>;
  readonly refusals?: () => SpaceRefusals['counts'] | undefined;
}

export function quotaMetrics(registry: Registry, { quotas, refusals }: QuotaSources): void {
  const help = `Fraction of a prefix's quota in use, by keys or by bytes, whichever is higher; the leader reports the ${QUOTA_SERIES_MAX} fullest quotas`;
  addLabelledGauge(registry, QUOTA_USE_METRIC, help, ['prefix'], async () => {
    const fullest = ((await quotas?.()) ?? []).toSorted((a, b) => measureUse(b) - measureUse(a));
    return fullest.slice(0, QUOTA_SERIES_MAX).map((quota) => [{ prefix: quota.prefix }, measureUse(quota)]);
  });
  addLabelledCounter(
    registry,
    'kv_space_refused_writes_total',
    "Writes that this node refused for lack of space while it was the leader, by what was full: disk, quota (limits.dataBytes) or prefix (a prefix's quota)",
    ['of'],
    () => Object.entries(refusals?.() ?? {}).map(([of, count]) => [{ of }, count]),
  );
}
