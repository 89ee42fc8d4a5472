/**
 * Bugs that the simulator must find: each breaks one rule of the compiled product by replacing a
 * piece of its text. `npm run simulate -- --mutants` checks them.
 */

import type { FaultKind } from '../../../../apps/testing/faults/fault-kinds.js';
import type { Workload } from '../run.js';
import { CLOCK_MUTANTS } from './clocks.js';
import { CORE_MUTANTS } from './core.js';
import { EXPIRY_MUTANTS } from './expiries.js';
import { HISTORY_MUTANTS } from './history.js';
import { KEPT_MUTANTS } from './kept-changes.js';
import { LIFECYCLE_MUTANTS } from './lifecycle.js';
import { LIMIT_MUTANTS } from './limits.js';
import { LIVENESS_MUTANTS } from './liveness.js';
import { LOCK_MUTANTS } from './locks.js';
import { MEMBER_MUTANTS } from './members.js';
import { PLAN_MUTANTS } from './plans.js';
import { QUEUE_MUTANTS } from './queues.js';
import { QUOTA_MUTANTS } from './quotas.js';
import { REVISION_MUTANTS } from './revisions.js';
import { RIGHTS_MUTANTS } from './rights.js';
import { SDK_MUTANTS } from './sdk.js';
import { SERVER_MUTANTS } from './server.js';
import { SNAPSHOT_AND_KEY_MUTANTS } from './snapshots.js';
import { THRIFTY_MUTANTS } from './thrifty.js';

export interface Mutant {
  readonly name: string;
  /** The rule that is broken, and where it comes from. */
  readonly breaks: string;
  /** Must occur exactly once in the whole product, so that no mutant has to name its file. */
  readonly original: string;
  readonly replacement: string;
  /** The workload that finds it; by default `mixed`. */
  readonly workload?: Workload;
  /** The features of `swarm` that it needs. The search runs the seeds that draw them all. */
  readonly features?: readonly string[];
  /** The faults that bring a rare bug out. The search prefers the seeds that draw many of them. */
  readonly faults?: readonly FaultKind[];
  /** With `faults`: the size of the cluster; by default three or more. */
  readonly nodes?: number;
}

export const MUTANTS: readonly Mutant[] = [
  ...CORE_MUTANTS,
  ...THRIFTY_MUTANTS,
  ...LIVENESS_MUTANTS,
  ...SERVER_MUTANTS,
  ...SNAPSHOT_AND_KEY_MUTANTS,
  ...MEMBER_MUTANTS,
  ...HISTORY_MUTANTS,
  ...KEPT_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...REVISION_MUTANTS,
  ...PLAN_MUTANTS,
  ...LOCK_MUTANTS,
  ...LIMIT_MUTANTS,
  ...RIGHTS_MUTANTS,
  ...QUOTA_MUTANTS,
  ...QUEUE_MUTANTS,
  ...SDK_MUTANTS,
  ...LIFECYCLE_MUTANTS,
  ...CLOCK_MUTANTS,
];
