/** The operations on one key. */

import type {
  DeleteResponse,
  ExpireRequest,
  GetResponse,
  IncrementRequest,
  IncrementResponse,
  SetRequest,
  SetResponse,
  ValueRequest,
} from '../types.js';
import { KEY_WRITE, type OperationSpec, READ, READ_ERRORS, WRITE_ERRORS, json } from './operation.js';

const KEY = '/kv/{key}';

const READ_KEY = {
  ...READ,
  isKeyAccess: true,
  query: ['key', 'consistency', 'verbose', 'revision'],
  errors: [...READ_ERRORS, 'revision-compacted', 'key-not-found', 'revision-mismatch'],
} as const;
const GET = { ...READ_KEY, output: json<GetResponse>() } as const;
const SET = {
  ...KEY_WRITE,
  output: json<SetResponse>(),
  errors: [...WRITE_ERRORS, 'revision-mismatch', 'lease-not-found', 'upgrade-pending'],
} as const;
const DELETE = {
  ...SET,
  output: json<DeleteResponse>(),
  errors: [...WRITE_ERRORS, 'revision-mismatch'],
} as const;

const GET_BY_PATH = { ...READ_KEY, path: KEY, query: ['consistency', 'verbose', 'revision'] } as const;
const SET_BY_PATH = {
  ...SET,
  path: KEY,
  summary: 'Set a key, from JSON or raw bytes',
  query: ['ttlMs', 'expiresAt', 'keepTtl', 'pauseTtl'],
  body: json<ValueRequest>(),
} as const;

const READ_SUMMARY = 'Read a key; as raw bytes if Accept prefers application/octet-stream';

/** The calls that the SDK queues by key, and sends together in pipelines. */
const QUEUED = { isOrdered: true } as const;

export const KEY_OPERATIONS = {
  get: { ...GET, ...QUEUED, path: '/get', summary: READ_SUMMARY },
  set: { ...SET, ...QUEUED, method: 'POST', path: '/set', summary: 'Set a key', body: json<SetRequest>() },
  delete: {
    ...DELETE,
    ...QUEUED,
    method: 'DELETE',
    path: '/delete',
    summary: 'Delete a key',
    query: ['key', 'ifRevision'],
  },
  getByPath: { ...GET_BY_PATH, summary: READ_SUMMARY, output: GET.output },
  headByPath: {
    ...GET_BY_PATH,
    method: 'HEAD',
    summary: 'Check whether a key exists, and get its revision',
    caseOf: 'getByPath',
  },
  putByPath: { ...SET_BY_PATH, method: 'PUT' },
  postByPath: { ...SET_BY_PATH, method: 'POST' },
  deleteByPath: { ...DELETE, method: 'DELETE', path: KEY, summary: 'Delete a key' },
  kvGet: {
    ...GET,
    path: '/kv/get',
    summary: 'Same as GET /get; without the key parameter, reads the key "get"',
    caseOf: 'getByPath',
  },
  kvPut: {
    ...SET,
    method: 'PUT',
    path: '/kv/put',
    summary: 'Same as POST /set; without a key in the body, sets the key "put"',
    query: ['ttlMs', 'expiresAt', 'keepTtl', 'pauseTtl'],
    body: json<SetRequest>(),
    caseOf: 'putByPath',
  },
  kvDel: {
    ...DELETE,
    method: 'POST',
    path: '/kv/del',
    summary: 'Same as DELETE /delete; without a key in the body, sets the key "del"',
    query: ['ttlMs', 'expiresAt', 'keepTtl', 'pauseTtl'],
    body: json<{ readonly key: string }>(),
    caseOf: 'postByPath',
  },
  increment: {
    ...KEY_WRITE,
    ...QUEUED,
    method: 'POST',
    path: '/increment',
    summary: 'Add to a counter, atomically',
    body: json<IncrementRequest>(),
    output: json<IncrementResponse>(),
    errors: [...WRITE_ERRORS, 'not-an-integer', 'out-of-bounds', 'upgrade-pending'],
  },
  expire: {
    ...KEY_WRITE,
    ...QUEUED,
    method: 'POST',
    path: '/expire',
    summary: 'Set or remove the expiry of an existing key',
    body: json<ExpireRequest>(),
    output: json<SetResponse>(),
    errors: [...WRITE_ERRORS, 'key-not-found', 'upgrade-pending'],
  },
} as const satisfies Record<string, OperationSpec>;
