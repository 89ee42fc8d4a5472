/** What defines an operation on keys. `table.ts` has one definition for each. */

import type { Field, VariantOf } from '../codec/fields.js';
import type { TxnOpResult } from '../command.js';
import type { Reading } from '../reads.js';
import type { StateFeature } from '../state-format.js';
import type { ReadonlyWorkingSet } from '../working-set.js';
import type { KeyAccess } from './access.js';
import type { CheckFailed, KeyMissing, KeyOp, LeaseFailure, OpOutcome, OpRefusal } from './operation.js';
import type { KnownKeys, PlannedOp } from './plan.js';
import type { TxnView, PlanningView } from './txn-view.js';

export interface OperationDefinition<Op extends KeyOp> {
  /** Its options in `api/write-options.ts`. */
  readonly options?: Readonly<Record<string, { readonly feature: StateFeature }>>;
  readonly codec: Field<VariantOf<Op, 'op', Op['op']>>;
  /** It writes keys that `prepare` does not tell the view, so it runs after all that rely on it. */
  readonly runsLast?: true;
  /** The keys to fetch beforehand; by default its `key`. */
  keys?(op: Op, format?: number): readonly string[];
  /** What it reads and writes, and so the rights that its client needs. */
  access(op: Op): readonly KeyAccess[];
  /** What it adds and frees, for limits and quotas. */
  plan(op: Op, known: KnownKeys | undefined): readonly PlannedOp[];
  /** Whether it may read values of any size. */
  readsValues?(op: Op): boolean;
  /** Why its command must not run at all. Like `holds`, it sees the state before the command. */
  findRefusal?(
    view: PlanningView,
    op: Op,
    ops: readonly KeyOp[],
  ): Reading<OpRefusal | CheckFailed | undefined> | undefined;
  /** Whether its conditions hold. */
  holds?(set: ReadonlyWorkingSet, op: Op): boolean;
  /** Decides what it does after the earlier operations, and tells the view. Changes nothing. */
  prepare(view: PlanningView, op: Op): Step | OpRefusal | Reading<Step | OpRefusal>;
  /** What a lone call, or a transaction with checks, reports of it. */
  result(outcome: OpOutcome, op: Op, format: number): TxnOpResult;
}

/** An operation that is decided. */
export interface Step {
  /** It lacks a key or a lease. Any other refusal of the command is reported before this one. */
  readonly lack?: KeyMissing | LeaseFailure | undefined;
  /** Can't fail. Only here does an operation get the means to write. */
  execute(txn: Pick<TxnView, 'set' | 'jobs'>): OpOutcome | Reading<OpOutcome>;
}
