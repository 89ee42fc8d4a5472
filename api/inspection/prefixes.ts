/** Which key prefixes keep the nodes of a cluster busy. */

/** The prefixes that are listed: default and limit. */
export const PREFIXES_LIMIT = 20;
export const PREFIXES_LIMIT_MAX = 1000;
export const PREFIX_DEPTH_MAX = 3;

/** Estimated from a sample of the calls of the last five seconds. */
export interface PrefixUsage {
  /** Leading segments of keys, never the last one; empty for keys that have only one. */
  readonly prefix: string;
  /** Keys and jobs that were read or written; 100 scanned keys count as one. @float */
  readonly operationsPerSecond: number;
  /** The total size of their names and values. @float */
  readonly bytesPerSecond: number;
}

export interface MissingNodes {
  /** The members that did not respond. */
  readonly unreachable?: readonly string[];
}

export interface PrefixesResponse extends MissingNodes {
  /** Summed over the nodes that responded, the busiest first. */
  readonly prefixes: readonly PrefixUsage[];
}

export function describeMissingNodes({ unreachable }: MissingNodes): string[] {
  return unreachable ? [`data from unreachable nodes is missing: ${unreachable.join(', ')}`] : [];
}
