/** Starts the reaper (`reaper.ts`) of this test process with the first message to it. */

import { spawn, type ChildProcess } from 'node:child_process';
import type { Socket } from 'node:net';
import path from 'node:path';

let reaper: ChildProcess | undefined;

/** @param line one of those that `reaper.ts` describes */
export function notifyReaper(line: string): void {
  reaper ??= startReaper();
  reaper.stdin?.write(`${line}\n`);
}

function startReaper(): ChildProcess {
  const file = path.join(import.meta.dirname, 'reaper.js');
  // In a process group of its own, so that whatever ends the tests does not end it too.
  const child = spawn(process.execPath, [file], { stdio: ['pipe', 'ignore', 'inherit'], detached: true });
  child.stdin.on('error', () => undefined);
  // It must not keep this process running.
  child.unref();
  (child.stdin as Socket).unref();
  return child;
}
