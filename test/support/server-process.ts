/** One node as a process of its own, or in a process that has run other nodes before. */

import type { Socket } from 'node:net';
import path from 'node:path';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import { STOPPED } from './node-host.js';

const SERVER = 'bin/kv-server.js';
const HOST = path.join(import.meta.dirname, 'node-host.js');
const LINES_MAX = 500;
/** Long enough for nodes that stop at the same time. */
const STOP_MS_MAX = 5_000;
/**
 * `server/v8-flags.ts` makes Node.js 20 optimize code early, which takes a quarter of the CPU time
 * of nodes that live for seconds.
 */
export const SHORT_LIVED_NODE_FLAGS = process.versions.node.startsWith('20.')
  ? ['--interrupt-budget=270000']
  : [];

/** A process, and the reader of its output, which changes with the node that it runs. */
interface Host {
  readonly subprocess: Subprocess;
  onLine: (line: string) => void;
}

/** Processes (`node-host.ts`) whose node has stopped. */
const idleHosts: Host[] = [];

export class ServerProcess {
  readonly #subprocess: Subprocess;
  readonly #isReusable: boolean;
  readonly #lines: string[] = [];
  readonly #ended: Promise<unknown>;
  #hasStopped = false;
  /** The process may have written `STOPPED` just before, but can't run another node. */
  #isKilled = false;

  /**
   * Without `flags` and `env`, the node may run in a process that has run others before.
   *
   * @param nodePath the Node.js that runs it
   */
  constructor(
    configFile: string,
    flags: readonly string[] = [],
    env: Readonly<Record<string, string>> = {},
    nodePath = process.execPath,
  ) {
    const isOwnNode = nodePath === process.execPath;
    this.#isReusable = isOwnNode && flags.length === 0 && Object.keys(env).length === 0;
    const node = isOwnNode ? [nodePath, ...SHORT_LIVED_NODE_FLAGS] : [nodePath];
    const host = this.#isReusable
      ? (idleHosts.pop() ?? startHost([...node, HOST], env))
      : startHost([...node, SERVER, '--config', configFile, ...flags], env);
    this.#subprocess = host.subprocess;
    if (this.#isReusable) host.subprocess.child.stdin!.write(`${configFile}\n`);
    setRef(host.subprocess, true);
    this.#ended = Promise.race([host.subprocess.ended, this.#readUntilStopped(host)]);
  }

  /** Resolves when both outputs have said that the node has stopped, and its process is free. */
  #readUntilStopped(host: Host): Promise<void> {
    let openOutputs = 2;
    return new Promise((resolve) => {
      host.onLine = (line) => {
        if (line !== STOPPED) {
          if (this.#lines.push(line) > LINES_MAX) this.#lines.shift();
        } else if ((openOutputs -= 1) === 0 && !this.#isKilled) {
          this.#hasStopped = true;
          setRef(host.subprocess, false);
          idleHosts.push(host);
          resolve();
        }
      };
    });
  }

  get pid(): number {
    return this.#subprocess.pid;
  }

  get running(): boolean {
    return !this.#hasStopped && this.#subprocess.isRunning;
  }

  /** Its latest log lines. */
  get lines(): readonly string[] {
    return this.#lines;
  }

  /** Resolves once it is gone, with its exit code; null when a signal ended it. */
  async ended(): Promise<number | null> {
    await this.#ended;
    return this.#hasStopped ? 0 : this.#subprocess.child.exitCode;
  }

  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGKILL') this.#isKilled = true;
    if (this.running) this.#subprocess.signal(signal);
  }

  /** For a node whose data is not needed any more. */
  async end(): Promise<void> {
    const killTimer = setTimeout(() => this.signal('SIGKILL'), this.#isReusable ? STOP_MS_MAX : 0);
    if (this.#isReusable) this.signal('SIGTERM');
    await this.#ended;
    clearTimeout(killTimer);
  }

  describe(): string {
    return this.#hasStopped ? 'stopped' : this.#subprocess.state;
  }
}

function startHost(command: readonly string[], env: Readonly<Record<string, string>>): Host {
  const options = { env: { ...process.env, ...env }, onLine: (line: string) => host.onLine(line) };
  const host: Host = { subprocess: new Subprocess(command, options), onLine: () => undefined };
  return host;
}

/** An idle process must not keep the tests running. */
function setRef({ child }: Subprocess, isReferenced: boolean): void {
  const handles = [child, ...([child.stdin, child.stdout, child.stderr] as unknown as Socket[])];
  for (const handle of handles) {
    if (isReferenced) handle.ref();
    else handle.unref();
  }
}
