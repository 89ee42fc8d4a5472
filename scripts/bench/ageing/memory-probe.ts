/**
 * Loaded into a process before its code, with `--expose-gc`: on SIGUSR2 it collects the garbage,
 * and writes what is left to a file in the working directory.
 */

import { renameSync, writeFileSync } from 'node:fs';
import { getHeapCodeStatistics } from 'node:v8';

/** In bytes. */
export interface Memory {
  /** Without `code`, which comes and goes as V8 optimizes functions and drops unused ones. */
  readonly heap: number;
  readonly code: number;
  readonly buffers: number;
}

const file = `memory-${process.pid}.json`;

process.on('SIGUSR2', () => {
  if (globalThis.gc === undefined) throw new Error('the memory probe needs --expose-gc');
  // Buffers are freed in the background, and only the next collection waits for that.
  globalThis.gc();
  globalThis.gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  const statistics = getHeapCodeStatistics();
  const code = statistics.code_and_metadata_size + statistics.bytecode_and_metadata_size;
  const memory: Memory = { heap: heapUsed - code, code, buffers: arrayBuffers };
  writeFileSync(`${file}.part`, JSON.stringify(memory));
  renameSync(`${file}.part`, file);
});
