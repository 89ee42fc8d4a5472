/**
 * A process that runs seeds as instructed by its parent. The code that it runs may be broken in any
 * way: it may hang, or end the process.
 */

import '../v8-flags.js';
import { setImmediate } from 'node:timers/promises';
import type { RunOptions, RunReport } from '../run.js';
import { simulate } from '../run.js';

export type SeedRequest = Pick<RunOptions, 'seed' | 'workload' | 'without'>;

export interface SeedResponse {
  readonly result:
    | { readonly type: 'passed'; readonly run: RunReport }
    | { readonly type: 'failed'; readonly message: string };
  /** The CPU time of this process since its start. */
  readonly cpuMs: number;
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

function answer(result: SeedResponse['result'], then: () => void = () => undefined): void {
  process.send?.({ result, cpuMs: cpuMs() } satisfies SeedResponse, then);
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

async function run(request: SeedRequest): Promise<void> {
  try {
    const report = await simulate(request);
    // An unhandled rejection is reported only now, and must not be blamed on the next seed.
    await setImmediate();
    answer({ type: 'passed', run: report });
  } catch (error) {
    answer({ type: 'failed', message: messageOf(error) });
  }
}

process.on('uncaughtException', (error) => {
  answer({ type: 'failed', message: messageOf(error) }, () => process.exit(1));
});
process.on('disconnect', () => process.exit(0));
// Ctrl-C reaches the whole process group, but the parent decides when this process ends.
process.on('SIGINT', () => undefined);
process.on('message', (request: SeedRequest) => void run(request));
