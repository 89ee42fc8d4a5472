/** One node as a process of its own. */

import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { STOPPED } from './node-host.js';

type Child = ChildProcessByStdio<Writable, Readable, Readable>;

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

/** Processes (`node-host.ts`) whose node has stopped. */
const idleHosts: Child[] = [];

export class ServerProcess {
  readonly #child: Child;
  readonly #isHost: boolean;
  readonly #lines: string[] = [];
  readonly #ended: Promise<void>;
  #hasStopped = false;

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
    this.#isHost = isOwnNode && flags.length === 0 && Object.keys(env).length === 0;
    const nodeFlags = isOwnNode ? SHORT_LIVED_NODE_FLAGS : [];
    const program = this.#isHost ? [HOST] : [SERVER, '--config', configFile, ...flags];
    const idle = this.#isHost ? idleHosts.pop() : undefined;
    this.#child =
      idle ??
      spawn(nodePath, [...nodeFlags, ...program], {
        stdio: ['pipe', 'pipe', 'pipe'],
        env: { ...process.env, ...env },
      });
    if (this.#isHost) {
      this.#child.stdin.write(`${configFile}\n`);
      setRef(this.#child, true);
    }
    this.#ended = this.#end();
  }

  async #end(): Promise<void> {
    const closed = once(this.#child, 'close').catch((error: unknown) => void this.#lines.push(String(error)));
    const { stdout, stderr } = this.#child;
    const stopped = await Promise.all([stdout, stderr].map((output) => this.#read(output)));
    this.#hasStopped = stopped.every(Boolean);
    if (!this.#hasStopped) {
      // Not 'exit', which may come before its last output has been read.
      await closed;
      return;
    }
    this.#child.removeAllListeners();
    setRef(this.#child, false);
    idleHosts.push(this.#child);
  }

  /** Resolves at the end of the output, or of this node's part of it (true). */
  #read(output: Readable): Promise<boolean> {
    return new Promise((resolve) => {
      const reader = createInterface({ input: output });
      reader.on('line', (line) => {
        if (line === STOPPED) {
          resolve(true);
          reader.close();
          return;
        }
        this.#lines.push(line);
        if (this.#lines.length > LINES_MAX) this.#lines.shift();
      });
      reader.on('close', () => resolve(false));
    });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  get running(): boolean {
    return !this.#hasStopped && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** Its latest log lines. */
  get lines(): readonly string[] {
    return this.#lines;
  }

  /** Resolves once it is gone, with its exit code; null when a signal ended it. */
  async ended(): Promise<number | null> {
    await this.#ended;
    return this.#exitCode;
  }

  get #exitCode(): number | null {
    return this.#hasStopped ? 0 : this.#child.exitCode;
  }

  signal(signal: NodeJS.Signals): void {
    if (this.running) this.#child.kill(signal);
  }

  /** For a node whose data is not needed any more. */
  async end(): Promise<void> {
    const killTimer = setTimeout(() => this.signal('SIGKILL'), this.#isHost ? STOP_MS_MAX : 0);
    if (this.#isHost) this.signal('SIGTERM');
    await this.#ended;
    clearTimeout(killTimer);
  }

  describe(): string {
    if (this.running) return 'running';
    return this.#exitCode === null
      ? `ended by ${this.#child.signalCode ?? 'an unknown signal'}`
      : `ended with exit code ${this.#exitCode}`;
  }
}

function setRef(child: Child, isReferenced: boolean): void {
  const handles = [child, ...([child.stdin, child.stdout, child.stderr] as unknown as Socket[])];
  for (const handle of handles) {
    if (isReferenced) handle.ref();
    else handle.unref();
  }
}
