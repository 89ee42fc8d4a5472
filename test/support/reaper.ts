/**
 * A process that outlives the tests: when its standard input ends, because the test process has
 * ended in any way, it kills the registered processes and removes the registered folders. Lines:
 * `pid N`, `gone N`, `folder PATH`.
 */

import { rmSync } from 'node:fs';
import { createInterface } from 'node:readline';

const pids = new Set<number>();
const folders = new Set<string>();

const lines = createInterface({ input: process.stdin });
lines.on('line', (line) => {
  const space = line.indexOf(' ');
  const rest = line.slice(space + 1);
  switch (line.slice(0, space)) {
    case 'pid':
      pids.add(Number(rest));
      break;
    case 'gone':
      pids.delete(Number(rest));
      break;
    case 'folder':
      folders.add(rest);
      break;
  }
});
lines.on('close', () => {
  for (const pid of pids) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // It is gone already.
    }
  }
  for (const folder of folders) rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
});
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  // Only the end of standard input counts as the end of the tests.
  process.on(signal, () => undefined);
}
