/**
 * Forwarded requests as JSON-RPC: `kv.propose` has batches of commands, `kv.readIndex` serves all
 * waiting reads.
 */

import { z } from 'zod';
import { JOBS_MAX } from '../../../api/queues.js';
import type { MembersReport } from '../../../api/types.js';
import { decodeResult, encodeResult } from '../../../state-machine/codec/results.js';
import { compileSchema } from '../../common/compile-schema.js';
import { dataSchema } from './entries-wire.js';
import type { ProposalOutcome, ReadIndexOutcome } from '../../node/proposals/waiters.js';
import { STALL_CAUSES } from '../../node/watchdog/fitness.js';

export const KV_METHODS = Object.freeze({
  propose: 'kv.propose',
  readIndex: 'kv.readIndex',
  load: 'kv.load',
  space: 'kv.space',
  floor: 'kv.floor',
  time: 'kv.time',
  handover: 'kv.handover',
  ping: 'kv.ping',
  workers: 'kv.workers',
});

export const CLUSTER_STATUS_METHOD = 'cluster.status';

/** Commands per call. */
export const COMMANDS_MAX = 1024;

const index = z.int().nonnegative();

/** @param term that of an applied command's entry, for a caller that has `COMMIT_FEATURE` */
export function wireOutcome(outcome: ProposalOutcome, term?: number): object {
  if (outcome.status === 'overwritten') return { status: 'displaced' };
  if (outcome.status !== 'applied') return outcome;
  const result = encodeResult(outcome.result).toString('base64');
  const applied = { status: 'applied', index: outcome.index, result };
  return term === undefined ? applied : { term, ...applied };
}

const resultSchema = z.string().transform((text, context) => {
  try {
    return decodeResult(Buffer.from(text, 'base64'));
  } catch {
    context.addIssue('is not a command result');
    return z.NEVER;
  }
});

const refusal = z.enum(['not-leader', 'overloaded', 'transferring']);
/** It is the leader that stops, not the caller: the next leader will accept the request. */
const stopping = z.literal('stopping').transform(() => 'not-leader' as const);

const refusalCause = z.union([
  z.literal('disk'),
  z.object({ prefix: z.string(), unit: z.enum(['keys', 'bytes']), max: index }),
]);

const proposalOutcomes = z.array(
  z.union([
    z.strictObject({
      status: z.literal('applied'),
      index,
      result: resultSchema,
      term: index.exactOptional(),
    }),
    z.strictObject({ status: z.literal('refused'), why: z.union([refusal, stopping]) }),
    z.strictObject({ status: z.literal('refused'), why: z.literal('disk-full'), cause: refusalCause }),
    // The name on the wire differs.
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
 * bytes that it takes. `groups` contains the number of consecutive commands that belong to the same
 * request, and are ordered per key; without it, each is a request of its own.
 */
export const kvShapes = {
  propose: {
    commands: z.array(dataSchema).min(1).max(COMMANDS_MAX),
    groups: z.array(z.int().positive()).max(COMMANDS_MAX).optional(),
    timeoutMs,
  },
  readIndex: { lease: z.boolean(), timeoutMs, term: index.optional() },
  handover: {
    stall: z.object({ cause: z.enum(STALL_CAUSES), delayMs: z.number(), cores: z.number() }).optional(),
  },
  ping: { padding: z.string() },
  load: { tenant: z.string().optional() },
  workers: { queues: z.array(z.string()).max(JOBS_MAX), limit: index.max(JOBS_MAX) },
} as const;

/** One outcome for each command, in order; undefined for an invalid answer. */
export function readProposalOutcomes(
  answer: unknown,
  commands: number,
): readonly ProposalOutcome[] | undefined {
  const parsed = compileSchema(proposalOutcomes).safeParse(answer);
  return parsed.success && parsed.data.length === commands ? parsed.data : undefined;
}

export function readReadIndexOutcome(answer: unknown): ReadIndexOutcome | undefined {
  return compileSchema(readIndexOutcome).safeParse(answer).data;
}

export const historySpanSchema = z.object({ lost: index, applied: index });

export const timeSchema = z
  .tuple([z.number(), z.number()])
  .transform(([steadyMs, wallMs]) => ({ steadyMs, wallMs }));

export const loadSchema = z.object({ isShared: z.boolean(), isBusy: z.boolean() });

const worker = z.object({
  name: z.string(),
  concurrency: index.exactOptional(),
  slots: index.exactOptional(),
});
export const workerReportsSchema = z.array(z.object({ count: index, listed: z.array(worker) }));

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
  ready: z.boolean().nullish(),
  shortOf: shortage.nullable(),
  stateFormat: index.nullable().optional(),
  etcd: z.string().optional(),
});

/** The members in the leader's answer to `cluster.status`. A follower's answer doesn't match. */
export const membersSchema = z
  .object({ isLeader: z.literal(true), members: z.array(memberSchema), waitingFor: z.string().nullable() })
  .transform(({ members, waitingFor }): MembersReport => ({ members, waitingFor }));

export const spaceSchema = z.object({
  shortOf: shortage.nullable(),
  freeBytes: index.nullable(),
  dataBytes: index.nullable(),
  ready: z.boolean().optional(),
});
