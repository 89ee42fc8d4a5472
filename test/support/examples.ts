/** A valid request for every operation, made from the fields that its schemas require. */

import type { z } from 'zod';
import type { OperationName } from '../../api/operations/table.js';
import { JOB_DEFAULTS } from '../../api/queues.js';
import type { Route } from '../../server/http/routes/route.js';
import type { ClientService } from '../../server/service/service.js';

export interface Example {
  path: string;
  query: Record<string, string>;
  headers: Record<string, string>;
  body: unknown;
}

/** The lease, session, member or token that examples name; and their user or role. */
/** Beyond the IDs that the cluster of a test gives to its own sessions and leases. */
export const ID = 7_000_000;
export const NAME = 'alice';
export const PREFIX = 'app/';
export const KEY = `${PREFIX}k`;
const QUEUE = `${PREFIX}queues/q/`;

type Fields = Record<string, unknown>;

/** Fields that make a request valid, or reach more of its answer, though they are optional. */
function extrasOf(key: string, prefix: string): Partial<Record<OperationName, Fields>> {
  const ops = [
    { op: 'set', key, value: '5' },
    { op: 'get', key },
  ];
  return {
    get: { verbose: 'true' },
    set: { value: '5' },
    putByPath: { value: '5', ttlMs: 3_600_000 },
    postByPath: { valueBase64: 'NQ==' },
    kvPut: { value: '5' },
    expire: { ttlMs: 3_600_000 },
    list: { prefix, limit: '10', reverse: 'true' },
    txn: { checks: [{ key: `${prefix}none`, revision: null }], ops },
    pipeline: { ops: [...ops, { op: 'get', key: `${prefix}none` }, { op: 'delete', key }] },
    locks: { prefix },
    keptChanges: { prefix },
    enqueue: { jobs: [{ value: 'v', id: 'new' }] },
    settle: { jobs: [{ action: 'retry', id: 'delayed' }] },
    drainQueue: { key: `${prefix}queues/other/` },
    sendToJob: { id: 'delayed' },
    configureQueue: { concurrency: 1000, rate: { max: 1000, perMs: 1 } },
    pollQueues: { queues: [{ key: `${prefix}queues/q/`, results: ['missing'] }] },
    job: { id: 'ended' },
    jobResult: { id: 'ended' },
    waitForJobs: { waitMs: '1' },
    queues: { prefix },
    jobs: { state: 'waiting' },
    putSchedule: { value: 'v', cron: '0 0 29 2 *' },
    watch: { prefix },
    readyz: { verbose: '' },
    changeMember: { raft: 'h:9' },
    transfer: { to: 'n2' },
    setUser: { requestsPerSecond: 100 },
    setRole: { rules: [{ prefix, right: 'read' }] },
    setQuota: { keysMax: 1_000_000 },
  };
}

/** It names only keys with this prefix; a single one is `k` after it, and a queue `q`. */
export function exampleOf({ name, path, query, body }: Route, prefix = PREFIX): Example {
  const key = `${prefix}k`;
  const values: Fields = {
    ...{ key, prefix, ttlMs: 3_600_000, revision: '1', required: false },
    ...(path.startsWith('/queue') && { key: `${prefix}queues/q/`, name: NAME }),
    ...{ id: 'n9', raft: 'h:1', rpc: 'h:2', http: 'h:3' },
  };
  const extras = extrasOf(key, prefix)[name] ?? {};
  const fieldsOf = ({ shape }: z.ZodObject, given: Fields): Fields => {
    const required = Object.keys(shape).filter(
      (field) => !(shape[field] as z.ZodType).safeParse(undefined).success,
    );
    return { ...Object.fromEntries(required.map((field) => [field, values[field]])), ...given };
  };
  return {
    path: path.replace('{key}', key).replace('{id}', String(ID)).replace('{name}', NAME),
    query: fieldsOf(query, body === undefined ? extras : {}) as Record<string, string>,
    headers: {},
    body: body && fieldsOf(body, extras),
  };
}

/** Gives the queue of the examples a waiting and an ended job, so that no request for it waits. */
export function addJob(service: Pick<ClientService, 'update'>): Promise<unknown> {
  const job = { op: 'enqueue', key: QUEUE, value: Buffer.from('v'), delayMs: 0, ...JOB_DEFAULTS } as const;
  return service.update({
    op: 'txn',
    checks: [],
    ops: [job, { ...job, id: 'ended', keepResultMs: 3_600_000 }, { op: 'cancel', key: QUEUE, id: 'ended' }],
  });
}

/** The example as an operation of a pipeline. */
export function pipelineOpOf(route: Route, prefix = PREFIX): Fields {
  const { query, body } = exampleOf(route, prefix);
  return { op: route.name, key: query['key'], ...(body as Fields | undefined) };
}

export function send(
  url: string,
  { method }: Pick<Route, 'method'>,
  example: Example,
  signal?: AbortSignal,
): Promise<Response> {
  const { path, headers, body } = example;
  const query = new URLSearchParams(example.query).toString();
  return fetch(`${url}${path}${query === '' ? '' : `?${query}`}`, {
    method,
    headers,
    redirect: 'manual',
    ...(signal !== undefined && { signal }),
    ...(body !== undefined && {
      body: typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body),
    }),
  });
}
