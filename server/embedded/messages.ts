/** What the application and the thread of its node tell each other. */

import type { MessagePort } from 'node:worker_threads';
import type { NodeErrorCode } from './node-error.js';

export interface ThreadData {
  /** The path of a configuration file, or its content. */
  readonly settings: string | object;
  readonly directory: string;
  /** Replaces `raft.dataDir`. */
  readonly dataDir: string | undefined;
  readonly rejoin: boolean;
  /** Carries the lines of the log. Undefined: nobody reads them. */
  readonly log: MessagePort | undefined;
}

/** Who is behind a connection to the node. */
export interface Caller {
  /** True if the caller has all rights without credentials. */
  readonly isTrusted: boolean;
  /** True if the caller may take a lock or a claim, and outlive this process. */
  readonly isRemoteWriter: boolean;
  /** The address from which the caller reached the application's server. */
  readonly remoteAddress?: string | undefined;
}

export type ThreadRequest =
  | { readonly type: 'connect'; readonly port: MessagePort; readonly caller: Caller }
  | { readonly type: 'stop' };

export type ThreadReport =
  | { readonly type: 'waiting' | 'ready' }
  | { readonly type: 'unarchived'; readonly message: string }
  | {
      readonly type: 'failed';
      readonly code: NodeErrorCode;
      readonly message: string;
      readonly stack: string | undefined;
    };
