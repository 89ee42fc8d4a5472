/** What defines an operation. `state-machine/operations.ts` lists all definitions. */

import type { Field, VariantOf } from '../codec/fields.js';
import type { LeaseFailure } from '../keys/leases.js';
import type { RowReads } from '../row-reads.js';
import type { StateFeature } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import { type ReadonlyWorkingSet } from '../working-set.js';
import type { KeyAccess } from './access.js';
import type {
  NamedOp,
  OpRefusal,
  OpOutcome,
  CheckFailed,
  PlainOp,
  PlainOpResult,
  KeyMissing,
} from './operation.js';
import type { KnownKeys } from './plan.js';
import { type PlannedOp } from './plan.js';
import type { TxnView } from './txn-view.js';
import { type PlanningView } from './txn-view.js';

export interface OperationDefinition<Op extends NamedOp, Refusal = OpRefusal, Outcome = OpOutcome> {
  /**
   * The feature (`state-format.ts`) that introduced it. A new operation needs a new feature, so
   * that a command with it waits until every member can read it.
   */
  readonly feature: StateFeature;
  /** Its options, each with the feature of the state that it needs. */
  readonly options?: Readonly<Record<string, { readonly feature: StateFeature }>>;
  readonly codec: Field<VariantOf<Op, 'op', Op['op']>>;
  /** It writes keys that `prepare` does not tell the view, so it runs after all that rely on it. */
  readonly runsLast?: true;
  /** The keys to fetch beforehand; by default its `key`. */
  keys?(op: Op, format?: number): readonly string[];
  /** What it reads and writes, and so the rights that its client needs. */
  access(op: Op): readonly KeyAccess[];
  /**
   * What it adds and frees, for limits and quotas. No value may become longer than it says here.
   * The state machine knows no settings, so an operation that extends a value has to carry
   * `limits.valueBytes` in a field, and to refuse a longer result.
   */
  plan(op: Op, known: KnownKeys | undefined): readonly PlannedOp[];
  /** Whether it may read values of any size. */
  readsValues?(op: Op): boolean;
  /** Converts what an older format has stored. This takes effect even if the command is refused. */
  convert?(workingSet: WorkingSet, op: Op): RowReads;
  /** Why its command must not run at all. Like `holds`, it sees the state before the command. */
  findRefusal?(
    view: PlanningView,
    op: Op,
    ops: readonly NamedOp[],
  ): RowReads<Refusal | CheckFailed | undefined>;
  /** Whether its conditions hold. */
  holds?(workingSet: ReadonlyWorkingSet, op: Op): boolean;
  /** Decides what it does after the earlier operations, and tells the view. Changes nothing. */
  prepare(
    view: PlanningView,
    op: Op,
  ): PreparedOp<Outcome> | Refusal | RowReads<PreparedOp<Outcome> | Refusal>;
}

/** An operation of this folder. */
export interface PlainOperation<Op extends PlainOp, Refusal = OpRefusal> extends OperationDefinition<
  Op,
  Refusal
> {
  /** What a transaction with checks reports of it. */
  result(outcome: OpOutcome, op: Op, format: number): PlainOpResult;
}

/** An operation whose effect is decided. */
export interface PreparedOp<Outcome = OpOutcome> {
  /** It lacks a key or a lease. Any other refusal of the command is reported before this one. */
  readonly missingPrecondition?: KeyMissing | LeaseFailure | undefined;
  /** Can't fail. Only here does an operation get the means to write. */
  execute(txn: Pick<TxnView, 'workingSet'>): Outcome | RowReads<Outcome>;
}

/** The operations that a command may have. `Refusal` has those beyond `OpRefusal`. */
export interface OperationTable<Op extends NamedOp, Refusal, Outcome = OpOutcome> {
  definitionOf(op: Op): Omit<OperationDefinition<Op, Refusal | OpRefusal, Outcome>, 'codec'>;
  /** Fetches the keys that the operations with `runsLast` are likely to write. */
  fetchLastKeys(workingSet: WorkingSet, ops: readonly Op[]): RowReads;
}
