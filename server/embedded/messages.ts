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

export type ThreadRequest =
  | { readonly type: 'connect'; readonly port: MessagePort; readonly isRemoteWriter: boolean }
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
