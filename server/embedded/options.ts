/** The arguments of `startNode`. */

// Imported from this package, since users of it may not have installed `quorumkv-client`.
import type { AbortSignalLike, KVClientOptions } from 'quorumkv';
import type { FileConfig } from '../../configs/schema.js';

/** A setting as it is written: durations and sizes may have a unit, as `"5s"` and `"64MiB"`. */
type Written<T> = T extends number
  ? number | string
  : T extends readonly unknown[]
    ? { readonly [Index in keyof T]: Written<T[Index]> }
    : T extends object
      ? { readonly [Key in keyof T]?: Written<T[Key]> | undefined }
      : T;

/** The keys of the configuration file, which `configs/default.yaml` explains. */
export type NodeSettings = Written<FileConfig> & { readonly raft: { readonly nodeID: string } };

/** A logger in the manner of pino. `console` is one, too. */
export type NodeLogger = Readonly<
  Record<'debug' | 'info' | 'warn' | 'error', (fields: Record<string, unknown>, message: string) => void>
>;

export interface NodeOptions<V = string> {
  /** Receives the lines of `raft.logLevel` and above. Default: none, and nothing is printed. */
  readonly logger?: NodeLogger | undefined;
  /** Options of `node.kv`, such as its `codec`. */
  readonly client?: Omit<KVClientOptions<V>, 'endpoints' | 'tls' | 'connect'> | undefined;
  /** Sets the data aside and rejoins the cluster, as `kv-server --rejoin`. Default: false. */
  readonly rejoin?: boolean | undefined;
  /**
   * If an earlier call with this option and the same settings has started a node that still runs,
   * returns that node, with its `logger` and `client`. For modules that are loaded again, as by a
   * hot reload. All callers share the node, so one `stop()` ends it for all. Default: false.
   */
  readonly reuse?: boolean | undefined;
  /**
   * For tests: keeps the data in a new temporary directory instead of `raft.dataDir`, and removes
   * it when the node ends or the process exits. Default: false.
   */
  readonly temporary?: boolean | undefined;
}

/** Options of `ready`. */
export interface ReadyOptions {
  /** Ends the wait, which rejects with the reason of the signal. The node keeps running. */
  readonly signal?: AbortSignalLike | undefined;
}
