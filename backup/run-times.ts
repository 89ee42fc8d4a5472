/**
 * Records how long the cluster ran between its full backups, which retention uses as their age. The
 * times in their names don't show that, since they include outages and clock jumps.
 */

import { z } from 'zod';
import { jsonOf } from '../persistence/files.js';
import { RUN_TIMES_NAME } from './names.js';
import { readObject, type Target, type TargetCall } from './targets/target.js';

/**
 * Maps a full backup's name to the milliseconds that the cluster ran until the next backup, or
 * until now. A value may be too low, but never too high. Releases before 0.8.0 record none.
 */
export type RunTimes = ReadonlyMap<string, number>;

const RECORD = z.object({ runMsAfter: z.record(z.string(), z.int().nonnegative()) });

/** Empty if the object is missing or damaged. */
export async function readRunTimes(target: Target, call?: TargetCall): Promise<RunTimes> {
  const stored = await readObject(target, RUN_TIMES_NAME, call);
  const record = stored && RECORD.safeParse(jsonOf(stored.toString())).data;
  return new Map(Object.entries(record?.runMsAfter ?? {}));
}

export function writeRunTimes(target: Target, runTimes: RunTimes, call?: TargetCall): Promise<void> {
  const runMsAfter = Object.fromEntries([...runTimes].map(([name, ms]) => [name, Math.floor(ms)]));
  return target.put(RUN_TIMES_NAME, Buffer.from(`${JSON.stringify({ runMsAfter })}\n`), call);
}
