/** Helpers for the child processes of the scripts. */

import type { ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { prettyFactory } from 'pino-pretty';

export function isRunning(child: ChildProcess): boolean {
  return child.exitCode === null && child.signalCode === null;
}

const prettify = prettyFactory({
  singleLine: true,
  ignore: 'node,pid,hostname',
  translateTime: 'SYS:HH:MM:ss.l',
});

/** Pretty-prints the log of a node; lines that aren't JSON are printed unchanged. */
export function printLog({ stdout, stderr }: ChildProcess, prefix = ''): void {
  for (const input of [stdout, stderr])
    if (input !== null)
      createInterface({ input }).on('line', (line) => process.stdout.write(prefix + prettify(line)));
}

/** Resolves when the child has ended, with the reason: `exit code 1` or `signal SIGKILL`. */
export async function ended(child: ChildProcess): Promise<string> {
  if (isRunning(child)) await new Promise((resolve) => child.once('exit', resolve));
  return child.signalCode === null ? `exit code ${child.exitCode ?? 0}` : `signal ${child.signalCode}`;
}

/** Sends SIGTERM, and SIGKILL after the timeout. Resolves once the process has ended. */
export async function stopChild(
  child: ChildProcess,
  timeoutMs: number,
  onKill: () => void = () => undefined,
): Promise<void> {
  if (!isRunning(child)) return;
  const timer = setTimeout(() => {
    onKill();
    child.kill('SIGKILL');
  }, timeoutMs);
  child.kill('SIGTERM');
  await ended(child);
  clearTimeout(timer);
}
