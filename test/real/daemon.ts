/** A server of other people, which runs until its test ends and logs to a file. */

import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { ended, isRunning, stopChild } from '../../scripts/processes.js';
import type { Scope } from '../integration/shared-fixture.js';
import { messageOf, waitFor } from '../integration/wait-for.js';
import { temporaryFolder, type Command, type Environment } from './programs.js';

export const STEP_MS_MAX = 300_000;
const STOP_MS_MAX = 30_000;
const LOG_TAIL_CHARACTERS = 3000;

export function toFlags(flags: Readonly<Record<string, string | number | boolean>>): string[] {
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
}

export class Daemon {
  /** Its working and home directory. */
  readonly folder: string;
  #child: ChildProcess | undefined;

  constructor(t: Scope) {
    this.folder = temporaryFolder(t);
    t.teardown(() => this.kill());
  }

  /** It inherits no variables, such as those of a proxy or of a cloud account. */
  async start([file = '', ...args]: Command, env: Environment = {}): Promise<void> {
    const log = openSync(this.#logFile, 'a');
    const child = spawn(file, args, {
      cwd: this.folder,
      stdio: ['ignore', log, log],
      env: { PATH: process.env['PATH'], HOME: this.folder, ...env },
    });
    closeSync(log);
    await new Promise((resolve, reject) => {
      child.once('spawn', resolve);
      child.once('error', () => reject(new Error(`${file} is not installed; see docs/testing.md`)));
    });
    this.#child = child;
  }

  get isRunning(): boolean {
    return this.#child !== undefined && isRunning(this.#child);
  }

  get #logFile(): string {
    return path.join(this.folder, 'log');
  }

  /** The output of all its starts. */
  readLog(): string {
    return readFileSync(this.#logFile, 'utf8');
  }

  /** Waits for a condition; fails with the end of the log, and at once if the server has ended. */
  async waitFor(description: string, probe: () => boolean | Promise<boolean>): Promise<void> {
    try {
      await waitFor(description, () => !this.isRunning || probe(), STEP_MS_MAX);
      if (!this.isRunning) throw new Error(`the server ended before ${description}`);
    } catch (error) {
      throw new Error(`${messageOf(error)}\n${this.readLog().slice(-LOG_TAIL_CHARACTERS)}`, { cause: error });
    }
  }

  async stop(): Promise<void> {
    if (this.#child !== undefined) await stopChild(this.#child, STOP_MS_MAX);
  }

  async kill(): Promise<void> {
    if (this.#child === undefined) return;
    this.#child.kill('SIGKILL');
    await ended(this.#child);
  }
}
