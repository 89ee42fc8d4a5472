/**
 * Raft messages as JSON-RPC: the params of a request, and the result of a response. Input is
 * checked completely before any of it reaches the core; an error is -32602 with the name of the
 * field, and changes nothing.
 */

import { z } from 'zod';
import type { NodeId } from '../../../membership/configuration.js';
import type { Entry } from '../../../raft/entry.js';
import type { Request, Response } from '../../../raft/messages.js';
import { compileSchema } from '../../common/compile-schema.js';
import { invalidParams } from '../connection/errors.js';
import type { Attached } from '../connection/frames.js';
import { counter, DataReader, dataSchema, decodeEntries, entrySchema } from './entries-wire.js';

type RequestType = Request['type'];

/** The method for each type of request. */
export const RAFT_METHODS = Object.freeze({
  preVote: 'raft.preVote',
  requestVote: 'raft.requestVote',
  appendEntries: 'raft.appendEntries',
  heartbeat: 'raft.heartbeat',
  installSnapshot: 'raft.installSnapshot',
  timeoutNow: 'raft.timeoutNow',
} satisfies Record<RequestType, string>);

const SNAPSHOT_ID_CHARS_MAX = 128;

/** The fields of each request beside the envelope. */
export const requestShapes = {
  preVote: { term: counter, lastIndex: counter, lastTerm: counter },
  requestVote: { term: counter, lastIndex: counter, lastTerm: counter, transfer: z.boolean() },
  appendEntries: {
    term: counter,
    prevIndex: counter,
    prevTerm: counter,
    entries: z.array(entrySchema),
    commit: counter,
    ahead: z.literal(true).exactOptional(),
  },
  heartbeat: { term: counter, commit: counter, round: counter },
  installSnapshot: {
    term: counter,
    snapshot: z.strictObject({ index: counter, term: counter }),
    snapshotId: z.string().min(1).max(SNAPSHOT_ID_CHARS_MAX),
    bytesTotal: counter,
    offset: counter,
    data: dataSchema,
    checksum: counter.max(0xffff_ffff),
  },
  timeoutNow: { term: counter },
} as const satisfies Record<RequestType, z.ZodRawShape>;

interface Endpoints {
  readonly from: NodeId;
  readonly to: NodeId;
}

type WireRequest = {
  [Type in RequestType]: { type: Type } & Endpoints & z.infer<z.ZodObject<(typeof requestShapes)[Type]>>;
}[RequestType];

/** The fields of a request beside the envelope, and the attached bytes. */
export function encodeRequest(message: Request): { readonly fields: object; readonly attached: Attached } {
  if (message.type === 'appendEntries') {
    const { term, prevIndex, prevTerm, commit, ahead } = message;
    const entries = message.entries.map(describeEntry);
    const fields = { term, prevIndex, prevTerm, entries, commit, ...(ahead && { ahead }) };
    return { fields, attached: message.entries.map(({ data }) => data) };
  }
  if (message.type !== 'installSnapshot') return { fields: fieldsOf(message), attached: [] };
  const { term, snapshot, chunk } = message;
  return { fields: { term, snapshot, ...chunk, data: chunk.data.length }, attached: [chunk.data] };
}

function describeEntry({ index, term, type, data }: Entry): z.infer<typeof entrySchema> {
  return { index, term, type, data: data.length };
}

/** @param fields in the shape for this type */
export function decodeRequest(
  type: RequestType,
  ends: Endpoints,
  fields: object,
  attached: Buffer | undefined,
): Request {
  const request = { type, from: ends.from, to: ends.to, ...fields } as WireRequest;
  if (request.type === 'appendEntries')
    return Object.assign(request, { entries: decodeEntries(request, attached) });
  if (request.type !== 'installSnapshot') return request;
  const { term, snapshot, snapshotId, bytesTotal, offset, checksum } = request;
  const reader = new DataReader(attached);
  const data = reader.read(request.data, 'data');
  reader.end('data');
  if (offset + data.length > bytesTotal)
    throw invalidParams('offset', `must not extend beyond ${bytesTotal}`);
  const chunk = { snapshotId, bytesTotal, offset, data, checksum };
  return { type: request.type, ...ends, term, snapshot, chunk };
}

/** The result for a response, or the params of a request, without what the call itself conveys. */
export function fieldsOf({ type, from, to, call, ...fields }: Request | Response): object {
  return fields;
}

const voteResult = z.strictObject({ term: counter, granted: z.boolean() });

const lostEnd = z.literal(true).exactOptional();

const results = {
  preVote: voteResult,
  requestVote: voteResult,
  appendEntries: z.strictObject({
    term: counter,
    success: z.boolean(),
    index: counter,
    hintIndex: counter,
    hintTerm: counter,
    lostEnd,
    isWatched: z.literal(true).exactOptional(),
  }),
  heartbeat: z.strictObject({
    term: counter,
    round: counter,
    needsSnapshot: counter,
    lostEnd,
    hasClients: z.boolean().exactOptional(),
  }),
  installSnapshot: z.strictObject({
    term: counter,
    snapshotId: z.string().max(SNAPSHOT_ID_CHARS_MAX),
    offset: counter,
    refusal: z.enum(['unknown', 'older', 'damaged', 'failed', 'malformed']).exactOptional(),
    stale: z.literal(true).exactOptional(),
    index: counter,
  }),
};

/** Constant strings, since V8 compares one that it has just joined character by character. */
const RESPONSE_TYPES = {
  preVote: 'preVoteResponse',
  requestVote: 'requestVoteResponse',
  appendEntries: 'appendEntriesResponse',
  heartbeat: 'heartbeatResponse',
  installSnapshot: 'installSnapshotResponse',
} as const;

/** Decodes the answer to a request of `type`; undefined if that has none. Throws if invalid. */
export function decodeResponse(type: RequestType, result: unknown, ends: Endpoints): Response | undefined {
  if (type === 'timeoutNow') return undefined;
  const fields = compileSchema(results[type]).parse(result);
  return { type: RESPONSE_TYPES[type], from: ends.from, to: ends.to, ...fields } as Response;
}
