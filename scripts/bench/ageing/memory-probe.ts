/**
 * Loaded into a process before its code, with `--expose-gc`: on SIGUSR2 it collects the garbage,
 * and writes what is left to a file in the working directory.
 */

import { renameSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { getHeapCodeStatistics } from 'node:v8';

/** In bytes. */
export interface Memory {
  /** Without `code`, which comes and goes as V8 optimizes functions and drops unused ones. */
  readonly heap: number;
  readonly code: number;
  readonly buffers: number;
}

const file = `memory-${process.pid}.json`;

/**
 * Runs a step that holds the event loop, and then leaves the process alone for as long. On a busy
 * machine, all steps in one turn take seconds, which cost a leader its office and clients their
 * locks.
 */
async function runAndRest<T>(step: () => T): Promise<T> {
  const startMs = performance.now();
  const result = step();
  await delay(performance.now() - startMs);
  return result;
}

async function writeMemory(): Promise<void> {
  const { gc } = globalThis;
  if (gc === undefined) throw new Error('the memory probe needs --expose-gc');
  // Buffers are freed in the background, and only the next collection waits for that.
  await runAndRest(() => gc());
  const { heapUsed, arrayBuffers } = await runAndRest(() => {
    gc();
    return process.memoryUsage();
  });
  const statistics = await runAndRest(getHeapCodeStatistics);
  const code = statistics.code_and_metadata_size + statistics.bytecode_and_metadata_size;
  const memory: Memory = { heap: heapUsed - code, code, buffers: arrayBuffers };
  writeFileSync(`${file}.part`, JSON.stringify(memory));
  renameSync(`${file}.part`, file);
}

process.on('SIGUSR2', () => void writeMemory());
