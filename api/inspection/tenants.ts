/** Who keeps the nodes of a cluster busy. */

/** The tenants that each node lists: default and limit. */
export const TENANTS_LIMIT = 20;
export const TENANTS_LIMIT_MAX = 1000;

export interface TenantCounts {
  /** Keys and jobs that were read or written. */
  readonly operations: number;
  /** The length of their names and values. */
  readonly bytes: number;
  /** How long its calls have waited for their turn or for a limit, added up. */
  readonly waitedMs: number;
  /** Calls that were refused by a limit, or got no turn in time. */
  readonly refused: number;
  /** Requests for keys, leases and jobs, also refused ones. */
  readonly requests: number;
}

/** What a tenant may use on each node; absent: there is no such limit. */
export interface TenantLimits {
  readonly operationsPerSecond?: number | undefined;
  readonly bytesPerSecond?: number | undefined;
  readonly requestsPerSecond?: number | undefined;
}

export interface TenantUsage {
  /** A user or a token; without one, the address in parentheses. */
  readonly name: string;
  /** Means over the last five to ten seconds. */
  readonly perSecond: TenantCounts;
  /** Since the node has started. */
  readonly total: TenantCounts;
  /** The limits of the tenant's user, or else those of the settings. */
  readonly limits?: TenantLimits;
}

export interface NodeTenants {
  readonly id: string;
  /** All tenants that this node knows, listed or not. */
  readonly count: number;
  /** The busiest first. */
  readonly tenants: readonly TenantUsage[];
  /** The limits of the settings. Absent while the node is starting. */
  readonly defaultLimits?: TenantLimits;
}

export interface TenantsResponse {
  readonly nodes: readonly NodeTenants[];
  /** The members that did not answer. */
  readonly unreachable?: readonly string[];
}

/** Writing this many bytes takes a node about as long as one more small write. */
export const BYTES_PER_WRITE = 4096;

/** Sorts the busiest first, and idle ones by what they have done in all. */
export function compareByLoad(one: TenantUsage, other: TenantUsage): number {
  const load = ({ operations, bytes }: TenantCounts): number => operations + bytes / BYTES_PER_WRITE;
  return load(other.perSecond) - load(one.perSecond) || load(other.total) - load(one.total);
}

export interface TenantRow extends TenantUsage {
  /** The nodes that list it. */
  readonly nodes: readonly string[];
}

/** One row for each tenant, the busiest first. */
export function sumOverNodes(nodes: readonly NodeTenants[]): TenantRow[] {
  const add = (one: TenantCounts, other: TenantCounts | undefined): TenantCounts => ({
    operations: one.operations + (other?.operations ?? 0),
    bytes: one.bytes + (other?.bytes ?? 0),
    waitedMs: one.waitedMs + (other?.waitedMs ?? 0),
    refused: one.refused + (other?.refused ?? 0),
    requests: one.requests + (other?.requests ?? 0),
  });
  const rows = new Map<string, TenantRow>();
  for (const { id, tenants } of nodes)
    for (const { name, perSecond, total, limits } of tenants) {
      const row = rows.get(name);
      const sums = { perSecond: add(perSecond, row?.perSecond), total: add(total, row?.total) };
      const known = row?.limits ?? limits;
      rows.set(name, { name, ...sums, ...(known && { limits: known }), nodes: [...(row?.nodes ?? []), id] });
    }
  return [...rows.values()].sort(compareByLoad);
}

/** A user's own limits replace those of the settings, in which 0 means none. */
export function mergeLimits(own: TenantLimits | undefined, defaults: TenantLimits | undefined): TenantLimits {
  const limits = LIMIT_UNITS.map((unit) => `${unit}PerSecond` as const).map(
    (name) => [name, own?.[name] ?? defaults?.[name] ?? 0] as const,
  );
  return Object.fromEntries(limits.filter(([, max]) => max > 0));
}

const LIMIT_UNITS = ['operations', 'bytes', 'requests'] as const;

export interface LimitUse {
  readonly unit: (typeof LIMIT_UNITS)[number];
  /** The amount that the limit allows in a second. */
  readonly max: number;
  /**
   * What the tenant uses on its busiest node, since each node applies the limit by itself.
   * Undefined if no node has reported.
   */
  readonly used: number | undefined;
}

/**
 * Each limit of a tenant, with what it uses of it.
 *
 * @param user its own limits, for a user that the nodes may not list
 */
export function listLimitUses(nodes: readonly NodeTenants[], name: string, user?: TenantLimits): LimitUse[] {
  const usages = nodes.flatMap(({ tenants }) => tenants.find((tenant) => tenant.name === name) ?? []);
  const { defaultLimits } = nodes.find((node) => node.defaultLimits !== undefined) ?? {};
  const limits = mergeLimits(
    user ?? usages.find((usage) => usage.limits !== undefined)?.limits,
    defaultLimits,
  );
  return LIMIT_UNITS.flatMap((unit) => {
    const max = limits[`${unit}PerSecond`];
    const rates = usages.map(({ perSecond }) => perSecond[unit]);
    const used = nodes.length > 0 ? Math.max(0, ...rates) : undefined;
    return max === undefined ? [] : { unit, max, used };
  });
}
