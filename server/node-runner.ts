/**
 * The life of a node, from its start to its stop: its log, the restart into another cluster, and
 * the end of a removed member. `kv-server` runs it in a process, and `quorumkv/node` in a thread.
 */

import { fileURLToPath } from 'node:url';
import { pino, type Logger } from 'pino';
import type { Config } from '../configs/config.js';
import { ConfigError, errorLines } from '../configs/problem.js';
import type { ReloadedConfig } from '../configs/reload.js';
import { packageVersion } from '../configs/version.js';
import { EngineUnavailableError, StorageError } from '../persistence/errors.js';
import type { LogOutput } from './log-output.js';
import { EventLog, recordLogLine } from './observability/event-log.js';
import { ListenError } from './startup/addresses.js';
import { DepartedError } from './startup/cluster/find-cluster.js';
import type { StartOptions } from './startup/options.js';
import type { RunningServer } from './startup/stages/run.js';
import { startServer } from './startup/start.js';
import type { Stopped } from './assembly/stop-node.js';

/** The process or thread that runs a node. */
export interface NodeHost extends Pick<
  StartOptions,
  'fatal' | 'onOpened' | 'embedding' | 'hasRemoteClients'
> {
  readonly output: LogOutput;
  /** The running node begins to stop; a disk that does not respond keeps it from finishing. */
  readonly onStopping?: () => void;
  /** Everything is closed. `removal` is set if the node has stopped because it was removed. */
  readonly onStopped: (removal: DepartedError | undefined, stopped?: Stopped) => Promise<void>;
}

export class NodeRunner {
  readonly logger: Logger;
  /** Includes reloaded settings, which a restart within the process must keep. */
  #config: Config;
  readonly #host: NodeHost;
  readonly #events: EventLog;
  readonly #abort = new AbortController();
  #running: RunningServer | undefined;
  #removal: DepartedError | undefined;
  /** A reload that was requested while the node was starting. */
  #deferredLoad: (() => ReloadedConfig) | undefined;

  constructor(config: Config, host: NodeHost) {
    this.#config = config;
    this.#host = host;
    this.logger = createLogger(config, host.output);
    this.#events = new EventLog({
      node: config.raft.nodeID,
      now: Date.now,
      onError: (error) => this.logger.warn({ err: error }, 'the event history is only kept in memory'),
    });
    host.output.onLine = (line) => recordLogLine(this.#events, line);
    for (const note of config.notes) this.logger.info(note);
  }

  get isStopping(): boolean {
    return this.#abort.signal.aborted;
  }

  /** @throws as `startServer` */
  async start(rejoin: boolean | readonly string[], skipFailedEntry = false): Promise<void> {
    const { signal } = this.#abort;
    const { httpAddr, rpcAddr, raft } = this.#config;
    const { fatal, onOpened, embedding, hasRemoteClients } = this.#host;
    const { logger } = this;
    try {
      this.#running = await startServer({
        config: this.#config,
        version: packageVersion(),
        logger,
        rejoin,
        skipFailedEntry,
        signal,
        fatal,
        embedding,
        hasRemoteClients,
        events: this.#events,
        consoleDirectory: fileURLToPath(new URL('../ui/', import.meta.url)),
        onOpened,
        onRemoved: (departure) =>
          this.#rejoinsAsPod()
            ? void this.#restart(true)
            : this.#leave(new DepartedError(this.#config, departure)),
        onWrongCluster: (addresses) => void this.#restart(addresses),
      });
      logger.info(
        { http: httpAddr, rpc: rpcAddr, raft: raft.bindAddr, pid: process.pid },
        `${raft.nodeID} listens`,
      );
    } catch (error) {
      if (error instanceof DepartedError && this.#rejoinsAsPod()) return this.start(true);
      if (error instanceof DepartedError) this.#leave(error);
      if (!signal.aborted) throw error;
      await this.#host.onStopped(this.#removal);
    }
    if (signal.aborted) await this.#stopRunning();
    else if (this.#deferredLoad !== undefined) this.reload(this.#deferredLoad);
  }

  /** Also ends a start that waits for other nodes. The host learns the result. */
  stop(): void {
    this.#abort.abort();
    void this.#stopRunning();
  }

  /** Applies the settings that a running node can change. */
  reload(load: () => ReloadedConfig): void {
    if (this.#running === undefined) {
      this.logger.warn('the configuration was not reloaded yet: the node is still starting');
      this.#deferredLoad = load;
      return;
    }
    this.#deferredLoad = undefined;
    try {
      const { config: next, fixed } = load();
      this.#config = this.#running.reload(next, fixed);
      setLogLevel(this.logger, this.#host.output, next);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      this.logger.error(
        { problems: error.problems },
        `the configuration was not changed: ${error.problems.join('; ')}`,
      );
    }
  }

  /** A pod that runs is meant to be a member, so a removed one begins again without its data. */
  #rejoinsAsPod(): boolean {
    const { raft, kubernetes } = this.#config;
    if (kubernetes.statefulSet === '' || this.isStopping) return false;
    this.logger.warn(
      `${raft.nodeID} was removed from the cluster, but its pod is still running, so it is rejoining as if started with --rejoin`,
    );
    return true;
  }

  #leave(why: DepartedError): void {
    if (this.isStopping) return;
    if (why.departure === 'removed') this.logger.warn({ event: 'node-removed' }, why.message);
    else this.logger.fatal(why.message);
    this.#removal = why;
    this.stop();
  }

  async #restart(rejoin: true | readonly string[]): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    await running?.stop();
    await this.start(rejoin);
  }

  async #stopRunning(): Promise<void> {
    const running = this.#running;
    // The node is still starting; the abort signal ends that.
    if (running === undefined) return;
    this.#running = undefined;
    await running.prepareStop();
    this.#host.onStopping?.();
    try {
      const stopped = await running.stop();
      await this.#host.onStopped(this.#removal, stopped);
    } catch (error) {
      this.#host.fatal(error);
    }
  }
}

export function createLogger(config: Config, output: LogOutput): Logger {
  output.setFormat(config.raft.logFormat);
  const logger = pino({ base: { node: config.raft.nodeID } }, output);
  setLogLevel(logger, output, config);
  return logger;
}

/** Lines at `info` and above are recorded as events, whatever the log level is. */
function setLogLevel(logger: Logger, output: LogOutput, { raft: { logLevel } }: Config): void {
  output.minLevel = pino.levels.values[logLevel] ?? Infinity;
  logger.level = output.minLevel > (pino.levels.values['info'] ?? 0) ? 'info' : logLevel;
}

/** Why a node can't start or go on, by who can mend it. */
export function classifyFailure(error: unknown): 'config' | 'data-directory' | 'disk' | 'bug' {
  if (error instanceof StorageError)
    return error.fault === 'write' || error.fault === 'recoverable' ? 'disk' : 'data-directory';
  const isConfig = [ConfigError, ListenError, EngineUnavailableError].some((type) => error instanceof type);
  return isConfig ? 'config' : 'bug';
}

/** The lines that say what is wrong, where, and what to do. */
export function describeFailure(error: unknown): readonly string[] {
  const remedy = error instanceof StorageError && error.fault === 'write' ? `; ${DISK_REMEDY}` : '';
  return errorLines(error).map((line) => line + remedy);
}

/** The remedy for any failed write. Acknowledged writes are safe on this disk or on other nodes. */
const DISK_REMEDY = 'free up space on that disk or replace it, and start the node again';
