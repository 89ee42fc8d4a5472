/** The commands of `kv queue` that add, list and change jobs. */

import type { JobOptions, JobState } from 'quorumkv-client';
import { JOB_STATUSES } from '../../../api/queues.js';
import { EXIT, type Context } from '../context.js';
import { cellOf, print, printLine, printable, type Cell } from '../output.js';
import { parseJson, wireValue } from '../value.js';
import {
  type Flags,
  notFound,
  openQueue,
  readValue,
  type RunFlags,
  toRunOptions,
  warnIfMissing,
} from './arguments.js';

/** A long listing is printed in parts of this many rows. */
const PRINTED_ROWS_MAX = 1000;

export async function add(
  context: Context,
  name: string,
  argument: string,
  flags: RunFlags &
    Pick<JobOptions, 'id' | 'runAt' | 'replace'> & {
      readonly delay?: number;
      readonly dedupe?: string;
      readonly keepLast?: boolean;
    },
): Promise<void> {
  const { format, signal } = context;
  const { dedupe: key, keepLast } = flags;
  if (keepLast === true && key === undefined) throw new Error('--keep-last needs --dedupe with a key');
  const options = {
    dedupe: key === undefined ? undefined : { key, keepLast },
    id: flags.id,
    delayMs: flags.delay,
    runAt: flags.runAt,
    replace: flags.replace,
    ...toRunOptions(flags),
    signal,
  };
  const job = await openQueue(context, name, flags).enqueue(await readValue(context, argument), options);
  const id = printable(job.id);
  await printLine(
    format,
    job,
    id,
    job.duplicate
      ? `the id ${id} is already in use: no job was added`
      : `${job.replaced === true ? 'replaced' : 'added'} job ${id}`,
  );
}

export async function jobs(
  context: Context,
  name: string,
  state: JobState,
  flags: Flags & { readonly limit?: number },
): Promise<void> {
  const { format, consistency, signal } = context;
  const head = ['job', 'value', 'attempts', 'enqueued', 'left', 'error'];
  const documents: object[] = [];
  const rows: Cell[][] = [];
  // Scripts split the plain lines, so only a table gets these columns, if a job has them.
  const extras = format === 'table' ? ['group', 'priority', 'awaits', 'worker', 'progress'] : [];
  const flush = (): Promise<void> => {
    const part = rows.splice(0);
    const names = [...head, ...extras];
    const isShown = names.map((_, at) => at < head.length || part.some((row) => row[at] !== undefined));
    const select = <T>(row: readonly T[]): T[] => row.filter((_, at) => isShown[at] === true);
    return print(format, documents.splice(0), select(names), part.map(select));
  };
  let remaining = flags.limit ?? Infinity;
  for await (const { value, ...job } of openQueue(context, name, flags).jobs(state, {
    consistency,
    signal,
  })) {
    if (rows.length === PRINTED_ROWS_MAX) await flush();
    documents.push({ ...job, ...wireValue(value) });
    const attempts = `${job.attempt}/${job.maxAttempts}`;
    rows.push([
      ...[job.id, cellOf(value), attempts, job.enqueuedAt.toISOString(), { ms: job.ttlMs }, job.error],
      ...[job.group, job.priority, job.needsRoom === true ? 'room for a step' : job.wakeOn?.join(', ')],
      ...(state === 'active' ? [job.worker, JSON.stringify(job.progress)] : []),
    ]);
    remaining -= 1;
    if (remaining === 0) break;
  }
  if (rows.length > 0 || format !== 'table') return flush();
  if (await warnIfMissing(context, name, flags)) return;
  const others = JOB_STATUSES.filter((other) => other !== state).join(', ');
  return printLine(format, {}, '', `no ${state} jobs; the other states are ${others}`);
}

export async function events(
  context: Context,
  name: string,
  flags: Flags & { readonly after?: string; readonly limit?: number },
): Promise<void> {
  const { format, signal } = context;
  let remaining = flags.limit ?? Infinity;
  for await (const event of openQueue(context, name, flags).events({ after: flags.after, signal })) {
    const row = [event.state, event.id, event.cursor, event.error];
    await print(format === 'json' ? 'json' : 'plain', [event], [], [row]);
    remaining -= 1;
    if (remaining === 0) break;
  }
}

export async function drain(
  context: Context,
  name: string,
  flags: Flags & { readonly delayed?: boolean },
): Promise<void> {
  const { format, signal } = context;
  await warnIfMissing(context, name, flags);
  const removed = await openQueue(context, name, flags).drain({ delayed: flags.delayed, signal });
  await printLine(format, { removed }, removed, `removed ${removed} jobs`);
}

export const retry = createSettleCommand('retry', 'retried', 'dead or delayed');
export const remove = createSettleCommand('remove', 'removed', 'waiting, delayed or dead');

function createSettleCommand(action: 'retry' | 'remove', done: string, states: string) {
  return async (
    context: Context,
    name: string,
    id: string | undefined,
    flags: Flags & { readonly dead?: boolean; readonly resetSteps?: string[] },
  ): Promise<number> => {
    const { format, signal } = context;
    if ((id === undefined) === (flags.dead === undefined))
      throw new Error('pass either a job id, or --dead for all dead jobs');
    const { resetSteps } = flags;
    if (id === undefined && resetSteps !== undefined) throw new Error('--reset-steps needs a job id');
    const queue = openQueue(context, name, flags);
    if (id === undefined) {
      await warnIfMissing(context, name, flags);
      const count = await queue[`${action}Dead`]({ signal });
      await printLine(format, { [done]: count }, count, `${done} ${count} dead jobs`);
    } else if (await queue[action](id, { signal, ...(resetSteps && { resetSteps }) }))
      await printLine(format, { id, [done]: 1 }, done, `${done} job ${printable(id)}`);
    else return notFound(`the queue ${name} has no ${states} job ${id}`);
    return EXIT.done;
  };
}

export async function cancel(context: Context, name: string, id: string, flags: Flags): Promise<number> {
  const { format, signal } = context;
  if (!(await openQueue(context, name, flags).cancel(id, { signal })))
    return notFound(`the queue ${name} has no job ${id}, or the job has already finished`);
  await printLine(format, { id, cancelled: 1 }, 'cancelled', `cancelled job ${printable(id)}`);
  return EXIT.done;
}

export async function send(
  context: Context,
  name: string,
  id: string,
  message: string,
  argument: string | undefined,
  flags: Flags,
): Promise<number> {
  const { format, signal } = context;
  const text = Buffer.from(await readValue(context, argument ?? 'null')).toString();
  const value = parseJson(text, 'the value of the message is ');
  const state = await openQueue(context, name, flags).send(id, message, value, { signal });
  if (state === 'missing')
    return notFound(`the queue ${name} has no job ${id}, or the job has already finished`);
  const sentence =
    state === 'sent'
      ? `sent ${message} to job ${id}`
      : `job ${id} already has a message named ${message}; the first message is kept`;
  await printLine(format, { id, state }, state, printable(sentence));
  return EXIT.done;
}
