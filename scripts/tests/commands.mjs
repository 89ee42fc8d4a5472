/** Runs commands, each as a process group, so that its child processes end with it. */
import { run } from '../prepare.mjs';

const KILL_AFTER_MS = 5_000;

const running = new Set();

/** For the functions of `prepare.mjs`. */
export const TRACKED = { detached: true, onSpawn: track };

function track(child) {
  running.add(child);
  // Its remaining child processes must not delay the run.
  child.once('exit', () => {
    killGroup(child, 'SIGKILL');
    running.delete(child);
  });
}

export function killGroup(child, signal) {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, signal);
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
}

let isInterrupted = false;

function interrupt(signal) {
  isInterrupted = true;
  console.log(`Interrupted by ${signal}.`);
  const children = [...running];
  for (const child of children) killGroup(child, 'SIGTERM');
  setTimeout(() => children.forEach((child) => killGroup(child, 'SIGKILL')), KILL_AFTER_MS).unref();
  void Promise.all(children.map((child) => new Promise((resolve) => child.once('close', resolve)))).then(() =>
    process.exit(130),
  );
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, interrupt);

/**
 * Resolves with the exit code and all output. After an interrupt it never resolves, so that the
 * caller reports no failure and starts nothing else.
 */
export async function capture(command, { env, onSpawn, hasChannel = false } = {}) {
  let output = '';
  const code = await run(command, {
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', ...(hasChannel ? ['ipc'] : [])],
    onSpawn(child) {
      track(child);
      for (const stream of [child.stdout, child.stderr])
        stream.setEncoding('utf8').on('data', (text) => (output += text));
      onSpawn?.(child);
    },
  });
  return isInterrupted ? new Promise(() => {}) : { code, output };
}
