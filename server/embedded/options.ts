/** The arguments of `startNode`. */

// Imported from this package, since users of it may not have installed `quorumkv-client`.
import type { AbortSignalLike, KVClientOptions } from 'quorumkv';
import type { FileConfig } from '../../configs/schema.js';

/** A setting in its input form: durations and sizes can have units, as in `"5s"` or `"64MiB"`. */
type Written<T> = T extends number
  ? number | string
  : T extends readonly unknown[]
    ? { readonly [Index in keyof T]: Written<T[Index]> }
    : T extends object
      ? { readonly [Key in keyof T]?: Written<T[Key]> | undefined }
      : T;

/** The keys of the configuration file, which `configs/default.yaml` explains. */
export type NodeSettings = Written<FileConfig> & { readonly raft: { readonly nodeID: string } };

/** A pino-style logger. `console` also works. */
export type NodeLogger = Readonly<
  Record<'debug' | 'info' | 'warn' | 'error', (fields: Record<string, unknown>, message: string) => void>
>;

export interface NodeOptions<V = string> {
  /** Receives log lines at `raft.logLevel` and above. Default: none, and nothing is printed. */
  readonly logger?: NodeLogger | undefined;
  /** Options of `node.kv`, such as its `codec`. */
  readonly client?: Omit<KVClientOptions<V>, 'endpoints' | 'tls' | 'connect'> | undefined;
  /** Sets the data aside and rejoins the cluster, like `kv-server --rejoin`. Default: false. */
  readonly rejoin?: boolean | undefined;
  /**
   * Reuses a running node that was started with this option and the same settings, including its
   * `logger` and `client`, but each caller gets its own `client.codec`. Use this with hot
   * reloading. All callers share the node, so one `stop()` stops it for everyone. Default: false.
   */
  readonly reuse?: boolean | undefined;
  /**
   * For tests: keeps the data in a new temporary directory instead of `raft.dataDir`, and removes
   * it when the node ends or the process exits. Default: false.
   */
  readonly temporary?: boolean | undefined;
}

/** Options of `handler`. */
export interface HandlerOptions {
  /**
   * Gives every request all rights, without the node's credentials. Use this only behind your own
   * authentication. Default: false.
   */
  readonly fullAccess?: boolean | undefined;
}

/** Options of `ready`. */
export interface ReadyOptions {
  /** Aborts the wait, which rejects with the signal's reason. The node keeps running. */
  readonly signal?: AbortSignalLike | undefined;
}
