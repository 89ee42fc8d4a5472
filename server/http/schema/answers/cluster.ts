/** The answers about the status of nodes and the members; see `api/types/cluster.ts`. */

import { z } from 'zod';
import { DATA_PARTS, RECLAIM_STEPS } from '../../../../api/reclaim.js';
import { leaderHint, success, text, uint } from './common.js';

const role = z
  .enum(['leader', 'follower', 'candidate', 'pre-candidate'])
  .describe('The role of the node. A pre-candidate asks whether it could win before it starts an election');
const leaderId = text.nullable().describe('The id of the leader; null if none is known');
const shortOf = z
  .enum(['disk', 'quota'])
  .nullable()
  .describe(
    'Why it refuses to store more, or null. `disk`: the free space has fallen to `limits.freeBytes`. `quota`: the data has reached `limits.dataBytes`',
  );

const addresses = {
  raft: text.describe('Its Raft address, as `host:port`'),
  rpc: text.describe('Its RPC address, as `host:port`'),
  http: text.describe('Its HTTP address, as `host:port`'),
};

const progress = z
  .strictObject({
    phase: z.enum(['making', 'sending', 'receiving', 'restoring']).describe('What is being done with it'),
    bytes: uint.describe('The bytes that are done'),
    totalBytes: uint.nullable().describe('Its whole size; null while it is being created'),
  })
  .nullable();

const snapshot = z.strictObject({
  id: text.describe('The name of the snapshot'),
  index: uint.describe('The last entry of the log that it includes'),
  term: uint.describe('The term of that entry'),
  bytes: uint.describe('Its size'),
});

const space = z.strictObject({
  shortOf,
  freeBytes: uint
    .nullable()
    .describe('The free space on the disk of its data; null if it is unknown, or without `limits.freeBytes`'),
  dataBytes: uint
    .nullable()
    .describe('The size of all keys, values and kept changes; null without `limits.dataBytes`'),
  dataBytesMax: uint.describe('`limits.dataBytes`; absent if there is no such limit').optional(),
});

const history = z.strictObject({
  oldestRevision: uint.describe('The first revision whose changes it has'),
  revisions: uint.describe('The number of revisions with changes that it has'),
  bytes: uint.describe('Their size'),
  bytesMax: uint.describe('The size beyond which the oldest ones are dropped (`watch.historyBytes`)'),
});

const log = z.strictObject({
  bytes: uint.describe(
    'The approximate size of the entries. Their files are larger, since they go as a whole',
  ),
  keptFor: z
    .enum(['next-snapshot', 'trailing-log', 'follower', 'backups', 'next-compaction'])
    .describe('What keeps the oldest entry from being removed'),
  reason: text.describe('The same for people, such as `raft.trailingLog keeps 64 MiB`'),
});

/** Loose, since the status may get further fields. */
export const status = z.looseObject({
  id: text.describe('The id of the node'),
  state: z.enum(['LEADER', 'FOLLOWER', 'CANDIDATE', 'PRE-CANDIDATE']).describe('`role` in capitals'),
  role,
  term: uint.describe('The current term of Raft, which increases with each election'),
  currentTerm: uint.describe('The same as `term`'),
  leader: leaderHint.nullable().describe('The leader; null if none is known'),
  leaderId,
  isLeader: z.boolean().describe('Whether this node is the leader'),
  commitIndex: uint.describe('The last entry of the log that it knows to be committed'),
  lastApplied: uint.describe('The last entry that it has applied to its keys'),
  lastLogIndex: uint.describe('The last entry of its log'),
  lastLogTerm: uint.describe('The term of that entry'),
  firstLogIndex: uint.describe('The first entry of its log; a snapshot has replaced earlier ones'),
  addresses: z.strictObject(addresses).describe('Where others reach this node'),
  cluster: text.describe('The name of the cluster (`cluster.name`)'),
  clusterId: text
    .nullable()
    .describe('The id that the cluster got when it was formed; null while the node does not know it'),
  version: text.describe('Its version of quorumkv'),
  engine: text.describe('The npm package of its storage engine; absent while it is starting').optional(),
  stateFormat: uint
    .describe('The format of its stored state, which increases once every member supports the next one')
    .optional(),
  uptimeMs: uint.describe('The milliseconds since it started'),
  sync: z
    .strictObject({
      medianMs: z.number().describe('Their median duration in milliseconds'),
      maxMs: z.number().describe('The longest duration'),
    })
    .describe('Its latest synced writes to the log: up to 100, within a minute of the last one')
    .optional(),
  snapshot: progress.describe('The snapshot that it is creating, receiving or restoring, or null'),
  snapshots: z.array(snapshot).describe('The snapshots on its disk, the oldest first'),
  log: log.describe('How much of its log it keeps, and why; absent while it is starting').optional(),
  warnings: z
    .array(text)
    .describe('Problems of its configuration, such as peers that the cluster does not know')
    .optional(),
  space: space.describe('The space that it has for more data'),
  history: history.describe('The past changes that it keeps; absent while it is starting').optional(),
});

const member = z.looseObject({
  id: text.describe('The id of the member'),
  ...addresses,
  voter: z.boolean().describe('False for a learner, which has the data but no vote'),
  role: z.enum([...role.options, 'unknown']).describe('Its role, as far as it is known'),
  matchIndex: uint.nullable().describe('The last entry of the log that is known to be on its disk'),
  lagEntries: z
    .int()
    .nullable()
    .describe("The number of entries in the leader's log after that one; 0 for the leader"),
  lagBytes: z.number().nullable().describe('The approximate size of those entries'),
  lastContactMs: uint.nullable().describe('The milliseconds since the leader last heard from it'),
  reachable: z
    .boolean()
    .nullable()
    .describe('Whether the leader has heard from it within an election timeout'),
  receivesSnapshot: z.boolean().nullable().describe('Whether it is so far behind that it needs a snapshot'),
  version: text.nullable().describe('Its version of quorumkv'),
  stateFormat: uint
    .nullable()
    .describe('The newest format of the state that its version supports')
    .optional(),
  etcd: text.describe('The address of its etcd API, as `host:port`, if it has reported one').optional(),
  snapshot: progress.describe(
    'The snapshot that the leader is sending to it; for the node that reports, the one that it is working on',
  ),
  shortOf,
});

const members = z.strictObject({
  members: z
    .array(member)
    .describe(
      'The members as the leader sees them, or as this node does if the leader does not answer. What is not known of a member is null',
    ),
  waitingFor: text.nullable().describe('What a pending change of the members waits for; null without one'),
});

const logEntry = z.strictObject({
  index: uint.describe('Its position in the log'),
  term: uint.describe('The term in which it was appended'),
  type: text.describe('`noop`, `configuration`, or a command such as `set`, `delete` or `txn`'),
  size: uint.describe('Its size in bytes'),
  key: text.nullable().describe('The first key or the prefix in it; null if it has none'),
});

export const clusterAnswers = {
  StatusAnswer: status,
  ClusterStatusAnswer: status.extend(members.shape),
  MembersAnswer: members,
  ReclaimAnswer: z.strictObject({
    bytes: uint.describe('The size of the data directory of the member'),
    unpurgedKeys: uint.describe('The keys that large deletes have left on its disk'),
    historyBytes: uint.describe('The size of its history of changes'),
    run: z
      .strictObject({
        step: z.enum([...RECLAIM_STEPS, 'done']).describe('What it is working on, in this order'),
        keepHistory: z.boolean().describe('As in the request that has started it'),
        bytesBefore: uint.describe('The size of the data directory when it began'),
        problems: z.array(text).describe('A sentence for each part of the space that was not given back'),
        kept: z
          .array(
            z.strictObject({
              part: z.enum(DATA_PARTS).describe('A part of the data directory'),
              bytes: uint.describe('Its size on disk'),
              reason: text.describe('A sentence on why the member keeps it'),
            }),
          )
          .optional()
          .describe('Once it is done: the parts of the data directory, and why each stays'),
      })
      .nullable()
      .describe('The run in progress, or else the last one since the member has started; null if none'),
  }),
  ChangeAnswer: z.strictObject({
    success,
    waitingFor: text
      .describe('With the status 202: what the change waits for. It goes on without a further request')
      .optional(),
  }),
  LogAnswer: z.strictObject({
    entries: z.array(logEntry).describe('The newest entries of the log of this node, the newest first'),
  }),
  SnapshotAnswer: snapshot.extend({ node: text.describe('The id of the node that has created it') }),
  WaitingAnswer: z.strictObject({ waitingFor: text.describe('What is still in progress') }),
  HealthAnswer: z.strictObject({
    status: z.enum(['healthy', 'unhealthy']).describe('Whether the node can serve requests'),
    keys: uint.describe('The number of keys that it has'),
    role,
    leader: leaderId,
    reason: text.describe('Why it is unhealthy').optional(),
  }),
  LivezAnswer: z.strictObject({ status: z.literal('alive').describe('Always the same') }),
};
