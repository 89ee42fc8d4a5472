/** How full the quotas are, and what was refused for lack of space. It is read at each scrape. */

import { Gauge, type Registry } from 'prom-client';
import type { Quota } from '../../state-machine/kv/layout/quota-rows.js';
import { measureUse, type SpaceRefusals } from '../node/proposals/space-refusals.js';
import { addLabelledCounter } from './collected.js';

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
  new Gauge({
    name: QUOTA_USE_METRIC,
    help: `Fraction of a prefix's quota in use, by keys or by bytes, whichever is higher; the leader reports the ${QUOTA_SERIES_MAX} fullest quotas`,
    labelNames: ['prefix'],
    registers: [registry],
    async collect() {
      const fullest = ((await quotas?.()) ?? []).toSorted((a, b) => measureUse(b) - measureUse(a));
      this.reset();
      for (const quota of fullest.slice(0, QUOTA_SERIES_MAX))
        this.set({ prefix: quota.prefix }, measureUse(quota));
    },
  });
  addLabelledCounter(
    registry,
    'kv_space_refused_writes_total',
    "Writes that this node refused for lack of space while it was the leader, by what was full: disk, quota (limits.dataBytes) or prefix (a prefix's quota)",
    ['of'],
    () => Object.entries(refusals?.() ?? {}).map(([of, count]) => [{ of }, count]),
  );
}
