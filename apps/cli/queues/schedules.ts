/** The commands of `kv queue` about schedules. */

import type { Schedule, ScheduleOptions } from 'quorumkv-client';
import { EXIT, type Context } from '../context.js';
import { print, printLine, printable } from '../output.js';
import {
  type Flags,
  notFound,
  openQueue,
  readValue,
  type RunFlags,
  toRunOptions,
  warnIfMissing,
} from './arguments.js';

export async function schedule(
  context: Context,
  queue: string,
  name: string,
  cron: string,
  argument: string,
  flags: RunFlags & Pick<ScheduleOptions, 'timeZone' | 'missed' | 'overlap'>,
): Promise<void> {
  const { format, signal } = context;
  const { timeZone, missed, overlap } = flags;
  const options = { ...toRunOptions(flags), timeZone, missed, overlap, signal };
  const value = await readValue(context, argument);
  const made = await openQueue(context, queue, flags).schedule(name, cron, value, options);
  const next = made.nextAt?.toISOString() ?? 'never';
  await printLine(format, made, next, `next run of ${printable(name)}: ${next}`);
}

export async function schedules(context: Context, name: string, flags: Flags): Promise<void> {
  const { format, consistency, signal } = context;
  const all: Schedule[] = [];
  for await (const one of openQueue(context, name, flags).schedules({ consistency, signal })) all.push(one);
  if (all.length === 0) await warnIfMissing(context, name, flags);
  await print(
    format,
    all,
    ['schedule', 'cron', 'time zone', 'missed', 'next', 'last', 'error'],
    all.map((one) => [
      ...[one.name, one.cron, one.timeZone, one.missed],
      ...[one.nextAt?.toISOString(), one.lastAt?.toISOString(), one.error],
    ]),
  );
}

export async function unschedule(
  context: Context,
  queue: string,
  name: string,
  flags: Flags,
): Promise<number> {
  const { format, signal } = context;
  if (!(await openQueue(context, queue, flags).unschedule(name, { signal })))
    return notFound(`the queue ${queue} has no schedule ${name}`);
  await printLine(format, { name, deleted: true }, 'deleted', `deleted the schedule ${printable(name)}`);
  return EXIT.done;
}
