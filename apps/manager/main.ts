#!/usr/bin/env node
/** `kv-manager`: stores the events of all nodes of a cluster, and shows its state. */

import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { InvalidArgumentError, Command } from 'commander';
import { pino } from 'pino';
import { explainMonths } from '../../configs/checks/explain-months.js';
import { parseCommandLine } from '../../configs/sources/command-line.js';
import { parsePath } from '../../configs/sources/path-option.js';
import { USAGE_OUTPUT } from '../../configs/sources/usage-error.js';
import { formatAddress, isWildcardHost } from '../../configs/address.js';
import { packageVersion } from '../../configs/version.js';
import { loadConfig } from '../../configs/load.js';
import { ConfigError } from '../../configs/problem.js';
import { durationOption, failWith, stopOnSignals } from '../gateway/program.js';
import { type GatewayOptions, gatewaySettings } from '../gateway/settings.js';
import { EventDatabaseError } from './event-database.js';
import { LogTail } from './log-tail.js';
import { startManager, type Manager } from './manager.js';

const HELP = `
Examples:
  kv-manager --config cluster.json
  kv-manager --endpoints node1:8080,node2:8080,node3:8080 --listen :7090

GET /status, /nodes, /nodes/<id> and /events?limit= show the cluster, and /ui is its console; all other requests are
forwarded to the nodes. In a terminal, it also opens a kv prompt. If the nodes require tokens, set KV_TOKEN
to a token with read access. If they don't, the manager serves only its own machine, unless it and the nodes have KV_AUTH_OPEN=true.

Exit codes: 0 stopped by SIGTERM or SIGINT, 1 bad configuration, usage or database file, 70 an internal error (please report it).`;

const GRACE_MS = 5_000;
const RETENTION_MS = 30 * 24 * 3_600_000;
const RETENTION_RANGE = { min: 60_000, max: 3_650 * 24 * 3_600_000 };

interface Options extends Pick<GatewayOptions, 'config' | 'endpoints' | 'listen' | 'ca' | 'discovery'> {
  readonly db?: string;
  readonly outputDir?: string;
  readonly keep?: number;
}

function parseRetention(text: string): number {
  const doubt = explainMonths(text);
  if (doubt !== undefined) throw new InvalidArgumentError(`It ${doubt}.`);
  return durationOption('--keep', RETENTION_RANGE)(text);
}

function parseArguments(): Options {
  const command = new Command('kv-manager')
    .description('Stores the events of all nodes of a quorumkv cluster, and shows its state.')
    .version(packageVersion())
    .option('-c, --config <file>', "the cluster's configuration file, with a manager section", parsePath)
    .option('-e, --endpoints <list>', "the nodes' HTTP addresses: host:port,host:port; or set KV_ENDPOINTS")
    .option('-l, --listen <host:port>', 'listen address for the API and console; default: manager.httpAddr')
    .option('--db <file>', 'SQLite file for events; default: manager.dbPath', parsePath)
    .option('--output-dir <dir>', 'directory for events_*.log files; default: manager.outputDir', parsePath)
    .option('--keep <duration>', 'how long to keep events; default: 30d', parseRetention)
    .option('--no-discovery', 'use only the given nodes, such as behind a tunnel or proxy')
    .option('--ca <file>', "the nodes' CA certificate, in PEM; implies https", parsePath)
    .configureOutput(USAGE_OUTPUT)
    .showHelpAfterError('(kv-manager --help shows the options)')
    .addHelpText('after', HELP)
    .exitOverride();
  return parseCommandLine(command).opts<Options>();
}

async function start(): Promise<void> {
  const { config: file, endpoints, listen, db, outputDir, keep, ca, discovery } = parseArguments();
  const { manager: section } = loadConfig(file, process.env, {}, { withoutId: true });
  const options = { listen: listen ?? section.httpAddr, config: file, endpoints, ca, discovery };
  const gateway = gatewaySettings(options, process.env, process.cwd());
  const hasPrompt = process.stdin.isTTY && process.stdout.isTTY;
  const log = new LogTail();
  const logger = pino(
    { base: { program: 'kv-manager' } },
    pino.multistream([{ stream: log }, ...(hasPrompt ? [] : [{ stream: process.stdout }])]),
  );
  const files = { dbPath: db ?? section.dbPath, outputDir: outputDir ?? section.outputDir };
  const manager = await startManager({ gateway, ...files, retentionMs: keep ?? RETENTION_MS }, logger, log);
  const address = formatAddress({ ...gateway.listen, port: manager.port });
  logger.info({ http: address, nodes: gateway.client.endpoints }, 'listening');
  stopOnSignals(() => manager.stop(GRACE_MS));
  // The prompt needs a host to connect to.
  const host = isWildcardHost(gateway.listen.host) ? '127.0.0.1' : gateway.listen.host;
  if (hasPrompt) openPrompt(manager, formatAddress({ host, port: manager.port }));
}

/** Runs the prompt of `kv`, connected to the manager. */
function openPrompt(manager: Manager, address: string): void {
  const url = `http://${address}`;
  process.stdout.write(`The manager listens on ${url}; its console is ${url}/ui/\n`);
  const program = fileURLToPath(new URL('../../bin/kv.js', import.meta.url));
  const child = spawn(process.execPath, [program, '--endpoints', url], { stdio: 'inherit' });
  child.once('exit', () => void manager.stop(GRACE_MS).then(() => process.exit()));
}

start().catch((error: unknown) =>
  // Like a bad setting, an unusable file is for the operator to mend, and no bug.
  failWith('kv-manager', error instanceof EventDatabaseError ? new ConfigError([error.message]) : error),
);
