/** One key: `/get`, `/set`, `/delete`, and `/kv/<key>`. */

import type { IncomingHttpHeaders } from 'node:http';
import { PATHS } from '../../../../api/paths.js';
import { type Consistency, HEADERS } from '../../../../api/types.js';
import type { DeleteCommand, SetCommand, Write, WriteResult } from '../../../../kv/command.js';
import { ServiceError, type ClientService, type StoredEntry } from '../../../service/service.js';
import {
  answerBody,
  answerJson,
  answerValues,
  keyNotFound,
  mismatch,
  wireEntry,
  wireMetadata,
  wireWrite,
} from '../../answer.js';
import { isOctetStream, readBody } from '../../body.js';
import type { Context, Exchange } from '../../context.js';
import { badField } from '../../errors.js';
import { validate, keyBody, params, setBody, valueBody } from '../../schema/requests.js';
import {
  type Conditions,
  type Precondition,
  entityTag,
  isNotModified,
  preconditionOf,
  writeConditions,
} from './conditions.js';
import {
  type RouteOptions,
  type ValueBody,
  validateKey,
  pathParam,
  readValueBody,
  refuseOctetStream,
  sessionOf,
  withValue,
} from '../request.js';
import { READ_ERRORS, type Route, WRITE_ERRORS, route } from '../route.js';

const KEY = `${PATHS.kv}/{key}`;

/** What all reads of one key have in common. */
const GET = {
  headers: ['If-Match', 'If-None-Match'],
  answers: { 200: 'Entry', 304: 'none' },
  etag: true,
  errors: [...READ_ERRORS, 'revision-compacted', 'key-not-found', 'revision-mismatch'],
} as const;
const SET = {
  headers: ['If-Match', 'If-None-Match', 'KV-Session'],
  toLeader: true,
  answers: 'SetAnswer',
  errors: [...WRITE_ERRORS, 'revision-mismatch'],
} as const;
const DELETE = {
  headers: ['If-Match', 'KV-Session'],
  toLeader: true,
  answers: 'DeleteAnswer',
  errors: [...WRITE_ERRORS, 'revision-mismatch'],
} as const;

export const getRoute = route('get', PATHS.get, 'Read a key', {
  ...GET,
  query: params.get,
  async answer(ctx: Exchange, { key, verbose, ...query }, options) {
    const entry = await readEntry(ctx, key, query, 'json');
    if (entry !== undefined) await answerEntry(ctx, entry, options, verbose);
  },
});

export const setRoute = route('post', PATHS.set, 'Set a key', {
  ...SET,
  body: setBody,
  async answer(ctx: Exchange, _, options) {
    refuseOctetStream(ctx);
    await propose(ctx, options, setOfBody(ctx, await readValueBody(ctx, options), options));
  },
});

export const deleteRoute = route('delete', PATHS.delete, 'Delete a key', {
  ...DELETE,
  query: params.delete,
  answer: (ctx: Exchange, { key, ...query }, options) =>
    propose(ctx, options, deleteOf(key, ctx.req.headers, query)),
});

// `/kv/get`, `/kv/put` and `/kv/del` are older routes, and also valid paths of keys. A parameter or
// field `key` distinguishes them.
export const OLD_GET = `${PATHS.kv}/get`;
const OLD_PUT = `${PATHS.kv}/put`;
const OLD_DELETE = `${PATHS.kv}/del`;

const setKeyRoute = route('post', KEY, 'Set a key, from JSON or raw bytes', {
  ...SET,
  query: params.keySet,
  body: valueBody,
  raw: 'body',
  async answer(ctx, expiry, options) {
    const { valueBytesMax, bodies } = options;
    const key = keyOfPath(ctx);
    const { headers } = ctx.req;
    if (isOctetStream(ctx.req)) {
      const value = await readBody(ctx.req, valueBytesMax, bodies);
      await propose(ctx, options, setOf({ key, value, ...expiry }, headers));
      return;
    }
    if (expiry.ttlMs !== undefined) throw badField('ttlMs', 'belongs in the body, unless that is raw bytes');
    const read = await readValueBody(ctx, options);
    const { body } = read;
    const isOld = Object.hasOwn(body, 'key');
    if (isOld && ctx.method === 'PUT' && ctx.state.target.path === OLD_PUT)
      await propose(ctx, options, setOfBody(ctx, read, options));
    else if (isOld && ctx.method === 'POST' && ctx.state.target.path === OLD_DELETE)
      await propose(ctx, options, deleteOf(validate(keyBody, body).key, headers, {}));
    else {
      const fields = withValue(validate(valueBody, body), valueBytesMax, read.value);
      await propose(ctx, options, setOf({ key, ...fields }, headers));
    }
  },
});

export const keyRoutes: readonly Route[] = [
  getRoute,
  setRoute,
  deleteRoute,
  route('get', KEY, 'Read a key; as raw bytes if Accept prefers application/octet-stream', {
    ...GET,
    query: params.keyGet,
    raw: 'answer',
    async answer(ctx, { verbose, ...query }, options) {
      const form = prefersOctetStream(ctx) ? 'bytes' : 'json';
      const entry = await readEntry(ctx, keyOfPath(ctx), query, form);
      ctx.vary('Accept');
      if (entry === undefined) return;
      if (form === 'json') {
        await answerEntry(ctx, entry, options, verbose);
        return;
      }
      ctx.set('X-Content-Type-Options', 'nosniff');
      answerBody(ctx, 200, entry.value, 'application/octet-stream');
    },
  }),
  route('head', KEY, 'Check whether a key exists, and get its revision', {
    ...GET,
    query: params.keyGet,
    answers: { 200: 'none', 304: 'none' },
  }),
  { ...setKeyRoute, method: 'put' },
  setKeyRoute,
  route('delete', KEY, 'Delete a key', {
    ...DELETE,
    answer: (ctx, _, options) => propose(ctx, options, deleteOf(keyOfPath(ctx), ctx.req.headers, {})),
  }),
  route('get', OLD_GET, 'Older form of GET /get; without the parameter it is the key "get"', {
    ...GET,
    query: params.get,
    headers: [],
  }),
  route('put', OLD_PUT, 'Older form of POST /set; without a key in its body it sets the key "put"', {
    ...SET,
    query: params.keySet,
    headers: [],
    body: setBody,
  }),
  route('post', OLD_DELETE, 'Older form of DELETE /delete; without a key in its body it sets the key "del"', {
    ...SET,
    query: params.keySet,
    headers: [],
    body: keyBody,
    answers: DELETE.answers,
  }),
];

function keyOfPath(ctx: Context): string {
  return validateKey(pathParam(ctx, 'key'));
}

function prefersOctetStream(ctx: Context): boolean {
  const { accept } = ctx.req.headers;
  if (accept === undefined || accept === '*/*') return false;
  return ctx.accepts('application/json', 'application/octet-stream') === 'application/octet-stream';
}

/** Reads the entry and sets `ETag`; undefined when the answer is already complete (304). */
async function readEntry(
  ctx: Exchange,
  key: string,
  { consistency, revision }: { readonly consistency: Consistency; readonly revision?: number | undefined },
  form: 'json' | 'bytes',
): Promise<StoredEntry | undefined> {
  const at = revision === undefined ? undefined : { revision };
  const read = await ctx.state.service.read([key], consistency, at);
  ctx.state.revision = read.revision;
  const [entry] = read.entries;
  if (entry === undefined) throw keyNotFound();
  const isSame = isNotModified(ctx.req.headers, entry, form);
  ctx.set('ETag', entityTag(entry, form));
  if (!isSame) return entry;
  ctx.status = 304;
  return undefined;
}

async function answerEntry(
  ctx: Exchange,
  entry: StoredEntry,
  { valueCodec }: RouteOptions,
  isVerbose = false,
): Promise<void> {
  const { key, value } = entry;
  const parts = await valueCodec?.stringify({ key }, value, wireMetadata(entry, isVerbose));
  if (parts === undefined) await answerValues(ctx, value.length, () => wireEntry(entry, isVerbose));
  else answerBody(ctx, 200, parts);
}

async function propose(ctx: Exchange, { service: node }: RouteOptions, write: Write): Promise<void> {
  const { service } = ctx.state;
  const holds = preconditionOf(ctx.req.headers);
  const result = await (holds === undefined ? service.write(write) : writeIf(holds, service, write));
  if (result.status === 'revision-mismatch') {
    // The leader may be ahead of this node, whose applied index the answer reflects otherwise.
    ctx.state.revision = Math.max(result.currentRevision, node.revision());
    throw mismatch(result.currentRevision);
  }
  ctx.state.revision = result.revision;
  answerJson(ctx, 200, wireWrite(write.key, result));
}

/** How often a write is attempted while other clients keep changing the key. */
const ATTEMPTS_MAX = 20;

/**
 * For a condition that no command can express: checks it here, and writes on condition that the key
 * still has the revision that was checked.
 */
async function writeIf(holds: Precondition, service: ClientService, write: Write): Promise<WriteResult> {
  if (write.session !== undefined)
    throw badField(
      HEADERS.session,
      'allows only one revision in If-Match: a repeated request must send the same command',
    );
  const read = await service.read([write.key], 'linearizable');
  let revision = read.entries[0]?.revision ?? 0;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    if (!holds(revision)) return { status: 'revision-mismatch', currentRevision: revision };
    if (revision === 0 && write.op === 'delete') return { status: 'not-found', revision: read.revision };
    const result = await service.write({
      ...write,
      ...(revision === 0 ? { ifAbsent: true } : { ifRevision: revision }),
    });
    if (result.status !== 'revision-mismatch') return result;
    revision = result.currentRevision;
  }
  throw new ServiceError('overloaded', 'other clients keep changing this key');
}

/** A set with everything in its body. */
function setOfBody(
  { req }: Exchange,
  { body, value }: ValueBody,
  { valueBytesMax }: RouteOptions,
): SetCommand {
  return setOf(withValue(validate(setBody, body), valueBytesMax, value), req.headers);
}

/** With the conditions and the session in the headers. */
function setOf(fields: Omit<SetCommand, 'op' | 'session'>, headers: IncomingHttpHeaders): SetCommand {
  return { op: 'set', ...fields, ...writeConditions(headers, fields), ...sessionOf(headers) };
}

/** A delete with its condition in the query or the headers. */
function deleteOf(key: string, headers: IncomingHttpHeaders, query: Conditions): DeleteCommand {
  const { ifAbsent, ...conditions } = writeConditions(headers, query);
  if (ifAbsent === true) throw badField('If-None-Match', 'has no meaning for a delete; use If-Match');
  return { op: 'delete', key, ...conditions, ...sessionOf(headers) };
}
