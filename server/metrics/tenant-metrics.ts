/** The work that each tenant causes on this node. It is read at each scrape. */

import type { Registry } from 'prom-client';
import type { NodeTenants, TenantCounts } from '../../api/inspection/tenants.js';
import { addGauge, addLabelledCounter } from './collected.js';

/** Operators name their users, so the series need a bound. */
export const TENANT_SERIES_MAX = 100;

const COUNTERS: readonly (readonly [name: string, help: string, pick: (total: TenantCounts) => number])[] = [
  [
    'kv_tenant_operations_total',
    `Keys and jobs that a tenant has read or written on this node; for the ${TENANT_SERIES_MAX} busiest tenants`,
    ({ operations }) => operations,
  ],
  [
    'kv_tenant_bytes_total',
    'Size of the keys and values that a tenant has read or written',
    ({ bytes }) => bytes,
  ],
  [
    'kv_tenant_wait_seconds_total',
    "Time that a tenant's calls have spent queued or throttled",
    ({ waitedMs }) => waitedMs / 1000,
  ],
  [
    'kv_tenant_refused_total',
    "A tenant's calls that were refused by a limit or timed out in the queue",
    ({ refused }) => refused,
  ],
];

/** Their labels name other users. */
export const METRICS_WITH_TENANTS = COUNTERS.map(([name]) => name);

/** Returns the busiest tenants; undefined while the node is starting. */
export type TenantSource = (limit: number) => Omit<NodeTenants, 'id'> | undefined;

export function tenantMetrics(registry: Registry, source: TenantSource): void {
  let report: ReturnType<TenantSource>;
  /** The metrics of one scrape share a report. */
  const read = (): ReturnType<TenantSource> => {
    if (report === undefined) setImmediate(() => (report = undefined));
    return (report ??= source(TENANT_SERIES_MAX));
  };
  for (const [name, help, pick] of COUNTERS)
    addLabelledCounter(registry, name, help, ['tenant'], () =>
      (read()?.tenants ?? []).map(({ name: tenant, total }) => [{ tenant }, pick(total)]),
    );
  addGauge(
    registry,
    'kv_tenants',
    'Users and addresses that have made calls on this node',
    () => read()?.count,
  );
}
