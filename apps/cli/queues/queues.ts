/** The commands of `kv queue` about whole queues. */

import type { QueueLimits, QueueSettings, QueueSummary } from 'quorumkv-client';
import { formatDuration } from '../../../api/format/format-duration.js';
import { findTroubles, sortTroubledFirst } from '../../../api/queue-trouble.js';
import { confirmOnTerminal, type Context, type YesFlag } from '../context.js';
import { print, printFields, printLine, printable, type Cell } from '../output.js';
import { type Flags, openNamespace, openQueue, queueExists, warnIfMissing } from './arguments.js';

const COUNTS = ['waiting', 'delayed', 'active', 'dead'] as const;
/** Scripts split these lines, so they get no further columns. JSON has all fields. */
const PLAIN_COLUMNS = ['queue', 'namespace', ...COUNTS, 'schedules', 'oldest'] as const;
const TABLE_COLUMNS = [
  'queue',
  'namespace',
  'state',
  ...COUNTS,
  'oldest',
  'done',
  'failed',
  'workers',
] as const;
const OPTIONAL_COLUMNS = ['workers', 'done', 'failed', 'oldest', 'delayed', 'active'];

export async function list(context: Context, flags: Flags): Promise<void> {
  const { consistency, signal } = context;
  const queues: QueueSummary[] = [];
  for await (const queue of openNamespace(context, flags).queues({ consistency, signal }))
    queues.push({ ...queue, namespace: (flags.namespace ?? '') + queue.namespace });
  await printQueues(context, queues);
}

export async function stats(context: Context, name: string, flags: Flags): Promise<void> {
  const { format, consistency, signal } = context;
  const numbers = await openQueue(context, name, flags).stats({ consistency, signal });
  const exists = COUNTS.some((count) => numbers[count] > 0) || (await queueExists(context, name, flags));
  const queue = { name, namespace: flags.namespace ?? '', ...numbers, exists };
  // Scripts get zeros and no error, since a queue comes into being only with its first job.
  if (format !== 'table') return printQueues(context, [queue]);
  if (!exists) await warnIfMissing(context, name, flags);
  const state = exists ? listStates(queue).join(', ') : 'does not exist';
  return printFields(format, queue, { ...listFields(queue), state, ...listLimits(queue) });
}

/** The gravest comes first. */
function listStates(queue: QueueSummary): readonly string[] {
  const states = [...findTroubles(queue), ...(queue.paused === true ? ['paused'] : [])];
  return states.length === 0 ? ['ok'] : states;
}

function listFields(queue: QueueSummary) {
  const { name, namespace, waiting, delayed, active, dead, schedules, completed, failed, workers } = queue;
  return {
    queue: name,
    namespace: namespace === '' ? undefined : namespace,
    state: listStates(queue)[0],
    ...{ waiting, delayed, active, dead, oldest: { ms: queue.oldestAgeMs } },
    ...{ done: completed, failed, workers, schedules },
  };
}

function listLimits({ concurrency, rate }: QueueSettings): Record<string, Cell> {
  return {
    concurrency: concurrency ?? 'unlimited',
    rate: rate === undefined ? 'unlimited' : `${rate.max}/${formatDuration(rate.perMs)}`,
  };
}

function printQueues({ format }: Context, queues: readonly QueueSummary[]): Promise<void> {
  const head = format === 'table' ? TABLE_COLUMNS : PLAIN_COLUMNS;
  const rows = (format === 'table' ? sortTroubledFirst(queues) : queues).map(listFields);
  const documents = queues.map((queue) => ({ ...queue, troubles: findTroubles(queue) }));
  return print(
    format,
    documents,
    head,
    rows.map((fields) => head.map((name) => fields[name])),
    rows.some(({ namespace }) => namespace !== undefined)
      ? OPTIONAL_COLUMNS
      : ['namespace', ...OPTIONAL_COLUMNS],
  );
}

export async function listWorkers(context: Context, name: string, flags: Flags): Promise<void> {
  const { format, consistency, signal } = context;
  const { workers } = await openQueue(context, name, flags).activity({ consistency, signal });
  if (workers.length === 0) await warnIfMissing(context, name, flags);
  const rows = workers.map(({ name: worker, concurrency, slots = 0 }) => [
    worker === '' ? undefined : worker,
    concurrency === undefined ? undefined : concurrency - slots,
    concurrency,
  ]);
  await print(format, workers, ['worker', 'busy', 'concurrency'], rows);
}

export async function history(context: Context, name: string, flags: Flags): Promise<void> {
  const { format, consistency, signal } = context;
  const { minutes } = await openQueue(context, name, flags).activity({ consistency, signal });
  const busy = minutes.filter(({ completed, failed }) => completed + failed > 0);
  if (busy.length === 0) await warnIfMissing(context, name, flags);
  const rows = busy.map(({ at, completed, failed }) => [at.toISOString(), completed, failed]);
  await print(format, busy, ['minute', 'done', 'failed'], rows);
}

/** False stands for `--no-concurrency` and `--no-rate`. */
type LimitFlags = { readonly [Name in keyof QueueLimits]?: QueueLimits[Name] | false };

export async function configure(context: Context, name: string, flags: Flags & LimitFlags): Promise<void> {
  const { format, signal } = context;
  const { concurrency, rate } = flags;
  if (concurrency === undefined && rate === undefined)
    throw new Error(
      'pass --concurrency, --rate, --no-concurrency or --no-rate; kv queue stats prints the limits',
    );
  const limits = {
    concurrency: concurrency === false ? null : concurrency,
    rate: rate === false ? null : rate,
  };
  await warnIfMissing(context, name, flags);
  const settings = await openQueue(context, name, flags).configure(limits, { signal });
  await printFields(format, settings, listLimits(settings));
}

export const pause = createPauseCommand('pause', 'paused');
export const resume = createPauseCommand('resume', 'resumed');

function createPauseCommand(action: 'pause' | 'resume', done: string) {
  return async (context: Context, name: string, flags: Flags): Promise<void> => {
    const { format, signal } = context;
    await warnIfMissing(context, name, flags);
    await openQueue(context, name, flags)[action]({ signal });
    await printLine(
      format,
      { name, paused: action === 'pause' },
      done,
      `${done} the queue ${printable(name)}`,
    );
  };
}

export async function deleteQueue(context: Context, name: string, flags: Flags & YesFlag): Promise<void> {
  const { format, signal } = context;
  const queue = openQueue(context, name, flags);
  const stats = await queue.stats({ signal });
  const counts = {
    jobs: stats.waiting + stats.delayed + stats.active + stats.dead,
    schedules: stats.schedules,
  };
  const what = `the queue ${printable(name)} (jobs: ${counts.jobs}, schedules: ${counts.schedules})`;
  if (counts.jobs + counts.schedules > 0) await confirmOnTerminal(context, flags, `Delete ${what}?`);
  else await warnIfMissing(context, name, flags);
  await queue.delete({ signal });
  await printLine(format, { name, deleted: true, ...counts }, 'deleted', `deleted ${what}`);
}
