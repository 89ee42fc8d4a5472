/**
 * Runs seeds in a child process, so that all cores can be used, and a broken product affects
 * nothing else.
 */

import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import path from 'node:path';
import type { SeedResponse, SeedRequest } from './seed-process.js';

/** `dist`, or a copy of it. */
export const COMPILED = path.resolve(import.meta.dirname, '../../../..');

/**
 * Runs are bounded by their steps. One that exceeds this time is stuck in a single step, or the
 * machine has stalled, so nothing is known about its seed.
 */
const SEED_MS_MAX = 600_000;

/**
 * `ended`: the process exited during the run. `stuck`: there was no result within `SEED_MS_MAX`.
 */
export type SeedOutcome =
  | SeedResponse['result']
  | { readonly type: 'ended'; readonly message: string }
  | { readonly type: 'stuck'; readonly message: string };

export class SeedRunner {
  /** The latest value reported by its process. */
  cpuMs = 0;
  readonly #child: ChildProcess;

  /** @param compiled the root of the compiled files that it runs */
  constructor(compiled: string, stderr: 'inherit' | 'ignore' = 'inherit') {
    this.#child = fork(path.join(compiled, 'test/robustness/simulation/search/seed-process.js'), {
      execArgv: [],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', stderr, 'ipc'],
    });
  }

  /** One at a time. */
  run(request: SeedRequest): Promise<SeedOutcome> {
    const { seed } = request;
    const child = this.#child;
    return new Promise((resolve) => {
      const finish = (outcome: SeedOutcome): void => {
        clearTimeout(watchdog);
        child.off('message', onMessage).off('close', onClose).off('error', onError);
        resolve(outcome);
      };
      const onMessage = ({ result, cpuMs }: SeedResponse): void => {
        this.cpuMs = cpuMs;
        finish(result);
      };
      const onClose = (code: number | null, signal: string | null): void =>
        finish({ type: 'ended', message: `seed ${seed}: the process ended (${String(code ?? signal)})` });
      const onError = (error: Error): void => finish({ type: 'ended', message: error.message });
      const watchdog = setTimeout(
        () => finish({ type: 'stuck', message: `seed ${seed} has not ended after ${SEED_MS_MAX / 1000} s` }),
        SEED_MS_MAX,
      );
      child.once('message', onMessage).once('close', onClose).once('error', onError);
      if (child.connected) child.send(request);
      else if (child.exitCode !== null || child.signalCode !== null)
        onClose(child.exitCode, child.signalCode);
    });
  }

  end(): void {
    this.#child.kill('SIGKILL');
  }
}
