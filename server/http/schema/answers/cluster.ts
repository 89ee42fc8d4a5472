/** The answers about the status of nodes and the members; see `api/types/cluster.ts`. */

import { z } from 'zod';
import { DATA_PARTS, RECLAIM_STEPS } from '../../../../api/reclaim.js';
import { leaderHint, success, text, uint } from './common.js';

const role = z
  .enum(['leader', 'follower', 'candidate', 'pre-candidate'])
  .describe("The node's role. A pre-candidate checks whether it could win before starting an election");
const leaderId = text.nullable().describe('The id of the leader; null if none is known');
const shortOf = z
  .enum(['disk', 'quota'])
  .nullable()
  .describe(
    'Why the node is rejecting new data, or null. `disk`: the free space has fallen to ' +
      '`limits.freeBytes`. `quota`: the data has reached `limits.dataBytes`',
  );

const addresses = {
  raft: text.describe('Its Raft address, as `host:port`'),
  rpc: text.describe('Its RPC address, as `host:port`'),
  http: text.describe('Its HTTP address, as `host:port`'),
};

const progress = z
  .strictObject({
    phase: z.enum(['making', 'sending', 'receiving', 'restoring']).describe('The operation in progress'),
    bytes: uint.describe('Bytes processed so far'),
    totalBytes: uint.nullable().describe('The total size; null while the snapshot is being created'),
  })
  .nullable();

const snapshot = z.strictObject({
  id: text.describe('The name of the snapshot'),
  index: uint.describe('The last log index that the snapshot includes'),
  term: uint.describe('The term of that entry'),
  bytes: uint.describe('The size in bytes'),
});

const space = z.strictObject({
  shortOf,
  freeBytes: uint
    .nullable()
    .describe('Free space on the data disk; null if unknown, or if `limits.freeBytes` is off'),
  dataBytes: uint
    .nullable()
    .describe('The size of all keys, values and kept changes; null without `limits.dataBytes`'),
  dataBytesMax: uint.describe('`limits.dataBytes`; absent if there is no such limit').optional(),
});

const history = z.strictObject({
  oldestRevision: uint.describe('The oldest revision in the history'),
  revisions: uint.describe('The number of revisions with changes in the history'),
  bytes: uint.describe("The history's size in bytes"),
  bytesMax: uint.describe('The size beyond which the oldest revisions are dropped (`watch.historyBytes`)'),
});

const log = z.strictObject({
  bytes: uint.describe(
    'The approximate size of the entries. Disk usage is higher, as only whole files are deleted',
  ),
  keptFor: z
    .enum(['next-snapshot', 'trailing-log', 'follower', 'backups', 'next-compaction'])
    .describe('Why the oldest entry is still kept'),
  reason: text.describe('A human-readable reason, such as `raft.trailingLog keeps 64 MiB`'),
});

/** Loose, since the status may get further fields. */
export const status = z.looseObject({
  id: text.describe('The id of the node'),
  state: z.enum(['LEADER', 'FOLLOWER', 'CANDIDATE', 'PRE-CANDIDATE']).describe('`role` in uppercase'),
  role,
  term: uint.describe('The current Raft term, which increases with each election'),
  currentTerm: uint.describe('The same as `term`'),
  leader: leaderHint.nullable().describe('The leader; null if none is known'),
  leaderId,
  isLeader: z.boolean().describe('Whether this node is the leader'),
  commitIndex: uint.describe('The index of the last log entry known to be committed'),
  lastApplied: uint.describe('The index of the last applied entry'),
  lastLogIndex: uint.describe('The index of the last log entry'),
  lastLogTerm: uint.describe('The term of that entry'),
  firstLogIndex: uint.describe(
    'The index of the first log entry. Earlier entries were replaced by a snapshot',
  ),
  addresses: z.strictObject(addresses).describe("The node's advertised addresses"),
  cluster: text.describe('The name of the cluster (`cluster.name`)'),
  clusterId: text
    .nullable()
    .describe("The id assigned when the cluster was formed; null if the node doesn't know it yet"),
  version: text.describe('The quorumkv version'),
  engine: text.describe("The storage engine's npm package; absent during startup").optional(),
  stateFormat: uint
    .describe('The stored state format, which increases once every member supports the next one')
    .optional(),
  uptimeMs: uint.describe('The uptime in milliseconds'),
  sync: z
    .strictObject({
      medianMs: z.number().describe('The median duration in milliseconds'),
      maxMs: z.number().describe('The longest duration'),
    })
    .describe('Recent log syncs: up to 100, within a minute of the latest')
    .optional(),
  snapshot: progress.describe('The snapshot being created, received or restored, or null'),
  snapshots: z.array(snapshot).describe('The snapshots on disk, oldest first'),
  log: log.describe('How much log the node keeps, and why; absent during startup').optional(),
  warnings: z
    .array(text)
    .describe('Configuration problems, such as peers that the cluster does not know')
    .optional(),
  space: space.describe('The space available for more data'),
  history: history.describe("The node's change history; absent during startup").optional(),
});

const member = z.looseObject({
  id: text.describe('The id of the member'),
  ...addresses,
  voter: z.boolean().describe('False for a learner, which has the data but no vote'),
  role: z.enum([...role.options, 'unknown']).describe("The member's role, if known"),
  matchIndex: uint.nullable().describe("The last log index known to be on the member's disk"),
  lagEntries: z
    .int()
    .nullable()
    .describe("The number of entries in the leader's log after `matchIndex`; 0 for the leader"),
  lagBytes: z.number().nullable().describe('The approximate size of those entries'),
  lastContactMs: uint.nullable().describe('Milliseconds since the leader last heard from it'),
  reachable: z
    .boolean()
    .nullable()
    .describe('Whether the leader has heard from it within an election timeout'),
  receivesSnapshot: z.boolean().nullable().describe('Whether it is so far behind that it needs a snapshot'),
  ready: z
    .boolean()
    .nullable()
    .describe("Whether it can serve, as its `/readyz` says; null if it didn't answer the leader in time")
    .optional(),
  version: text.nullable().describe('The quorumkv version'),
  stateFormat: uint.nullable().describe('The newest state format that the member supports').optional(),
  etcd: text.describe('The etcd API address as `host:port`, if reported').optional(),
  snapshot: progress.describe(
    'The snapshot that the leader is sending to the member or, for the responding node, its snapshot ' +
      'in progress',
  ),
  shortOf,
});

const members = z.strictObject({
  members: z
    .array(member)
    .describe(
      "The members as the leader sees them, or as this node does if the leader doesn't respond. " +
        'Unknown fields are null',
    ),
  waitingFor: text
    .nullable()
    .describe('What a pending membership change is waiting for; null if none is pending'),
});

const logEntry = z.strictObject({
  index: uint.describe("The entry's log index"),
  term: uint.describe('The term in which it was appended'),
  type: text.describe('`noop`, `configuration`, or a command such as `set`, `delete` or `txn`'),
  size: uint.describe('Its size in bytes'),
  key: text.nullable().describe("The entry's first key or prefix; null if it has none"),
});

export const clusterAnswers = {
  StatusAnswer: status,
  ClusterStatusAnswer: status.extend({
    ...members.shape,
    isRemoved: z
      .boolean()
      .describe('Set while a node that was removed from its cluster shuts down')
      .optional(),
    joinSettings: z
      .array(text)
      .describe("The names of this node's settings that a new member needs too, such as `auth.peerSecret`")
      .optional(),
  }),
  MembersAnswer: members,
  ReclaimAnswer: z.strictObject({
    bytes: uint.describe("The size of the member's data directory"),
    unpurgedKeys: uint.describe('The number of keys still on disk after large deletes'),
    historyBytes: uint.describe('The size of its change history'),
    run: z
      .strictObject({
        step: z.enum([...RECLAIM_STEPS, 'done']).describe('The current step. Steps run in the order listed'),
        keepHistory: z.boolean().describe('The `keepHistory` option of the request that started the run'),
        bytesBefore: uint.describe("The data directory's size when the run began"),
        problems: z.array(text).describe('An explanation for each part that could not be reclaimed'),
        kept: z
          .array(
            z.strictObject({
              part: z.enum(DATA_PARTS).describe('A part of the data directory'),
              bytes: uint.describe('Its size on disk'),
              reason: text.describe('Why the member retains this part'),
            }),
          )
          .optional()
          .describe('When finished: the remaining parts of the data directory, and why each is retained'),
      })
      .nullable()
      .describe('The current run, or else the last one since the member started; null if none'),
  }),
  ChangeAnswer: z.strictObject({
    success,
    waitingFor: text
      .describe('With status 202: what the change is waiting for. It continues in the background')
      .optional(),
  }),
  LogAnswer: z.strictObject({
    entries: z.array(logEntry).describe("This node's latest log entries, newest first"),
  }),
  SnapshotAnswer: snapshot.extend({ node: text.describe('The id of the node that created the snapshot') }),
  WaitingAnswer: z.strictObject({ waitingFor: text.describe('What is still in progress') }),
  HealthAnswer: z.strictObject({
    status: z.enum(['healthy', 'unhealthy']).describe('Whether the node can serve requests'),
    keys: uint.describe('The number of keys on this node'),
    role,
    leader: leaderId,
    reason: text.describe('Why it is unhealthy').optional(),
  }),
  LivezAnswer: z.strictObject({ status: z.literal('alive').describe('A constant value') }),
};
