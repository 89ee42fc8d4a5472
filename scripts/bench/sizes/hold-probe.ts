/**
 * Loaded into a server before its code: on SIGUSR2 it writes the longest delay of the event loop
 * since the signal before, in milliseconds.
 */

import { renameSync, writeFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';

const file = `hold-${process.pid}.txt`;
const delays = monitorEventLoopDelay({ resolution: 1 });
delays.enable();

process.on('SIGUSR2', () => {
  writeFileSync(`${file}.part`, String(delays.max / 1e6));
  renameSync(`${file}.part`, file);
  delays.reset();
});
