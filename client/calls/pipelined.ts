/** Transactions and jobs as operations of a pipeline. */

import { PIPELINE_TXN_READS_MAX } from '../../api/limits.js';
import { OPERATIONS } from '../../api/operations/table.js';
import { OP_KINDS } from '../../api/pipeline-codec.js';
import { isPriorityCall } from '../../api/priority-lane.js';
import type { ResponseBody } from '../transport/response.js';
import type { Operation, PipelineOperation } from './operation.js';
import type { OrderingKey } from './ordering/ordering-keys.js';
import { isRecord } from '../json.js';

/**
 * Returns undefined for a transaction that should be sent alone. One that has a range, reads many
 * keys, or both writes and returns values may take long, and would hold up its pipeline.
 */
export function pipelineTransaction({
  body,
  retry,
  pipelined,
  path,
  isPriority,
}: Operation<unknown>): PipelineOperation | undefined {
  const isRead = retry !== 'session';
  if (pipelined !== undefined || !isRecord(body)) return pipelined;
  // A query names a revision or a consistency.
  if (isRead && (path.includes('?') || isPriority || !('compares' in body))) return undefined;
  const keys: string[] = [];
  for (const parts of Object.values(body) as (readonly ResponseBody[])[])
    for (const { op, key, previous } of parts) {
      if (typeof key !== 'string' || (op === 'get' && !isRead) || previous === true) return undefined;
      keys.push(key);
    }
  const text = isRead && keys.length > PIPELINE_TXN_READS_MAX ? undefined : tryStringify(body);
  if (text === undefined) return undefined;
  const json = (session = '') => `{"op":"txn",${isRead ? '' : `"session":"${session}",`}${text.slice(1)}`;
  return pipelineJson('txn', keys, text.length, isRead ? 'linearizable' : undefined, json);
}

/** An operation that has no single key, and travels as JSON. */
export function pipelineJson(
  name: 'txn' | 'list',
  keys: readonly string[],
  length: number,
  consistency: PipelineOperation['consistency'],
  json: PipelineOperation['json'],
): PipelineOperation {
  return { name, kind: OP_KINDS.json, key: '', value: '', keys, length, consistency, json };
}

/** A body that isn't valid JSON must fail only its own call, not the whole batch. */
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

/** A call with one job. Jobs whose first `claims` are the same may share an operation. */
export function jobOperation(
  { name, key, job }: JobCall,
  claims: readonly OrderingKey[] = [{ access: 'write', key }],
): Operation<ResponseBody> {
  const spec = OPERATIONS[name];
  const { retry, node: route, path } = spec;
  const body = { key, jobs: [job] };
  let length = key.length;
  for (const field of Object.values(job)) if (typeof field === 'string') length += field.length;
  const json = (session: string | undefined, jobs: readonly unknown[] = body.jobs) =>
    JSON.stringify({ op: name, session, jobs });
  const pipelined = { name, kind: OP_KINDS.json, key, value: '', length, job, json };
  const isPriority = isPriorityCall(name, body);
  return { name, spec, retry, route, isPriority, path, body, claims, pipelined, read: readJob };
}

function readJob({ jobs }: ResponseBody): ResponseBody {
  const job: unknown = Array.isArray(jobs) ? jobs[0] : undefined;
  if (isRecord(job)) return job;
  throw new Error('the field jobs is missing or incomplete');
}
