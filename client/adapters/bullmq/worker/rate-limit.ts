/**
 * Implements BullMQ's rate limit: a fixed window that a handler can close. The engine's own rate
 * limit doesn't fit, since it uses a sliding window.
 */

import type { RateLimiterOptions } from 'bullmq';
import { keys } from '../layout.js';
import type { Draft } from '../store/draft.js';

export type Meta = Record<string, string>;

interface Window {
  readonly starts: number;
  readonly until: number;
}

const WINDOW_LENGTH = 64;

type Reader = Pick<Draft, 'get'>;

/** The queue's rate limit takes precedence over the worker's. */
export async function findLimit(
  reader: Reader,
  queue: string,
  own?: RateLimiterOptions,
): Promise<RateLimiterOptions | undefined> {
  const { max, duration } = (await reader.get<Meta>(keys.meta(queue))) ?? {};
  return max === undefined ? own : { max: Number(max), duration: Number(duration) };
}

/** The time until a further job may start. */
export async function measureWait(reader: Reader, queue: string, max: number | undefined): Promise<number> {
  if (max === undefined) return 0;
  const window = await reader.get<Window>(keys.limiter(queue));
  return window === undefined || window.starts < max ? 0 : Math.max(0, window.until - Date.now());
}

export async function countStart(
  draft: Draft,
  queue: string,
  { duration }: RateLimiterOptions,
): Promise<void> {
  const { starts = 0, until = 0 } = (await draft.get<Window>(keys.limiter(queue))) ?? {};
  const now = Date.now();
  const window =
    until > now ? { starts: starts + 1, until } : { starts: 1, until: now + Math.floor(Math.abs(duration)) };
  saveWindow(draft, queue, window);
}

export function closeWindow(draft: Draft, queue: string, forMs: number): void {
  saveWindow(draft, queue, { starts: Number.MAX_SAFE_INTEGER, until: draft.now + forMs });
}

/** Clears the window, and returns whether it was still running. */
export async function resetWindow(draft: Draft, queue: string): Promise<boolean> {
  const waitMs = await measureWait(draft, queue, 0);
  saveWindow(draft, queue, { starts: 0, until: 0 });
  return waitMs > 0;
}

/**
 * Creates the window's key with the queue, at a fixed size, since a full quota lets no key grow.
 */
export async function reserveWindow(draft: Draft, queue: string): Promise<void> {
  if ((await draft.get(keys.limiter(queue))) === undefined) await resetWindow(draft, queue);
}

function saveWindow(draft: Draft, queue: string, window: Window): void {
  draft.set(keys.limiter(queue), {
    ...window,
    reserve: ''.padEnd(WINDOW_LENGTH - JSON.stringify(window).length),
  });
}
