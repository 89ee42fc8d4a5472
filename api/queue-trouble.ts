/** When a queue needs attention. The console, `kv queue` and the metrics put such queues first. */

import type { QueueMinute, QueueStats } from './types/queues.js';

/** The alert rules have the same two times. The first outlasts a restart of the workers. */
const NO_WORKER_AFTER_MS = 60_000;
const SLOW_AFTER_MS = 15 * 60_000;
/** Fewer attempts than these say little, so a job that needs a few retries is no trouble. */
const ATTEMPTS_JUDGED = 10;

/** The gravest comes first. */
export const QUEUE_TROUBLES = ['no room', 'no worker', 'failing', 'dead jobs', 'slow'] as const;

export type QueueTrouble = (typeof QUEUE_TROUBLES)[number];

type Figures = Pick<
  QueueStats,
  'active' | 'dead' | 'failing' | 'needRoom' | 'oldestAgeMs' | 'paused' | 'workers'
>;

export function findTroubles({
  active,
  dead,
  failing = false,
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
    failing,
    'dead jobs': dead > 0,
    slow: !isUnattended && waitedMs > SLOW_AFTER_MS,
  };
  return QUEUE_TROUBLES.filter((trouble) => has[trouble]);
}

/**
 * Whether most of the latest attempts have failed. It counts back by attempts and not by time,
 * since backoffs make the attempts of a failing queue rare.
 *
 * @param minutes those in which attempts have ended, the oldest first
 */
export function isFailing(minutes: readonly QueueMinute[]): boolean {
  let [completed, failed] = [0, 0];
  for (const minute of [...minutes].reverse()) {
    completed += minute.completed;
    failed += minute.failed;
    // Its latest attempts have all succeeded, so it has recovered.
    if (failed === 0) return false;
    if (completed + failed >= ATTEMPTS_JUDGED) return failed > completed;
  }
  return false;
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
