/** `kv lock`: runs a command while it holds a lock. */

import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import type { Writable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import type { Lock } from 'quorumkv-client';
import { TIMER_MS_MAX } from '../../../api/limits.js';
import { messageOf } from '../../../configs/problem.js';
import { EXIT, type Context } from '../context.js';
import { printable, warn } from '../output.js';

/** As in shells. A command that a signal has ended gives `signalled` plus its number. */
const SHELL_EXIT = Object.freeze({ cannotRun: 126, notFound: 127, signalled: 128 });

const FORWARDED = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;

/**
 * The SDK gives a lock up a tenth of its time to live before it expires. Within half of that, the
 * command must have ended.
 */
const GRACE_FRACTION = 0.05;

/** Reads the process or group to guard, and ends it if the input closes without a second line. */
const WATCHDOG =
  'read id || exit; read _ || { kill -s TERM -- "$id" && { sleep "$1"; kill -s KILL -- "$id"; }; }';

const IS_WINDOWS = process.platform === 'win32';

interface LockFlags {
  readonly ttl: number;
  readonly wait?: number;
  readonly minHold?: number;
  readonly permits?: number;
  readonly holder?: string;
}

export async function lock(
  { client, signal, isPrompt }: Context,
  name: string,
  command: readonly string[],
  { ttl: ttlMs, wait: waitMs = TIMER_MS_MAX, minHold = 0, permits, holder }: LockFlags,
): Promise<number> {
  if (isPrompt) throw new Error('at the prompt, standard input is used for commands: run kv lock in a shell');
  const options = { ttlMs, waitMs, holder, signal };
  const held = await (permits === undefined
    ? client.lock(name, options)
    : client.semaphore(name, permits).acquire(options));
  const holdUntilMs = performance.now() + minHold;
  try {
    const code = signal.aborted ? EXIT.error : await run(command, held, ttlMs * GRACE_FRACTION);
    if (!held.isHeld()) throw held.signal.reason;
    const leftMs = holdUntilMs - performance.now();
    // Whoever has ended the command by a signal does not want to wait.
    if (leftMs > 0 && code < SHELL_EXIT.signalled) await delay(leftMs, undefined, { signal });
    return code;
  } finally {
    await held.release().catch((error: unknown) => {
      warn(`the lock was not released, and expires by itself: ${printable(messageOf(error))}`);
    });
  }
}

/** Resolves with the exit code once the command has ended. */
async function run([file = '', ...args]: readonly string[], held: Lock, graceMs: number): Promise<number> {
  // In a group of its own, all that it starts gets the signals too. But it would lose its terminal.
  const isGroup = !process.stdin.isTTY && !IS_WINDOWS;
  const env = { ...process.env, KV_LOCK_KEY: held.key, KV_LOCK_TOKEN: held.token };
  if (IS_WINDOWS && /\.(?:cmd|bat)$/i.test(file)) {
    warn(`cannot run ${printable(file)}: a batch file needs cmd /c before its name`);
    return SHELL_EXIT.cannotRun;
  }
  // Windows ends the command together with kv.
  const watchdog = IS_WINDOWS ? undefined : startWatchdog(graceMs);
  const child = spawn(file, args, { stdio: 'inherit', env, detached: isGroup });
  const target = child.pid !== undefined && isGroup ? -child.pid : child.pid;
  if (target !== undefined) watchdog?.write(`${target}\n`);
  const kill = (signal: NodeJS.Signals): void => {
    try {
      if (target !== undefined) process.kill(target, signal);
    } catch {
      // It has ended already.
    }
  };
  const restoreSignals = takeSignals((signal) => {
    // A terminal sends these to the command itself.
    if (isGroup || (signal !== 'SIGINT' && signal !== 'SIGQUIT')) kill(signal);
  });
  held.signal.addEventListener('abort', () => {
    kill('SIGTERM');
    setTimeout(() => kill('SIGKILL'), graceMs);
  });
  const code = await new Promise<number>((resolve) => {
    child.on('exit', (status, signal) =>
      resolve(signal === null ? (status ?? EXIT.error) : SHELL_EXIT.signalled + constants.signals[signal]),
    );
    child.on('error', (error: NodeJS.ErrnoException) => {
      const isMissing = error.code === 'ENOENT';
      warn(`cannot run ${printable(file)}: ${isMissing ? 'there is no such command' : error.message}`);
      resolve(isMissing ? SHELL_EXIT.notFound : SHELL_EXIT.cannotRun);
    });
  });
  // What it has started must not go on beside the next holder.
  if (isGroup && held.signal.aborted) kill('SIGKILL');
  watchdog?.end(target === undefined ? '' : '\n');
  restoreSignals();
  return code;
}

/** A process that outlives a killed `kv`, and ends the command before the lock expires. */
function startWatchdog(graceMs: number): Writable {
  const args = ['-c', WATCHDOG, 'kv-lock', (graceMs / 1000).toFixed(3)];
  const shell = spawn('/bin/sh', args, { stdio: ['pipe', 'ignore', 'ignore'], detached: true });
  shell.on('error', (error) => warn(`the command would outlive a killed kv: ${error.message}`));
  return shell.stdin.on('error', () => undefined);
}

/**
 * Replaces the handlers of `kv`, which would end it and leave the command running without its lock.
 * Returns the function that brings them back.
 */
function takeSignals(handler: (signal: NodeJS.Signals) => void): () => void {
  const replaced = FORWARDED.map((signal) => ({ signal, listeners: process.listeners(signal) }));
  for (const { signal, listeners } of replaced) {
    process.on(signal, handler);
    for (const listener of listeners) process.off(signal, listener);
  }
  return () => {
    for (const { signal, listeners } of replaced) {
      for (const listener of listeners) process.on(signal, listener);
      process.off(signal, handler);
    }
  };
}
