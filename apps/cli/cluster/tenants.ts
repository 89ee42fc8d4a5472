/** `kv top`. */

import { formatSize } from '../../../api/format/format-size.js';
import {
  TENANTS_LIMIT,
  type LimitUse,
  type NodeTenants,
  type TenantsResponse,
  listLimitUses,
  sumOverNodes,
} from '../../../api/inspection/tenants.js';
import { PATHS } from '../../../api/paths.js';
import type { Context } from '../context.js';
import { getFromAny } from '../http.js';
import { print, warn } from '../output.js';

const HEAD = ['tenant', 'ops/s', 'bytes/s', 'wait ms/s', 'refused/s', 'total ops', 'nodes'];

export async function fetchTenants(context: Context, limit: number): Promise<readonly NodeTenants[]> {
  const path = `${PATHS.clusterTenants}?limit=${limit}`;
  const { nodes, unreachable = [] } = (await getFromAny(context, path)) as TenantsResponse;
  if (unreachable.length > 0) warn(`usage from unreachable nodes is missing: ${unreachable.join(', ')}`);
  return nodes;
}

export async function listTenants(context: Context, { limit = TENANTS_LIMIT }: { readonly limit?: number }) {
  const nodes = await fetchTenants(context, limit);
  const tenants = sumOverNodes(nodes).slice(0, limit);
  const rows = tenants.map(
    ({ name, perSecond: { operations, bytes, waitedMs, refused }, total, nodes: ids }) => [
      name,
      Math.round(operations),
      { bytes: Math.round(bytes) },
      ...[waitedMs, refused].map((rate) => Math.round(rate)),
      total.operations,
      ids.join(', '),
      ...(context.format === 'table' ? [describeLimitUses(listLimitUses(nodes, name))] : []),
    ],
  );
  await print(context.format, tenants, [...HEAD, LIMITS_HEAD], rows, ['total ops', 'nodes', 'wait ms/s']);
}

/** Only tables have this column, since scripts rely on the columns of plain text. */
export const LIMITS_HEAD = 'per-node limits per second';

/** `120 of 5000 ops, 2 KiB of 10 MiB, 12 of 100 requests`. */
export function describeLimitUses(uses: readonly LimitUse[]): string | undefined {
  const texts = uses.map(({ unit, max, used }) => {
    const format = (rate: number): string => (unit === 'bytes' ? formatSize(rate) : String(rate));
    const name = { operations: ' ops', bytes: '', requests: ' requests' }[unit];
    return `${used === undefined ? '' : `${format(Math.round(used))} of `}${format(max)}${name}`;
  });
  return texts.length === 0 ? undefined : texts.join(', ');
}
