/**
 * A process that runs `kv-server` again and again, since a start costs little once its code has run
 * before. Each line of standard input is the configuration file of the next node. After a clean
 * stop, `STOPPED` is the last line of both outputs; in every other case the process exits, as
 * `kv-server` does.
 */

import { Socket } from 'node:net';
import { createInterface } from 'node:readline';

export const STOPPED = 'stopped; waiting for the next node';

const EVENTS = ['SIGTERM', 'SIGINT', 'SIGHUP', 'uncaughtException', 'unhandledRejection'];

// A top-level await would make the files of a suite declare their tests out of order.
if (process.argv[1] === import.meta.filename) void hostNodes();

async function hostNodes(): Promise<void> {
  const bundle = new URL('../../bundle/kv-server.js', import.meta.url);
  const { main } = (await import(bundle.href)) as { readonly main: () => Promise<void> };
  const exit = process.exit.bind(process);
  process.exit = ((code?: number) => {
    if (code !== 0) exit(code);
    for (const event of EVENTS) process.removeAllListeners(event);
    closeConnections();
    for (const output of [process.stdout, process.stderr]) output.write(`${STOPPED}\n`);
  }) as typeof process.exit;
  const commands = createInterface({ input: process.stdin });
  commands.on('line', (configFile) => {
    process.argv = [process.execPath, 'kv-server', '--config', configFile];
    void main();
  });
  // The tests have ended.
  commands.on('close', () => exit(1));
}

/** Closes connections whose request arrived too late, as the exit of the process would. */
function closeConnections(): void {
  const { _getActiveHandles: handles } = process as unknown as { _getActiveHandles: () => unknown[] };
  const own: unknown[] = [process.stdin, process.stdout, process.stderr];
  for (const handle of handles.call(process))
    if (handle instanceof Socket && !own.includes(handle)) handle.destroy();
}
