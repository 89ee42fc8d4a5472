/**
 * Forwarded requests as JSON-RPC: `kv.propose` has batches of commands, `kv.readIndex` serves all
 * waiting reads.
 */

import { z } from 'zod';
import type { MembersReport, SpaceStatus } from '../../../api/types.js';
import { decodeCompareTxnResult, encodeCompareTxnResult } from '../../../kv/codec/results.js';
import { dataSchema } from './entries-wire.js';
import type { ProposalOutcome, ReadIndexOutcome } from '../../node/proposals/waiters.js';

export const KV_METHODS = Object.freeze({
  propose: 'kv.propose',
  readIndex: 'kv.readIndex',
  space: 'kv.space',
});

export const CLUSTER_STATUS_METHOD = 'cluster.status';

/** Commands per call. */
export const COMMANDS_MAX = 1024;

const index = z.int().nonnegative();

/** Values are in base64. */
const opResultSchema = z.union([
  z.strictObject({ status: z.enum(['set', 'deleted', 'not-found', 'missing']) }),
  z
    .strictObject({
      status: z.literal('got'),
      revision: index,
      ttlMs: index.nullable(),
      value: z.base64(),
    })
    .transform(({ ttlMs, value, ...got }) => ({
      ...got,
      value: Buffer.from(value, 'base64'),
      ...(ttlMs !== null && { ttlMs }),
    })),
]);

export function wireOutcome(outcome: ProposalOutcome): object {
  if (outcome.status === 'overwritten') return { status: 'displaced' };
  if (outcome.status !== 'applied') return outcome;
  if (outcome.result.status === 'compared') {
    const { status } = outcome.result;
    return {
      ...outcome,
      result: { status, bytes: encodeCompareTxnResult(outcome.result).toString('base64') },
    };
  }
  if (outcome.result.status !== 'txn') return outcome;
  const results = outcome.result.results.map((result) =>
    result.status === 'got'
      ? { ...result, ttlMs: result.ttlMs ?? null, value: result.value.toString('base64') }
      : result,
  );
  return { ...outcome, result: { ...outcome.result, results } };
}

const resultSchema = z.discriminatedUnion('status', [
  z.strictObject({ status: z.literal('set'), revision: index, commandIndex: index.optional() }),
  z.strictObject({ status: z.literal('deleted'), revision: index, commandIndex: index.optional() }),
  z.strictObject({ status: z.literal('not-found'), revision: index }),
  z.strictObject({ status: z.literal('revision-mismatch'), currentRevision: index }),
  z.strictObject({ status: z.literal('session-expired') }),
  z.strictObject({ status: z.literal('session-conflict') }),
  z.strictObject({ status: z.literal('registered'), clientId: index }),
  z.strictObject({ status: z.literal('sessions-full') }),
  z.strictObject({ status: z.literal('expired'), count: index }),
  z.strictObject({ status: z.literal('txn'), revision: index, results: z.array(opResultSchema) }),
  z
    .strictObject({ status: z.literal('compared'), bytes: z.base64() })
    .transform(({ bytes }) => decodeCompareTxnResult(Buffer.from(bytes, 'base64'))),
  z.strictObject({ status: z.literal('key-missing') }),
  z.strictObject({ status: z.literal('check-failed'), failed: z.array(index) }),
  z.strictObject({ status: z.literal('prefix-deleted'), revision: index, deleted: index }),
  z.strictObject({ status: z.literal('too-large') }),
  z.strictObject({ status: z.literal('marked'), chain: z.string() }),
  z.strictObject({ status: z.literal('upgraded'), format: index }),
  z.strictObject({ status: z.literal('granted'), id: index, ttlMs: index }),
  z.strictObject({ status: z.literal('kept-alive'), ttlMs: index }),
  z.strictObject({ status: z.literal('lease-ended'), revision: index, deleted: index }),
  z.strictObject({ status: z.enum(['lease-exists', 'leases-full', 'no-lease', 'lease-full']) }),
  z.strictObject({ status: z.literal('attested'), node: z.string(), index, chain: z.string() }),
]);

const refusal = z.enum(['not-leader', 'overloaded', 'transferring']);
/** It is the leader that stops, not the caller: the next leader will accept the request. */
const stopping = z.literal('stopping').transform(() => 'not-leader' as const);

const proposalOutcomes = z.array(
  z.discriminatedUnion('status', [
    z.strictObject({ status: z.literal('applied'), index, result: resultSchema }),
    z.strictObject({
      status: z.literal('refused'),
      why: z.union([refusal, z.literal('disk-full'), stopping]),
    }),
    // The name on the wire differs, for compatibility.
    z.strictObject({ status: z.literal('displaced') }).transform(() => ({ status: 'overwritten' as const })),
    z.strictObject({ status: z.literal('unresolved') }),
  ]),
);

const readIndexOutcome = z.discriminatedUnion('status', [
  z.strictObject({ status: z.literal('confirmed'), index }),
  z.strictObject({ status: z.literal('refused'), why: z.union([refusal, stopping]) }),
  z.strictObject({ status: z.literal('lost') }),
]);

const timeoutMs = z.number().positive();

/**
 * The fields of each call beside the envelope. A command is in base64, or the number of attached
 * bytes that it takes, for members with the feature `attached-commands`. `groups` contains the
 * number of consecutive commands that belong to the same request, and are ordered per key; without
 * it, each is a request of its own.
 */
export const kvShapes = {
  propose: {
    commands: z.array(dataSchema).min(1).max(COMMANDS_MAX),
    groups: z.array(z.int().positive()).max(COMMANDS_MAX).optional(),
    timeoutMs,
  },
  readIndex: { lease: z.boolean(), timeoutMs },
} as const;

/** One outcome for each command, in order; undefined for an invalid answer. */
export function readProposalOutcomes(
  answer: unknown,
  commands: number,
): readonly ProposalOutcome[] | undefined {
  const parsed = proposalOutcomes.safeParse(answer);
  return parsed.success && parsed.data.length === commands ? parsed.data : undefined;
}

export function readReadIndexOutcome(answer: unknown): ReadIndexOutcome | undefined {
  return readIndexOutcome.safeParse(answer).data;
}

const shortage = z.enum(['disk', 'quota']);

const memberSchema = z.object({
  id: z.string(),
  raft: z.string(),
  rpc: z.string(),
  http: z.string(),
  voter: z.boolean(),
  role: z.enum(['leader', 'follower', 'candidate', 'pre-candidate', 'unknown']),
  matchIndex: index.nullable(),
  lagEntries: index.nullable(),
  lagBytes: z.number().nonnegative().nullable(),
  lastContactMs: z.number().nonnegative().nullable(),
  reachable: z.boolean().nullable(),
  snapshot: z
    .object({
      phase: z.enum(['making', 'sending', 'receiving', 'restoring']),
      bytes: index,
      totalBytes: index.nullable(),
    })
    .nullable(),
  version: z.string().nullable(),
  receivesSnapshot: z.boolean().nullable(),
  // Missing in earlier releases.
  shortOf: shortage.nullable().default(null),
  stateFormat: index.nullable().optional(),
  etcd: z.string().optional(),
});

const leaderStatus = z.object({
  isLeader: z.literal(true),
  members: z.array(memberSchema),
  waitingFor: z.string().nullable(),
});

/** The members in the leader's answer to `cluster.status`; undefined for any other answer. */
export function readMembers(answer: unknown): MembersReport | undefined {
  const parsed = leaderStatus.safeParse(answer);
  if (!parsed.success) return undefined;
  const { members, waitingFor } = parsed.data;
  return { members, waitingFor };
}

const spaceSchema = z.object({
  shortOf: shortage.nullable(),
  freeBytes: index.nullable(),
  dataBytes: index.nullable(),
});

export function readSpace(answer: unknown): SpaceStatus | undefined {
  return spaceSchema.safeParse(answer).data;
}
