/** The ports of a node's event loop (`node.ts`), except the stores. Tests use simulated ones. */

import type { NodeId } from '../../membership/configuration.js';
import type { Message } from '../../raft/messages.js';

/** Monotonic time; consensus does not use the wall clock. */
export interface Clock {
  /** Milliseconds since an arbitrary moment, with fractions. */
  nowMs(): number;
  /**
   * Runs `task` soon, after the events that have already arrived in this turn of the event loop.
   */
  soon(task: () => void): void;
  /** Runs `task` once after `delayMs`; the result cancels it. */
  after(delayMs: number, task: () => void): () => void;
  /** Like `after`, but does not keep the process alive. */
  background(delayMs: number, task: () => void): () => void;
  /** For how long the event loop has worked so far. Absent if work takes no time. */
  busyMs?(): number;
}

/**
 * Sends messages between nodes. Messages may be lost, delayed, duplicated and reordered, which the
 * core tolerates. Messages reach the core only after sender, receiver and cluster have been
 * checked.
 */
export interface Transport {
  /**
   * Sends without waiting. A request goes to the receiver's Raft address; a response answers the
   * call that its request came with (`message.call`), or is dropped if that is gone.
   */
  send(messages: readonly Message[]): void;
}

export interface Inbox {
  receive(message: Message): void;
  /** The connection to a peer broke: unanswered messages may be lost. */
  unreachable(peer: NodeId): void;
}
