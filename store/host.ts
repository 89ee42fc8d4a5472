/** What a store needs from its node. The store knows nothing else about Raft, and has no timers. */

import type { Command } from '../state-machine/command.js';
import type { Index } from '../raft/entry.js';

export interface StoreHost {
  readonly clock: {
    nowMs(): number;
    soon(task: () => void): void;
    after(delayMs: number, task: () => void): unknown;
  };
  logTimeMs(): number;
  /** The time of day minus log time. Differs from `loggedMs` after commits have stalled. */
  currentOffsetMs?(loggedMs: number): number;
  readTimeOfDay(): Promise<number>;
  /**
   * Undefined if `Store.now` already has the time of day. Otherwise resolves after trying to get
   * it.
   */
  updateTimeOfDay(): Promise<unknown> | undefined;
  /** False once the node has stopped. */
  isLeader(): boolean;
  /** Whether the node has heard of no leader for a long time. */
  isCutOff(): boolean;
  /** Whether the node is stopping or was removed, so that nothing should wait for it any more. */
  isAbandoned(): boolean;
  /** Whether a snapshot has yet to replace the content of the store. */
  awaitsSnapshot(): boolean;
  /** On the leader. Resolves with whether the command was applied. */
  readonly propose: (command: Command) => Promise<boolean>;
  whenApplied(index: Index, timeoutMs: number): Promise<boolean>;
  /** Runs the task after changes, at most once per interval. Returns a function that cancels it. */
  schedule(intervalMs: number, task: Task): () => void;
  wakeTasks(): void;
  /** Gets the errors of applying the entries up to `index`, before they end the process. */
  applyFailed(index: Index, error: unknown): void;
}

/** Returns how many milliseconds the task can sleep, unless the node's state changes first. */
export type Task = () => number | Promise<number>;

/** The task runs again after its interval. */
export const NEXT_INTERVAL = 0;

/** The task has no deadline. */
export const UNTIL_CHANGE = Infinity;
