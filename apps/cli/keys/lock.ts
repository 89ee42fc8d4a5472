/** `kv lock`: runs a command while it holds a lock. */

import { setTimeout as delay } from 'node:timers/promises';
import { TIMER_MS_MAX } from '../../../api/limits.js';
import { messageOf } from '../../../configs/problem.js';
import { EXIT, type Context } from '../context.js';
import { printable, warn } from '../output.js';
import { SHELL_EXIT, runCommand } from '../run-command.js';

/**
 * The SDK reports a lock as lost when a tenth of its time to live is left. The command gets half of
 * that time to exit.
 */
const GRACE_FRACTION = 0.05;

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
  if (isPrompt)
    throw new Error("kv lock can't run at the kv prompt, which uses standard input; run it in a shell");
  const options = { ttlMs, waitMs, holder, signal };
  const held = await (permits === undefined
    ? client.lock(name, options)
    : client.semaphore(name, permits).acquire(options));
  const holdUntilMs = performance.now() + minHold;
  try {
    const env = { ...process.env, KV_LOCK_KEY: held.key, KV_LOCK_TOKEN: String(held.token) };
    const graceMs = ttlMs * GRACE_FRACTION;
    const code = signal.aborted ? EXIT.error : await runCommand(command, { env, graceMs, lost: held.signal });
    if (!held.isHeld()) throw held.signal.reason;
    const leftMs = holdUntilMs - performance.now();
    // The minimum hold is skipped if a signal ended the command.
    if (leftMs > 0 && code < SHELL_EXIT.signalled) await delay(leftMs, undefined, { signal });
    return code;
  } finally {
    await held.release().catch((error: unknown) => {
      warn(`could not release the lock, so it will expire on its own: ${printable(messageOf(error))}`);
    });
  }
}
