/** A server of other people, which runs until its test ends and logs to a file. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import type { Scope } from '../support/shared-fixture.js';
import { temporaryFolder, type Command, type Environment } from './programs.js';

export const STEP_MS_MAX = 300_000;
const STOP_MS_MAX = 30_000;

export function toFlags(flags: Readonly<Record<string, string | number | boolean>>): string[] {
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
}

export class Daemon {
  /** Its working and home directory. */
  readonly folder: string;
  #child: Subprocess | undefined;

  constructor(t: Scope) {
    this.folder = temporaryFolder(t);
    t.teardown(() => this.kill());
  }

  /** It inherits no variables, such as those of a proxy or of a cloud account. */
  start(command: Command, env: Environment = {}): void {
    this.#child = new Subprocess(command, {
      cwd: this.folder,
      logFile: this.#logFile,
      env: { PATH: process.env['PATH'], HOME: this.folder, ...env },
    });
  }

  get isRunning(): boolean {
    return this.#child?.isRunning === true;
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
    await this.#child!.waitUntil(description, probe, STEP_MS_MAX);
  }

  async stop(): Promise<void> {
    await this.#child?.stop(STOP_MS_MAX);
  }

  async kill(): Promise<void> {
    await this.#child?.kill();
  }
}
