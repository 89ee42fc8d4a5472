/** Transactions and jobs as operations of a pipeline. */

import { OPERATIONS } from '../../api/operations/table.js';
import { OP_KINDS } from '../../api/pipeline-codec.js';
import { isPriorityCall } from '../../api/priority-lane.js';
import type { ClaimRequest } from '../../api/types/queues.js';
import type { ResponseBody } from '../transport/response.js';
import { createOperation, type Operation, type PipelineOperation, type ResponseReader } from './operation.js';
import type { KeyClaim } from './ordering/key-claims.js';
import { isRecord } from '../json.js';

/**
 * Undefined for a transaction that is better sent alone. One with a range, or that returns values,
 * may take long, and a node would run nothing else of its pipeline meanwhile.
 */
export function pipelineTransaction({ body, retry }: Operation<unknown>): PipelineOperation | undefined {
  if (retry !== 'session' || !isRecord(body)) return undefined;
  const keys: string[] = [];
  for (const parts of Object.values(body) as (readonly ResponseBody[])[])
    for (const { op, key, previous } of parts) {
      if (typeof key !== 'string' || op === 'get' || previous === true) return undefined;
      keys.push(key);
    }
  const text = tryStringify(body);
  if (text === undefined) return undefined;
  return {
    name: 'txn',
    kind: OP_KINDS.json,
    key: '',
    value: '',
    keys,
    length: text.length,
    json: (session = '') => `{"op":"txn","session":"${session}",${text.slice(1)}`,
  };
}

/** What is no JSON must fail its own call, and no other. */
function tryStringify(body: object): string | undefined {
  try {
    return JSON.stringify(body);
  } catch {
    return undefined;
  }
}

export interface JobCall {
  readonly name: 'enqueue' | 'settle';
  /** The key of the queue. */
  readonly key: string;
  readonly job: object;
}

/** Identifies a run of a job, by the job's id and the token of its claim. */
type Run = { readonly id?: unknown; readonly claim?: unknown };

/**
 * The keys that give a call its place among those of its client. The first also decides which jobs
 * share an operation.
 *
 * A worker does not wait for the client's enqueues. The result of a job waits for the reports of
 * its progress, and a claim for the results. A renewal waits for neither, since it changes nothing
 * if it arrives after the result.
 */
function claimJob(key: string, job: object, isPriority: boolean): readonly KeyClaim[] {
  // A call on a range may wait for a limit or a burst, and the job's claim would run out behind it.
  const write = (one: string): KeyClaim => ({ access: 'write', key: one, passesPrefixes: isPriority });
  if (!('claim' in job && 'action' in job && 'id' in job)) return [write(key)];
  if (job.action === 'extend' || job.action === 'await-room') return [write(`${key}extend/`)];
  if (job.action === 'progress') return [write(`${key}progress/`), write(reportsKey(key, job))];
  return [write(resultsKey(key)), followReports(key, job)];
}

function reportsKey(queue: string, { id, claim }: Run): string {
  return `${queue}claims/${String(claim)}/${String(id)}`;
}

/** Makes a job's result or commit wait for the progress reports of the same run. */
function followReports(queue: string, run: Run): KeyClaim {
  return { access: 'follow', key: reportsKey(queue, run), passesPrefixes: true };
}

function commitKey(queue: string, run: Run): string {
  return `${reportsKey(queue, run)}/commit`;
}

/** The place of the transaction that completes a job. */
export function claimCommit(queue: string, run: Run): readonly KeyClaim[] {
  return [followReports(queue, run), { access: 'write', key: commitKey(queue, run), passesPrefixes: true }];
}

function resultsKey(queue: string): string {
  return `${queue}results/`;
}

/** A call with one job. Its result is that of the job. */
export function jobOperation({ name, key, job }: JobCall): Operation<ResponseBody> {
  const spec = OPERATIONS[name];
  const { retry, node: route, path } = spec;
  const body = { key, jobs: [job] };
  let length = key.length;
  for (const field of Object.values(job)) if (typeof field === 'string') length += field.length;
  const json = (session: string | undefined, jobs: readonly unknown[] = body.jobs) =>
    JSON.stringify({ op: name, session, jobs });
  const pipelined = { name, kind: OP_KINDS.json, key, value: '', length, job, json };
  const isPriority = isPriorityCall(name, body);
  const claims = claimJob(key, job, isPriority);
  const isResult = claims[0]?.key === resultsKey(key);
  return { name, spec, retry, route, isPriority, isResult, path, body, claims, pipelined, read: readJob };
}

/**
 * The first read of its `limit` fixes it. It follows the results whose slots it fills: they decide
 * which jobs are next, and must be stored before one of those can crash the process.
 *
 * @param commits the claim also follows the transactions that complete these runs
 */
export function claimOperation<T>(
  body: ClaimRequest,
  read: ResponseReader<T>,
  commits: readonly Run[] = [],
): Operation<T> {
  const { key } = body;
  const json = (session: string | undefined) =>
    JSON.stringify({ op: 'claim', session, ...body, key: undefined });
  const claims: KeyClaim[] = [{ access: 'trail', key: resultsKey(key), passesPrefixes: true }];
  for (const run of commits)
    claims.push({ access: 'follow', key: commitKey(key, run), passesPrefixes: true });
  const operation = createOperation('claim', { body, claims }, read);
  // It follows no further results from then on, so it must not count their slots.
  operation.onNumbered = () => body.limit;
  operation.pipelined = { name: 'claim', kind: OP_KINDS.json, key, value: '', length: key.length, json };
  return operation;
}

function readJob({ jobs }: ResponseBody): ResponseBody {
  const job: unknown = Array.isArray(jobs) ? jobs[0] : undefined;
  if (isRecord(job)) return job;
  throw new Error('the field jobs is missing or incomplete');
}
