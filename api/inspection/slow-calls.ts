/** Which calls were slow, and what the nodes measured meanwhile. */

import { formatDuration } from '../format/format-duration.js';
import type { Alarm } from '../observability.js';
import type { MissingNodes } from './prefixes.js';

/** The slow calls that are listed: default and limit. */
export const SLOW_CALLS_LIMIT = 20;
export const SLOW_CALLS_LIMIT_MAX = 1000;

/** A call that took longer than its node's http.slowCallThreshold. */
export interface SlowCall {
  /** When the call began, in RFC 3339, by the clock of its node. */
  readonly time: string;
  /** From when the node had read the request until it had the response. */
  readonly durationMs: number;
  /** The node that received the call. */
  readonly node: string;
  /** Such as `set` or `etcd Range`. A pipeline is named after its first operation. */
  readonly operation: string;
  /** The user or token name, or else an address in parentheses. */
  readonly tenant: string;
  /** The first segment of its first key; empty if the key has only one, or there is no key. */
  readonly prefix: string;
  /** Keys and jobs that it read or wrote; 100 scanned keys count as one. */
  readonly operations: number;
  /** The total size of their names and values. */
  readonly bytes: number;
  /** `ok`, an error code, `failed`, or `abandoned` if the client had closed its connection. */
  readonly result: string;
  /** How long it waited for its tenant's rate limit. */
  readonly limitWaitMs: number;
  /** How long it waited for its turn behind other calls. */
  readonly turnWaitMs: number;
  /** Above 1 in a flood, where the slowest call stands for all similar ones in ten seconds. */
  readonly count: number;
}

/** The durations of one kind of step on one node. */
export interface Measurement {
  /** The node that measured them. */
  readonly node: string;
  /** Such as `log sync`, `heartbeat to node2` or `limit wait of shop`. */
  readonly name: string;
  /** The number of durations. */
  readonly count: number;
  /** Their mean. @float */
  readonly meanMs: number;
  /** The longest one. @float */
  readonly maxMs: number;
}

export interface NodeLoad {
  /** The id of the node. */
  readonly id: string;
  /** Whether it is the leader now. */
  readonly isLeader: boolean;
  /** The calls that it answered. */
  readonly calls: number;
  /** How many of them were slow. */
  readonly slowCalls: number;
  /** The CPU time that the process got, in cores; null if it has not been measured yet. @float */
  readonly cpu: number | null;
  /** For how long it was stalled; absent for a node before 0.19.0. */
  readonly stalledMs?: {
    /** Its process was not running: it was paused, swapped out, or had no CPU time left. */
    readonly notRunning: number;
    /** It waited for its disk. */
    readonly disk: number;
  };
}

export interface SlowCallsResponse extends MissingNodes {
  /** The nodes that are or were stalled, did not respond, or had to hand over the leadership. */
  readonly findings?: readonly Pick<Alarm, 'node' | 'message' | 'remedy'>[];
  /** The latest run of slow calls and stalls without a break of 30 s, in the last 15 minutes. */
  readonly incident?: {
    /** When it began, in RFC 3339. */
    readonly start: string;
    /** How long it has lasted. */
    readonly durationMs: number;
  };
  /** The latest slow calls of the last 15 minutes, newest first. */
  readonly calls: readonly SlowCall[];
  /** From the ten-second periods of the incident, or else the last minute; largest mean first. */
  readonly measurements: readonly Measurement[];
  /** The load on each node that responded, in the same periods. */
  readonly nodes: readonly NodeLoad[];
}

export type TableCell = string | number | { readonly ms: number } | { readonly bytes: number };

/** The tables that `kv slow` and the console show. */
export function tabulateSlowCalls(report: SlowCallsResponse, formatTime: (time: string) => string) {
  const { incident, measurements, nodes } = report;
  const calls = report.calls.filter(({ time }) => time >= (incident?.start ?? ''));
  const during = incident !== undefined || calls.length > 0 ? 'meanwhile' : 'in the last minute';
  const period =
    incident === undefined
      ? 'the last 15 minutes'
      : `the latest incident (${formatDuration(incident.durationMs)} from ${formatTime(incident.start)})`;
  const callRows = calls.map((call): TableCell[] => [
    ...[formatTime(call.time), { ms: call.durationMs }, call.node, call.operation, call.tenant],
    ...[call.prefix || '-', call.operations, { bytes: call.bytes }, call.result],
    ...[{ ms: call.limitWaitMs }, { ms: call.turnWaitMs }, call.count],
  ]);
  const callHead = ['time', 'duration', 'node', 'operation', 'tenant', 'prefix', 'ops', 'bytes', 'result'];
  return [
    {
      kind: 'call',
      title: calls.length > 0 ? `Slow calls in ${period}, newest first` : `No slow calls in ${period}`,
      head: [...callHead, 'limit wait', 'turn wait', 'count'],
      rows: callRows,
    },
    {
      kind: 'measurement',
      title: `Measured ${during}, largest first`,
      head: ['node', 'measurement', 'mean', 'longest', 'count'],
      rows: measurements.map((one) => [one.node, one.name, { ms: one.meanMs }, { ms: one.maxMs }, one.count]),
    },
    {
      kind: 'node',
      title: `Nodes ${during}`,
      head: ['node', 'leader', 'calls', 'slow', 'CPU time', 'not running', 'disk wait'],
      rows: nodes.map(({ id, isLeader, cpu, stalledMs, ...load }) => [
        ...[id, isLeader ? 'yes' : 'no', load.calls, load.slowCalls],
        cpu === null ? '-' : `${Math.round(cpu * 100)}% of a core`,
        ...(stalledMs === undefined ? ['-', '-'] : [{ ms: stalledMs.notRunning }, { ms: stalledMs.disk }]),
      ]),
    },
  ];
}
