/** Shared by the benchmark commands: stopping on Ctrl-C or the time limit, and saving results. */

import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Subprocess } from '../launcher/subprocess.js';
import type { Origin } from './report/format.js';
import { ROOT } from '../launcher/cluster.js';

export const RESULTS = path.join(ROOT, 'scripts/bench/results');

/** Time for nodes to stop before they are killed. */
const GRACE_MS = 60_000;

/**
 * Runs `work` and ends the process with the exit code that it resolves with, with 130 after Ctrl-C,
 * or with 1 after an error. A second Ctrl-C ends it at once. No node outlives the process.
 * @param minutesMax `signal` is aborted after this time
 */
export async function runBenchmark(
  minutesMax: number,
  work: (signal: AbortSignal) => Promise<number>,
): Promise<never> {
  const stop = new AbortController();
  const interrupt = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(name, () => {
      if (interrupt.signal.aborted) process.exit(130);
      interrupt.abort();
      console.log('Stopping ...');
      stop.abort(new Error(`interrupted by ${name}`));
    });
  }
  const limit = setTimeout(() => {
    stop.abort(new Error(`not done after ${minutesMax} minutes; raise --limit`));
    setTimeout(() => process.exit(1), GRACE_MS);
  }, minutesMax * 60_000);
  let code: number;
  try {
    code = await work(stop.signal);
  } catch (error) {
    code = 1;
    if (!interrupt.signal.aborted) console.error(messageOf(stop.signal.aborted ? stop.signal.reason : error));
  }
  clearTimeout(limit);
  process.exit(interrupt.signal.aborted ? 130 : code);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Passes each line of its standard output to `onLine`; rejects with its last lines if it fails. */
export async function runProgram(
  command: readonly string[],
  env: NodeJS.ProcessEnv,
  signal: AbortSignal,
  onLine: (line: string) => void,
): Promise<void> {
  signal.throwIfAborted();
  const program = new Subprocess(command, {
    env: { ...process.env, ...env },
    onLine(line, stream) {
      if (stream === 'stdout') onLine(line);
    },
  });
  const stop = (): void => program.signal('SIGTERM');
  signal.addEventListener('abort', stop);
  const { code } = await program.ended;
  signal.removeEventListener('abort', stop);
  if (code !== 0) throw new Error(`${command[0] ?? ''} ended with ${program.state}:\n${program.lastLines()}`);
}

/** Their values mean nothing on another machine. */
const FOLDER_OPTIONS = new Set<string | undefined>(['--dir', '--bullmq']);

/** Describes this invocation of `npm run <script>`. */
export function originOf(script: string, machine: string): Origin {
  const args = process.argv
    .slice(2)
    .map((arg, at, all) => (FOLDER_OPTIONS.has(all[at - 1]) ? 'FOLDER' : arg));
  const separator = args.length === 0 || script.includes('--') ? [] : ['--'];
  const command = [`npm run ${script}`, ...separator, ...args].join(' ');
  return { machine, command, date: new Date().toISOString() };
}

/** Writes `scripts/bench/results/NAME.md` and, as data, `NAME.json`. */
export function saveResults(name: string, markdown: string, data: unknown): void {
  mkdirSync(RESULTS, { recursive: true });
  writeFileSync(path.join(RESULTS, `${name}.md`), markdown);
  writeFileSync(path.join(RESULTS, `${name}.json`), `${JSON.stringify(data)}\n`);
}
