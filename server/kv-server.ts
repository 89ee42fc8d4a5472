/** `kv-server`: runs one node, configured by a file, options or environment variables. */

import './v8-flags.js';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Command, CommanderError } from 'commander';
import { pino, type Logger } from 'pino';
import type { Config } from '../configs/config.js';
import { describeConfig } from '../configs/describe.js';
import { loadNodeConfig, type NodeInputs } from '../configs/load.js';
import { ConfigError, errorLines } from '../configs/problem.js';
import { electionWarning } from '../configs/checks/relations.js';
import { hasLostTerminal } from '../configs/system/terminal.js';
import { EngineUnavailableError, StorageError } from '../persistence/errors.js';
import { isNamedBy, type EngineSetting } from '../persistence/directory/choose-engine.js';
import { ENGINE_NAMES } from '../persistence/engine/engine.js';
import { loadEngine } from '../persistence/engine/load-engine.js';
import { awaitIdleEngine } from '../persistence/engine/engine-properties.js';
import type { Storage } from '../persistence/storage.js';
import { certificateWarning, readCredentials } from './common/credentials.js';
import { readEncryptionKeys } from './common/encryption-keys.js';
import { LogOutput } from './log-output.js';
import { EventLog, recordLogLine } from './observability/event-log.js';
import { ListenError } from './startup/addresses.js';
import { DepartedError } from './startup/cluster/find-cluster.js';
import { isValidName } from './access/records.js';
import { addAdmin } from './startup/data/add-admin.js';
import { forceNewCluster } from './startup/data/force-new-cluster.js';
import type { RunningServer } from './startup/stages/run.js';
import { startServer } from './startup/start.js';

/** The exit codes, documented in `docs/operations.md`. */
const EXIT = Object.freeze({
  clean: 0,
  /**
   * Invalid configuration or usage, an unavailable address, or a storage engine that can't be
   * loaded.
   */
  usage: 1,
  /** The data directory can't be used. */
  dataDir: 2,
  /** The disk failed while the node was running. Restart the node. */
  disk: 3,
  /** A violated invariant: a bug (EX_SOFTWARE in sysexits.h). */
  bug: 70,
});

interface Options extends NodeInputs {
  readonly check?: boolean;
  readonly rejoin?: boolean;
  readonly forceNewCluster?: boolean;
  readonly addAdmin?: string;
}

const HELP = `
Examples:
  kv-server --config configs/config1.yaml            one node of the cluster in the file
  kv-server --config cluster.json --id 1             node 1 of a file that all nodes share
  kv-server --config cluster.json --id 4 --join 127.0.0.1:8001
                                                     a fourth node, while the cluster runs
  kv-server --config configs/config1.yaml --check    validate the file, print the effective settings
  kv-server --id n1 --listen 127.0.0.1:9101 --data-dir data/n1 \\
            --peers n1=127.0.0.1:9101,n2=127.0.0.1:9102,n3=127.0.0.1:9103

configs/default.yaml explains every key. KV_NODE_ID, KV_HTTP_ADDR, KV_RPC_ADDR, KV_RAFT_ADDR,
KV_DATA_DIR and KV_PEERS override the file. Without --config, --listen and --peers, a .env in the
working directory is read, too, if it sets NODE_ID.

SIGHUP reloads the configuration of a running node: tokens, peer secret, certificates, encryption
key, CORS, log level, limits.

Exit codes: 0 stopped by SIGTERM or SIGINT, 1 bad configuration or usage, 2 the data directory can't be used,
3 the disk failed while running: start the node again, 70 a broken invariant (please report it).`;

function parseArguments(version: string): Options {
  return new Command('kv-server')
    .description('One node of quorumkv, a distributed key-value store on Raft.')
    .version(version)
    .option('-c, --config <file>', 'configuration file, YAML or JSON')
    .option('--env-file <file>', 'environment variables for this node, one NAME=value per line')
    .option('--check', 'validate the configuration, print it with every default filled in, and exit')
    .option('--id <id>', "this node's id")
    .option('--listen <host:port>', 'one address for clients, control plane and consensus')
    .option('--peers <list>', 'the initial voters, including this node: n1=host:port,n2=host:port')
    .option('--join <list>', 'join a running cluster, by the rpc addresses of members: host:port,host:port')
    .option('--data-dir <dir>', 'where this node keeps its data')
    .option(
      '--rejoin',
      "set this node's data aside and rejoin its cluster: for a directory that was restored from a copy",
    )
    .option(
      '--force-new-cluster',
      'turn this node into a cluster of its own and exit, if the others are lost permanently; writes that it had not received are lost',
    )
    .option(
      '--add-admin <name>',
      'create an administrator, print its token, and exit; the node may be running, or be started later',
    )
    .allowExcessArguments(false)
    .showHelpAfterError('(kv-server --help shows the options)')
    .addHelpText('after', HELP)
    .exitOverride()
    .parse()
    .opts<Options>();
}

function packageVersion(): string {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
  return (JSON.parse(manifest) as { readonly version: string }).version;
}

/** Prints to standard error what is wrong, where, and what to do. */
function printError(error: unknown): void {
  const remedy = error instanceof StorageError && error.fault === 'write' ? `; ${DISK_REMEDY}` : '';
  for (const line of errorLines(error)) process.stderr.write(`kv-server: ${line}${remedy}\n`);
}

/** The remedy for any failed write. Acknowledged writes are safe on this disk or on other nodes. */
const DISK_REMEDY = 'free space on that disk, or replace it, and start the node again';

function exitCodeOf(error: unknown): number {
  if (error instanceof StorageError)
    return error.fault === 'write' || error.fault === 'recoverable' ? EXIT.disk : EXIT.dataDir;
  if (error instanceof ConfigError || error instanceof ListenError) return EXIT.usage;
  if (error instanceof EngineUnavailableError) return EXIT.usage;
  return EXIT.bug;
}

/** Standard output. It is not an error if its reader exits (`| head`). */
const output = new LogOutput();

function createLogger(config: Config): Logger {
  const logger = pino({ base: { node: config.raft.nodeID } }, output);
  setLogLevel(logger, config);
  return logger;
}

/** Lines at `info` and above are recorded as events, whatever the log level is. */
function setLogLevel(logger: Logger, { raft: { logLevel } }: Config): void {
  output.minLevel = pino.levels.values[logLevel] ?? Infinity;
  logger.level = output.minLevel > (pino.levels.values['info'] ?? 0) ? 'info' : logLevel;
}

/** With `npx`, one Ctrl-C may arrive twice: from the terminal, and forwarded by npm. */
const SAME_SIGNAL_MS = 500;

/** Runs a node, and handles signals. */
class NodeProcess {
  /** Includes reloaded settings, which a restart within the process must keep. */
  #config: Config;
  readonly #version: string;
  readonly #logger: Logger;
  readonly #events: EventLog;
  readonly #abort = new AbortController();
  #running: RunningServer | undefined;
  #signalMs = -Infinity;

  constructor(config: Config, version: string) {
    this.#config = config;
    this.#version = version;
    this.#logger = createLogger(config);
    this.#events = new EventLog({
      node: config.raft.nodeID,
      now: Date.now,
      onError: (error) => this.#logger.warn({ err: error }, 'the event history is kept in memory only'),
    });
    output.onLine = (line) => recordLogLine(this.#events, line);
    for (const note of config.notes) this.#logger.info(note);
    process.on('uncaughtException', (error) => crash(error, this.#logger));
    process.on('unhandledRejection', (error) => crash(error, this.#logger));
  }

  async start(rejoin: boolean | readonly string[]): Promise<void> {
    const { signal } = this.#abort;
    const { httpAddr, rpcAddr, raft } = this.#config;
    const logger = this.#logger;
    const fatal = (error: unknown): never => crash(error, logger);
    try {
      this.#running = await startServer({
        config: this.#config,
        version: this.#version,
        logger,
        rejoin,
        signal,
        fatal,
        events: this.#events,
        consoleDirectory: fileURLToPath(new URL('../ui/', import.meta.url)),
        onOpened: (properties) => (engineProperties = properties),
        onRemoved: () => this.#leave(new DepartedError(this.#config)),
        onWrongCluster: (addresses) => void this.#restart(addresses),
      });
      logger.info(
        { http: httpAddr, rpc: rpcAddr, raft: raft.bindAddr, pid: process.pid },
        `${raft.nodeID} listens`,
      );
    } catch (error) {
      if (error instanceof DepartedError) this.#leave(error);
      if (!signal.aborted) throw error;
      await exit();
    }
    if (signal.aborted) await this.#stop();
  }

  stopOn(signal: NodeJS.Signals): void {
    if (performance.now() - this.#signalMs < SAME_SIGNAL_MS) return;
    this.#signalMs = performance.now();
    if (this.#abort.signal.aborted) {
      // The second signal exits at once, since stopping may be waiting for a disk that does not
      // respond.
      process.removeAllListeners(signal);
      process.kill(process.pid, signal);
      return;
    }
    this.#logger.info({ signal }, 'stopping');
    this.#abort.abort();
    void this.#stop();
  }

  /** Applies the settings that a running node can change. */
  reload(load: () => Config): void {
    if (this.#running === undefined) {
      this.#logger.warn('the configuration is not reloaded: the node is still starting');
      return;
    }
    try {
      const next = load();
      this.#config = this.#running.reload(next);
      setLogLevel(this.#logger, next);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      this.#logger.error(
        { problems: error.problems },
        `the configuration is unchanged: ${error.problems.join('; ')}`,
      );
    }
  }

  /** The node was removed from its cluster: it stops as on a signal. */
  #leave(why: DepartedError): void {
    if (this.#abort.signal.aborted) return;
    this.#logger.warn(why.message);
    this.#abort.abort();
    void this.#stop();
  }

  async #restart(addresses: readonly string[]): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    await running?.stop();
    await this.start(addresses);
  }

  async #stop(): Promise<void> {
    const running = this.#running;
    // The node is still starting; the abort signal ends that.
    if (running === undefined) return;
    this.#running = undefined;
    const killTimer = setTimeout(() => {
      this.#logger.fatal('the node is killed, since its disk does not respond; acknowledged writes are safe');
      // `exit` would wait for pending system calls.
      process.kill(process.pid, 'SIGKILL');
    }, STOP_MS_MAX);
    try {
      await running.stop();
      clearTimeout(killTimer);
      await exit();
    } catch (error) {
      crash(error, this.#logger);
    }
  }
}

/**
 * Longer than a normal shutdown (`startup/stop.ts`), and shorter than the time after which
 * supervisors kill a process.
 */
const STOP_MS_MAX = 9000;
/** How long to wait for a slow reader of the last log lines. */
const FLUSH_MS_MAX = 500;

async function exit(): Promise<never> {
  await output.flush(FLUSH_MS_MAX);
  process.exit(EXIT.clean);
}

/** The properties of the open databases. */
let engineProperties: Storage['properties'] = () => [];

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** Exits at once: after a failed write or a broken invariant, nothing may be acknowledged. */
function crash(error: unknown, logger: Logger): never {
  logger.fatal({ err: error }, 'the node stops');
  printError(error);
  awaitIdleEngine(engineProperties, sleepSync);
  process.exit(exitCodeOf(error));
}

/** Why none of the engines that the setting names can be loaded. */
async function engineWarning(setting: EngineSetting): Promise<string | undefined> {
  let warning: string | undefined;
  for (const name of ENGINE_NAMES.filter((each) => isNamedBy(setting, each))) {
    try {
      await loadEngine(name);
      return undefined;
    } catch (error) {
      if (!(error instanceof EngineUnavailableError)) throw error;
      warning ??= error.message;
    }
  }
  return warning;
}

/** `--check`: reports what a start would refuse or warn about, and prints the settings. */
async function checkConfig(config: Config): Promise<void> {
  await readEncryptionKeys(config);
  const warnings = [
    electionWarning(config),
    certificateWarning(readCredentials(config), Date.now()),
    await engineWarning(config.storage.engine),
  ];
  for (const warning of warnings)
    if (warning !== undefined) process.stderr.write(`kv-server: warning: ${config.source}: ${warning}\n`);
  process.stdout.write(describeConfig(config));
}

/** `--add-admin`. Only the token goes to standard output, for `KV_TOKEN=$(…)`. */
async function createAdmin({ raft }: Config, name: string): Promise<void> {
  if (!isValidName(name)) throw new ConfigError([`--add-admin: ${name} is not a valid user name`]);
  const { token, isActive } = await addAdmin(raft.dataDir, name);
  process.stdout.write(`${token}\n`);
  const when = isActive ? 'now' : 'once this node runs in its cluster';
  process.stderr.write(
    `kv-server: ${name} is an administrator ${when}; the token above is not shown again\n`,
  );
}

/** Called by `bin/kv-server.js`. Tests call it again in the same process after a clean stop. */
export async function main(): Promise<void> {
  try {
    const version = packageVersion();
    const {
      check,
      rejoin = false,
      forceNewCluster: force,
      addAdmin: admin,
      ...inputs
    } = parseArguments(version);
    const load = (): Config => loadNodeConfig(inputs, process.env, process.cwd());
    const config = load();
    if (check === true) await checkConfig(config);
    else if (force === true) await forceNewCluster(config, createLogger(config));
    else if (admin !== undefined) await createAdmin(config, admin);
    else {
      const node = new NodeProcess(config, version);
      for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => node.stopOn(signal));
      process.on('SIGHUP', () => (hasLostTerminal() ? node.stopOn('SIGHUP') : node.reload(load)));
      await node.start(rejoin);
    }
  } catch (error) {
    if (error instanceof CommanderError) process.exit(error.exitCode === 0 ? EXIT.clean : EXIT.usage);
    printError(error);
    process.exit(exitCodeOf(error));
  }
}
