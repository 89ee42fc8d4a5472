/** Who keeps the nodes busy. */

import { formatDuration } from '../../../../api/format/format-duration.js';
import { formatSize } from '../../../../api/format/format-size.js';
import {
  type LimitUse,
  type NodeTenants,
  type TenantRow,
  type TenantsResponse,
  listLimitUses,
  sumOverNodes,
} from '../../../../api/inspection/tenants.js';
import { call } from '../api.js';
import { PolledAlert } from '../components.js';
import { count } from '../format.js';
import { usePolled } from '../hooks.js';
import { Loading } from '../keys/parts.js';
import { type Column, Gauge, Records } from './tables.js';

const POLL_MS = 2_000;
const WARNING_SHARE = 0.8;

export const LIMITS_NAME = 'Per-node limits per second';

export function Tenants() {
  const { value, error } = usePolled(
    (signal) => call<TenantsResponse>('cluster/tenants', { signal }),
    POLL_MS,
  );
  return (
    <>
      <h1>Tenants</h1>
      <PolledAlert error={error} />
      {value === undefined ? error === undefined && <Loading what="tenants" /> : <TenantList {...value} />}
    </>
  );
}

function TenantList({ nodes, unreachable = [] }: TenantsResponse) {
  const rows = sumOverNodes(nodes);
  const isComplete = nodes.every((node) => node.count === node.tenants.length);
  const all = rows.reduce((sum, { perSecond }) => sum + perSecond.operations, 0);
  return (
    <>
      <p class="muted">
        A tenant is a user, or the address of a client that has not signed in. Rates cover the last five to
        ten seconds.{!isComplete && ' Only the busiest tenants are listed.'}
        {unreachable.length > 0 && ` No data from ${unreachable.join(', ')}.`}
      </p>
      {rows.length === 0 ? (
        <p class="empty">No client has read or written a key.</p>
      ) : (
        <Records columns={listColumns(nodes, all)} rows={rows} identify={({ name }) => name} />
      )}
    </>
  );
}

function listColumns(nodes: readonly NodeTenants[], allOperations: number): readonly Column<TenantRow>[] {
  return [
    {
      name: 'Tenant',
      render: ({ name, nodes: ids }) => (
        <>
          {name}
          <small class="line">{ids.join(', ')}</small>
        </>
      ),
    },
    {
      name: 'Operations per second',
      render: ({ perSecond: { operations } }) => (
        <Gauge share={operations / (allOperations || 1)}>{formatRate(operations)}</Gauge>
      ),
    },
    { name: LIMITS_NAME, render: ({ name }) => <LimitUses uses={listLimitUses(nodes, name)} /> },
    { name: 'Bytes per second', class: 'number', render: ({ perSecond }) => formatSize(perSecond.bytes) },
    {
      name: 'Wait time per second',
      class: 'number',
      render: ({ perSecond }) => formatDuration(perSecond.waitedMs),
    },
    { name: 'Refused per second', class: 'number', render: ({ perSecond }) => formatRate(perSecond.refused) },
    { name: 'Total operations', class: 'number', render: ({ total }) => count(total.operations) },
  ];
}

export function LimitUses({ uses }: { readonly uses: readonly LimitUse[] }) {
  if (uses.length === 0) return <span class="muted">none</span>;
  return (
    <span class="limits">
      {uses.map(({ unit, max, used }) => {
        const format = unit === 'bytes' ? formatSize : formatRate;
        const limit = unit === 'bytes' ? formatSize(max) : `${count(max)} ${unit}`;
        if (used === undefined) return <span key={unit}>{limit}</span>;
        return (
          <Gauge key={unit} share={used / max} level={used / max >= WARNING_SHARE ? 'warning' : undefined}>
            {format(used)} <span class="muted">of {limit}</span>
          </Gauge>
        );
      })}
    </span>
  );
}

const formatRate = (rate: number): string => (rate > 0 && rate < 10 ? rate.toFixed(1) : count(rate));
