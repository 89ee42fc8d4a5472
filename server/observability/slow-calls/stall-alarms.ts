/** Names a sick node: one that is stalled, or that had to hand over the leadership. */

import { formatDuration } from '../../../api/format/format-duration.js';
import type { LastHandover } from '../../node/watchdog/handover.js';
import { PERIOD_MS, SLOW_ALARM, type StalledMs } from './slow-call-log.js';

const HANDOVER_SHOWN_MS = 15 * 60_000;

const CHECK_CPU = "Check its CPU limit, and its machine's load and swap.";
const CHECK_DISK = 'Check what else is using its disk, or use a faster one.';
const HANDOVER_CAUSES = {
  'slow-disk': ['its disk was slow', CHECK_DISK],
  'not-running': ['it was often not running', CHECK_CPU],
  'slow-link': ['its network link was slow or lost packets', "Check its machine's network."],
  'large-packets': ['its network link dropped large packets', 'Check the MTU on the path to it.'],
} as const;

export interface StallFacts {
  readonly id: string;
  /** For each of the periods that `SLOW_ALARM` looks at. Absent before 0.19.0. */
  readonly stalls?: readonly StalledMs[];
  /** The latest transfer away from a sick leader. Its voters know it too, in case it is cut off. */
  readonly handover?: (Omit<LastHandover, 'atMs'> & { readonly ageMs: number }) | undefined;
}

export const isStalled = ({ notRunning, disk }: StalledMs): boolean => notRunning + disk >= PERIOD_MS / 2;

/** A pause counts in the period in which it ends, so a single one never raises `node-stalled`. */
export function* stallAlarms({ nodes }: { readonly nodes: readonly StallFacts[] }) {
  const minuteMs = SLOW_ALARM.periods * PERIOD_MS;
  const formatShare = (ms: number) =>
    `${Math.min(100, Math.round((100 * ms) / minuteMs))}% of the last minute`;
  for (const { id, stalls = [] } of nodes)
    if (stalls.filter(isStalled).length >= SLOW_ALARM.periodsMin)
      yield { type: 'node-stalled', level: 'warning', ...describeStalls(id, stalls, formatShare) } as const;
  const [latest] = nodes.flatMap(({ handover }) => handover ?? []).sort((a, b) => a.ageMs - b.ageMs);
  if (latest === undefined || latest.ageMs > HANDOVER_SHOWN_MS) return;
  const [reason, remedy] = HANDOVER_CAUSES[latest.cause];
  const message = `${latest.from} handed over the leadership ${formatDuration(latest.ageMs)} ago, because ${reason}.`;
  yield { type: 'leader-replaced', level: 'warning', node: latest.from, message, remedy } as const;
}

/** Names only the cause that took more of the node's time. */
export function describeStalls(node: string, stalls: readonly StalledMs[], format: (ms: number) => string) {
  const { notRunning, disk } = sumStalls(stalls);
  return notRunning >= disk
    ? { node, message: `${node} was not running for ${format(notRunning)}.`, remedy: CHECK_CPU }
    : { node, message: `${node} was waiting for its disk for ${format(disk)}.`, remedy: CHECK_DISK };
}

export function sumStalls(stalls: readonly StalledMs[]): StalledMs {
  const sum = (cause: keyof StalledMs) => Math.round(stalls.reduce((total, one) => total + one[cause], 0));
  return { notRunning: sum('notRunning'), disk: sum('disk') };
}
