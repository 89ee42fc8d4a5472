/** Starts the servers of scripts, benchmarks and tests. None of them outlives this process. */

import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

const LINES_MAX = 500;
const REPORTED_LINES = 20;
const POLL_MS = 50;

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

type Stream = 'stdout' | 'stderr';

export interface SubprocessOptions extends Pick<SpawnOptions, 'cwd' | 'env' | 'uid' | 'gid' | 'detached'> {
  /** Both outputs are appended to this file, instead of being read. */
  readonly logFile?: string;
  /** Both outputs are those of this process, instead of being read. */
  readonly inheritsOutput?: boolean;
  readonly onLine?: (line: string, stream: Stream) => void;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export class Subprocess {
  readonly child: ChildProcess;
  /** Resolves once it has ended, or could not be started, and its output has been read. */
  readonly ended: Promise<Exit>;
  readonly #logFile: string | undefined;
  readonly #lines: string[] = [];

  constructor([file = '', ...args]: readonly string[], options: SubprocessOptions = {}) {
    const { logFile, inheritsOutput = false, onLine, ...spawnOptions } = options;
    const log = logFile === undefined ? undefined : openSync(logFile, 'a');
    const output = log ?? (inheritsOutput ? 'inherit' : 'pipe');
    const child = spawn(file, args, { ...spawnOptions, stdio: ['pipe', output, output] });
    if (log !== undefined) closeSync(log);
    this.child = child;
    this.#logFile = logFile;
    const record = (line: string, stream: Stream): void => {
      if (this.#lines.push(line) > LINES_MAX) this.#lines.shift();
      onLine?.(line, stream);
    };
    for (const stream of ['stdout', 'stderr'] as const) {
      const input = child[stream];
      if (input !== null) createInterface({ input }).on('line', (line) => record(line, stream));
    }
    child.on('error', ({ message }) =>
      record(`could not run ${file}; is it installed? ${message}`, 'stderr'),
    );
    running.add(child);
    this.ended = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        running.delete(child);
        resolve({ code, signal });
      });
    });
  }

  /** 0 if it could not be started. */
  get pid(): number {
    return this.child.pid ?? 0;
  }

  get isRunning(): boolean {
    return isRunning(this.child);
  }

  /** `running`, `exit code 1` or `signal SIGKILL`. */
  get state(): string {
    const { exitCode, signalCode } = this.child;
    if (this.isRunning) return 'running';
    return signalCode === null ? `exit code ${exitCode ?? 0}` : `signal ${signalCode}`;
  }

  /** The end of its output, for the message of an error. */
  lastLines(): string {
    const logged = this.#logFile === undefined ? [] : readFileSync(this.#logFile, 'utf8').split('\n');
    return [...logged, ...this.#lines].slice(-REPORTED_LINES).join('\n');
  }

  signal(signal: NodeJS.Signals): void {
    if (this.isRunning && this.pid !== 0) this.child.kill(signal);
  }

  /** `kill -9`. */
  kill(): Promise<Exit> {
    this.signal('SIGKILL');
    return this.ended;
  }

  /** Sends SIGTERM, and SIGKILL after the timeout. */
  async stop(timeoutMs: number): Promise<Exit> {
    const timer = setTimeout(() => this.signal('SIGKILL'), timeoutMs);
    this.signal('SIGTERM');
    return this.ended.finally(() => clearTimeout(timer));
  }

  /**
   * Polls until `probe` returns true. Rejects with its last error and the end of the output after
   * the timeout, and at once if the process has ended.
   */
  async waitUntil(
    description: string,
    probe: () => boolean | Promise<boolean>,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    let reason = '';
    while (this.isRunning && performance.now() < endMs) {
      signal?.throwIfAborted();
      try {
        if (await probe()) return;
      } catch (error) {
        reason = ` (${error instanceof Error ? error.message : String(error)})`;
      }
      await delay(POLL_MS);
    }
    const cause = this.isRunning ? `${timeoutMs} ms have passed` : `the process ended with ${this.state}`;
    throw new Error(`${cause} before ${description}${reason}\n${this.lastLines()}`);
  }
}

export function isRunning(child: ChildProcess): boolean {
  return child.exitCode === null && child.signalCode === null;
}
