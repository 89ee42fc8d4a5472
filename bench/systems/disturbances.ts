/** Disturbances of a follower while the others are measured. */

import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster, ClusterNode } from './cluster.js';
import type { System } from './systems.js';

export const DISTURBANCES = ['dead', 'stopped', 'turns', 'slow'] as const;

export type Disturbance = (typeof DISTURBANCES)[number];

/** As shown in tables. */
export const DISTURBANCE_TITLES: Readonly<Record<Disturbance, string>> = {
  dead: 'killed (kill -9)',
  stopped: 'stopped (SIGSTOP)',
  turns: 'stopped 500 ms, running 500 ms',
  slow: 'stopped 45 of every 50 ms',
};

/** How long the process is stopped, and how long it runs. */
const CYCLES_MS = { turns: [500, 500], slow: [45, 5] } as const;

const CAUGHT_UP_TIMEOUT_MS = 120_000;
const POLL_MS = 50;

/** Starts a disturbance; the returned function ends it, and resolves when the node runs again. */
export async function disturb(
  disturbance: Disturbance,
  cluster: Cluster,
  follower: ClusterNode,
): Promise<() => Promise<void>> {
  if (disturbance === 'dead') {
    await cluster.kill(follower);
    return () => cluster.restart(follower);
  }
  const stop = (): boolean => follower.process.kill('SIGSTOP');
  const resume = (): boolean => follower.process.kill('SIGCONT');
  stop();
  let timer: NodeJS.Timeout | undefined;
  if (disturbance !== 'stopped') {
    const [stoppedMs, runningMs] = CYCLES_MS[disturbance];
    const cycle = (isStopped: boolean): void => {
      timer = setTimeout(
        () => {
          if (isStopped) resume();
          else stop();
          cycle(!isStopped);
        },
        isStopped ? stoppedMs : runningMs,
      );
    };
    cycle(true);
  }
  return () => {
    clearTimeout(timer);
    resume();
    return Promise.resolve();
  };
}

/** Resolves when a returning node is ready, and has caught up with the leader. */
export async function waitUntilCaughtUp(
  system: System,
  follower: ClusterNode,
  leader: ClusterNode,
  signal: AbortSignal,
): Promise<void> {
  const goal = await system.position(leader);
  const deadlineMs = performance.now() + CAUGHT_UP_TIMEOUT_MS;
  let reason: string | undefined;
  while (performance.now() < deadlineMs) {
    reason = await system.product.notReady(follower);
    if (reason === undefined) {
      const position = await system.position(follower);
      if (position >= goal) return;
      reason = `it is at ${position} of ${goal}`;
    }
    await delay(POLL_MS, undefined, { signal });
  }
  throw new Error(`${follower.id} has not caught up after ${CAUGHT_UP_TIMEOUT_MS} ms: ${reason ?? ''}`);
}
