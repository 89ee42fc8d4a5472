/** Traffic between nodes, from the kernel's counters of each connection (`ss`). */

import { spawnSync } from 'node:child_process';
import type { ClusterNode } from '../systems/cluster.js';

export interface Sent {
  readonly bytes: number;
  readonly segments: number;
}

/**
 * Traffic by process since its current connections were opened; a closed connection is no longer
 * counted, but those between nodes are persistent. Undefined without `ss` or its counters.
 */
export function sentBetween(
  nodes: readonly Pick<ClusterNode, 'rpc' | 'raft'>[],
): Map<number, Sent> | undefined {
  const { stdout, status, error } = spawnSync('ss', ['-tinpHO', 'state', 'established'], {
    encoding: 'utf8',
  });
  if (error !== undefined || status !== 0) return undefined;
  return parseSent(stdout, new Set(nodes.flatMap(({ rpc, raft }) => [rpc, raft])));
}

/**
 * Parses lines of `ss -tinpHO`.
 * @param addresses those that nodes use for each other
 */
export function parseSent(text: string, addresses: ReadonlySet<string>): Map<number, Sent> | undefined {
  const sent = new Map<number, Sent>();
  let hasCounters = false;
  for (const line of text.split('\n')) {
    const [, , local = '', remote = ''] = line.trim().split(/\s+/);
    const bytes = /\bbytes_sent:(\d+)/.exec(line)?.[1];
    hasCounters ||= bytes !== undefined;
    const pid = /\bpid=(\d+)/.exec(line)?.[1];
    if (pid === undefined || !(addresses.has(local) || addresses.has(remote))) continue;
    const before = sent.get(Number(pid));
    const segments = /\bdata_segs_out:(\d+)/.exec(line)?.[1] ?? '0';
    sent.set(Number(pid), {
      bytes: (before?.bytes ?? 0) + Number(bytes ?? 0),
      segments: (before?.segments ?? 0) + Number(segments),
    });
  }
  return hasCounters ? sent : undefined;
}
