/** `kv queue get` and `kv queue result`: one job by its id. */

import { type JobDetails, type JobFailure, type JobRef, type JobStep, KVError } from 'quorumkv-client';
import { findStepOutcome } from '../../../api/step-outcome.js';
import { findUnstoredReason } from '../../../client/operations/queues/results.js';
import { EXIT, type Context } from '../context.js';
import { cellOf, jsonLine, print, printable, printFields, write, type Cell } from '../output.js';
import { wireValue, type Value } from '../value.js';
import { type Flags, notFound, openQueue } from './arguments.js';

const stringify = (value: unknown): string | undefined =>
  value === undefined ? undefined : JSON.stringify(value);

function wireResult(value: Value | undefined): object {
  if (value === undefined) return {};
  const wire = wireValue(value);
  return { result: wire.value, resultBase64: wire.valueBase64 };
}

function jobNotFound(name: string, id: string): number {
  return notFound(`the queue ${name} has no job ${id}; to keep finished jobs, add them with --keep-result`);
}

export async function get(context: Context, name: string, id: string, flags: Flags): Promise<number> {
  const { format, consistency, signal } = context;
  const queue = openQueue(context, name, flags);
  const found = await queue.get(id, { consistency, signal });
  if (found === undefined) return jobNotFound(name, id);
  const reason = findUnstoredReason(found.result);
  const job = reason === undefined ? found : { ...found, result: reason };
  const steps = (job.steps ?? 0) === 0 ? [] : await queue.steps(id, { consistency, signal });
  const { value, result: returned, ...facts } = job;
  const document = { ...facts, ...(value !== undefined && wireValue(value)), ...wireResult(returned), steps };
  await printFields(format, document, listFields(job));
  if (format === 'json') return EXIT.done;
  if (steps.length > 0) {
    await write(process.stdout, '\n');
    const hasChildren = job.children !== undefined;
    const columns = ['step', 'outcome', 'started', 'took', ...(hasChildren ? ['child'] : []), 'value'];
    await print(
      format,
      [],
      columns,
      steps.map((step) => toStepRow(step, hasChildren)),
    );
  }
  await write(process.stdout, job.failures.map(describeFailure).join(''));
  return EXIT.done;
}

function listFields(job: JobDetails<Value, Value>): Record<string, Cell> {
  return {
    job: job.id,
    state: job.state,
    attempts: `${job.attempt}/${job.maxAttempts}`,
    group: job.group,
    priority: job.priority,
    schedule: job.schedule,
    parent: describeJob(job.parent),
    children: job.children,
    enqueued: job.enqueuedAt.toISOString(),
    started: job.startedAt?.toISOString(),
    ended: job.finishedAt?.toISOString(),
    due: job.runAt?.toISOString(),
    awaits:
      job.needsRoom === true ? 'room for a step; raise the quota, or remove jobs' : job.wakeOn?.join(', '),
    worker: job.worker,
    progress: stringify(job.progress),
    trace: job.traceparent,
    value: job.value === undefined ? undefined : cellOf(job.value),
    result: job.result === undefined ? undefined : cellOf(job.result),
  };
}

const describeJob = (job: JobRef | undefined): Cell => job && `${job.id} in ${job.key}`;

function toStepRow(step: JobStep, hasChildren: boolean): Cell[] {
  const { name, child, error, value = error, startedAt, finishedAt } = step;
  const outcome = findStepOutcome(step, finishedAt !== undefined, value !== undefined);
  const ms = finishedAt && finishedAt.getTime() - startedAt.getTime();
  return [
    name,
    outcome,
    startedAt.toISOString(),
    { ms },
    ...(hasChildren ? [describeJob(child)] : []),
    stringify(value),
  ];
}

function describeFailure({ attempt, worker, failedAt, error = '', stack = error }: JobFailure): string {
  const title = `attempt ${attempt} failed at ${failedAt.toISOString()}${worker === undefined ? '' : ` on ${worker}`}`;
  const lines = ['', title, ...stack.split('\n').map((line) => `  ${line}`)];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

/** A pipe gets the bytes of the result, as from `kv get`. */
export async function result(
  context: Context,
  name: string,
  id: string,
  flags: Flags & { readonly wait?: number },
): Promise<number> {
  const { format, signal } = context;
  const queue = openQueue(context, name, flags);
  // The wait outlasts an outage, so a wrong address would go unnoticed without this read.
  if ((await queue.get(id, { signal })) === undefined) return jobNotFound(name, id);
  let value: Value | undefined;
  try {
    value = await queue.result(id, { signal, timeoutMs: flags.wait });
  } catch (error) {
    if (error instanceof KVError && error.code === 'job-not-found') return jobNotFound(name, id);
    throw error;
  }
  const reason = findUnstoredReason(value);
  if (reason !== undefined) throw new Error(reason);
  await printResult(format, id, value);
  return EXIT.done;
}

/** @param value undefined if the handler has returned nothing */
function printResult(format: Context['format'], id: string, value: Value | undefined): Promise<void> {
  if (format === 'json') return write(process.stdout, jsonLine({ id, ...wireResult(value) }));
  if (format === 'plain') return write(process.stdout, value ?? '');
  return write(process.stdout, `${printable(cellOf(value ?? `job ${id} completed without a result`))}\n`);
}
