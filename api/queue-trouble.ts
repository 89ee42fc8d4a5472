/** When a queue needs attention. The console, `kv queue` and the metrics put such queues first. */

import type { QueueStats } from './types/queues.js';

/** The alert rules have the same two times. The first outlasts a restart of the workers. */
const NO_WORKER_AFTER_MS = 60_000;
const SLOW_AFTER_MS = 15 * 60_000;

/** The gravest comes first. */
export const QUEUE_TROUBLES = ['no room', 'no worker', 'dead jobs', 'slow'] as const;

export type QueueTrouble = (typeof QUEUE_TROUBLES)[number];

type Figures = Pick<QueueStats, 'active' | 'dead' | 'needRoom' | 'oldestAgeMs' | 'paused' | 'workers'>;

export function findTroubles({
  active,
  dead,
  needRoom = 0,
  oldestAgeMs,
  paused,
  workers,
}: Figures): QueueTrouble[] {
  const waitedMs = paused === true ? 0 : (oldestAgeMs ?? 0);
  // A worker that only claims is not listed while it is busy.
  const isUnattended = workers === 0 && active === 0;
  const has = {
    'no room': needRoom > 0,
    'no worker': isUnattended && waitedMs > NO_WORKER_AFTER_MS,
    'dead jobs': dead > 0,
    slow: !isUnattended && waitedMs > SLOW_AFTER_MS,
  };
  return QUEUE_TROUBLES.filter((trouble) => has[trouble]);
}

/** Paused queues follow the troubled ones. Queues of the same rank keep their order. */
export function sortTroubledFirst<Queue extends Figures>(queues: readonly Queue[]): Queue[] {
  const rank = (queue: Queue): number => {
    const [gravest] = findTroubles(queue);
    if (gravest !== undefined) return QUEUE_TROUBLES.indexOf(gravest);
    return QUEUE_TROUBLES.length + (queue.paused === true ? 0 : 1);
  };
  return [...queues].sort((a, b) => rank(a) - rank(b));
}
