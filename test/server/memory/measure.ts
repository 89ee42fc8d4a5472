/** What stays in memory. Tests that measure the heap belong in a folder `isolated/`. */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
export const collectGarbage = runInNewContext('gc') as () => void;

/** The size of Node.js 24's pool, and of a read from a socket. */
export const POOL_BYTES = 64 * 1024;

/** The content as the only slice of a pool that is still in use. */
export function sliceOfPool(content: string | Uint8Array): Buffer {
  const pool = Buffer.alloc(POOL_BYTES);
  return pool.subarray(0, Buffer.from(content).copy(pool));
}

/** Makes Node.js begin a new pool, as the reads between two writes do. */
export function usePool(): void {
  for (let part = 0; part < 5; part += 1) Buffer.allocUnsafe(Buffer.poolSize / 4);
}

/** The size of the memory that these slices keep. */
export function measureKept(slices: readonly Uint8Array[]): number {
  return [...new Set(slices.map(({ buffer }) => buffer))].reduce(
    (sum, { byteLength }) => sum + byteLength,
    0,
  );
}

/** By how many bytes each call grows the heap. The first half of the calls compiles the code. */
export async function measureGrowth(calls: number, call: (number: number) => unknown): Promise<number> {
  const run = async (from: number): Promise<number> => {
    for (let number = from; number < from + calls / 2; number += 1) await call(number);
    collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  const before = await run(0);
  return ((await run(calls / 2)) - before) / (calls / 2);
}
