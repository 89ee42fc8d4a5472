/** A node in a process that outlives its stops (`host.ts`), as seen from outside. */

import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import type { HostCommand, HostEvent } from './host.js';

export type Ending = HostEvent & { readonly is: 'refused' | 'ended' };

export class HostedNode {
  readonly #configFile: string;
  #child: ChildProcess | undefined;
  #lines: string[] = [];
  #ending: Ending | undefined;
  #state: 'down' | 'starting' | 'up' | 'stopping' = 'down';

  constructor(configFile: string) {
    this.#configFile = configFile;
  }

  /** What it logged since its last start. */
  get lines(): readonly string[] {
    return this.#lines;
  }

  /** Why the node has stopped, unless it was stopped on purpose. */
  get ending(): Ending | undefined {
    return this.#ending;
  }

  get isDown(): boolean {
    return this.#state === 'down';
  }

  start(): void {
    this.#lines = [];
    this.#ending = undefined;
    this.#state = 'starting';
    this.#child ??= this.#fork();
    this.#send({ do: 'start', configFile: this.#configFile });
  }

  /**
   * A graceful stop, as by SIGTERM; poll `isDown` to wait for it. If the node has ended by itself,
   * `ending` says why.
   */
  stop(): void {
    if (this.isDown) return;
    this.#state = 'stopping';
    this.#send({ do: 'stop' });
  }

  /** As by `kill -9`. */
  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    this.#state = 'down';
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    child.removeAllListeners();
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  #send(command: HostCommand): void {
    this.#child?.send(command);
  }

  #fork(): ChildProcess {
    const child = fork(path.join(import.meta.dirname, 'host.js'), {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    child.on('message', (event: HostEvent) => this.#onEvent(event));
    child.on('exit', (code, signal) => {
      this.#child = undefined;
      this.#state = 'down';
      const message = `the process ended with ${signal ?? `exit code ${code}`}`;
      this.#ending ??= { is: 'ended', fault: 'crash', message };
    });
    return child;
  }

  #onEvent(event: HostEvent): void {
    switch (event.is) {
      case 'log':
        this.#lines.push(event.line);
        return;
      case 'started':
        this.#state = 'up';
        return;
      case 'stopped':
        this.#state = 'down';
        return;
      case 'refused':
        this.#state = 'down';
        this.#ending = event;
        return;
      case 'ended':
        // It counts as down once the process has exited.
        this.#ending = event;
        return;
    }
  }
}
