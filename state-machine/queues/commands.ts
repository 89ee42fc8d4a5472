/** The commands on queues that need no operations, one row each. `command.ts` has their types. */

import { KEY, struct, PRESENT } from '../kv/codec/fields.js';
import { FLAG_SESSION, SESSION } from '../kv/commands/bodies.js';
import { always, type UpdateDefinition, type CommandDefinition } from '../kv/commands/definition.js';
import type { RemovalResult } from '../kv/keys/expiry.js';
import { NAMED_KEY } from '../kv/operations/codec.js';
import { chooseQueues } from './by-format.js';
import { followLinks } from './children/tasks.js';
import { condenseClaim, mayClaimShare, restoreClaim } from './claim.js';
import { CLAIM, SETTLE, formatOfClaim, formatOfSettle } from './codec.js';
import type {
  ClaimCommand,
  ClaimResult,
  SettleCommand,
  SettleResult,
  DrainCommand,
  ConvertJobsCommand,
  FollowLinksCommand,
} from './command.js';
import { applyDrain } from './drain.js';
import { accessOfQueue } from './layout.js';
import { convertNextJobs } from './older-formats/conversion.js';
import { QueueKeys } from './queue-keys.js';
import { planSettle } from './settle.js';

interface Definitions {
  readonly claim: UpdateDefinition<ClaimCommand, ClaimResult>;
  readonly settle: UpdateDefinition<SettleCommand, SettleResult>;
  readonly drain: UpdateDefinition<DrainCommand, SettleResult>;
  readonly 'convert-jobs': CommandDefinition<ConvertJobsCommand, RemovalResult>;
  readonly 'follow-links': CommandDefinition<FollowLinksCommand, RemovalResult>;
}

export const QUEUE_COMMANDS: Definitions = {
  // These two are never refused: workers must be able to empty a queue whose quota is reached.
  claim: {
    code: 51,
    feature: 'queues',
    formatOfOptions: formatOfClaim,
    codec: CLAIM,
    rows: ({ key }, { format }) => chooseQueues(format).rowsOfQueue(key),
    keys: ({ key }) => [key],
    isAlone: always,
    mayShare: mayClaimShare,
    access: ({ key }) => accessOfQueue(key, ['write', 'read']),
    apply: (workingSet, claim) => chooseQueues(workingSet.format).applyClaim(workingSet, claim),
    condense: condenseClaim,
    restore: restoreClaim,
  },
  settle: {
    code: 52,
    feature: 'queues',
    formatOfOptions: formatOfSettle,
    codec: SETTLE,
    rows({ key, jobs }, { format, order }) {
      const { keysOfAction, rowsOfQueue } = chooseQueues(format);
      return [...jobs.flatMap((job) => keysOfAction(key, job)).map(order.keyRow), ...rowsOfQueue(key)];
    },
    keys: ({ key }) => [key],
    access: ({ key }) => accessOfQueue(key),
    branches: (settle) => [planSettle(settle)],
    apply: (workingSet, settle) => chooseQueues(workingSet.format).applySettle(workingSet, settle),
  },
  drain: {
    code: 56,
    feature: 'drain',
    codec: struct({ session: [FLAG_SESSION, SESSION], delayed: [1, PRESENT], queue: KEY }),
    keys: ({ queue }) => [queue],
    isAlone: always,
    access: ({ queue }) => accessOfQueue(queue),
    apply: applyDrain,
  },
  'convert-jobs': {
    code: 53,
    feature: 'jobRecords',
    codec: NAMED_KEY,
    isAlone: always,
    *apply(workingSet, { key }) {
      return { status: 'expired', count: yield* convertNextJobs(new QueueKeys(workingSet, key)) };
    },
  },
  'follow-links': {
    code: 57,
    feature: 'children',
    codec: struct({}),
    isAlone: always,
    *apply(workingSet) {
      return { status: 'expired', count: yield* followLinks(workingSet) };
    },
  },
};
