/** The options of a node. */

import type { Duplex } from 'node:stream';
import type { Logger } from 'pino';
import type { Config } from '../../configs/config.js';
import type { Addresses } from '../../membership/change.js';
import type { Departure } from '../../membership/configuration.js';
import type { Storage } from '../../persistence/storage.js';
import type { Position } from '../../raft/entry.js';
import type { Services } from '../assembly/services.js';
import type { EventLog } from '../observability/event-log.js';

export interface StartOptions {
  readonly config: Config;
  readonly version: string;
  readonly logger: Logger;
  /** Stores the events of this node. Absent: only calls are recorded, in memory. */
  readonly events?: EventLog;
  /** The files of the console. Absent: no console. */
  readonly consoleDirectory?: string;
  /**
   * The disk failed or returned damaged data, or an invariant was violated: the process must exit.
   */
  readonly fatal: (error: unknown) => void;
  /**
   * Set the data aside and rejoin the cluster: at these RPC addresses or, with true, at the known
   * ones.
   */
  readonly rejoin: boolean | readonly string[];
  /** See `expectsRemoteClients`. */
  readonly hasRemoteClients?: boolean | undefined;
  /** `--skip-failed-entry`. */
  readonly skipFailedEntry?: boolean;
  /** Called once the storage is open, with a function that reads the engine's properties. */
  readonly onOpened: (properties: Storage['properties']) => void;
  /** The cluster has removed this node: the process should exit. */
  readonly onRemoved: (departure: Departure) => void;
  /**
   * This node serves an empty cluster of its own, but is a member of another one at these RPC
   * addresses: it should be restarted with them as `rejoin`. Absent: the operator has to do that.
   */
  readonly onWrongCluster?: (addresses: readonly string[]) => void;
  /** Aborts the wait for peers at a first start. */
  readonly signal: AbortSignal;
  /** Absent: the node has its process to itself. */
  readonly embedding?: Embedding | undefined;
}

/** The application in whose process a node runs. Such a node changes nothing of that process. */
export interface Embedding {
  /** The data directory is deleted when the node ends, so no start depends on it. */
  readonly isTemporary?: boolean;
  /**
   * Called with the function that serves a connection from the application. A trusted connection
   * has all rights, and any other is checked like a connection to `httpAddr`.
   */
  readonly onListening: (accept: (connection: Duplex, isTrusted: boolean) => void) => void;
  /** The start has done all that needs no other node. May be called several times. */
  readonly onWaiting: () => void;
  /** The node has a leader, and has applied what was committed before its start. */
  readonly onReady: (ready: ReadyNode) => void;
}

export interface ReadyNode extends Pick<Services, 'node' | 'service'> {
  /** Where its log ended before this start. */
  readonly previousEnd: Position;
}

/** The advertised address of the etcd API; undefined if that is disabled. */
export function etcdAddressOf({ etcd }: Pick<Config, 'etcd'>): string | undefined {
  return etcd.addr === '' ? undefined : etcd.advertisedAddr;
}

/** The advertised addresses of this node. */
export function addressesOf({ raft, advertisedRpcAddr, advertisedHttpAddr }: Config): Addresses {
  return { raft: raft.advertisedAddr, rpc: advertisedRpcAddr, http: advertisedHttpAddr };
}
