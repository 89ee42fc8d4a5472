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
   * The feature (`state-format.ts`) that introduced the operation. A new operation needs a new
   * feature, so that it isn't proposed until every member can read it.
   */
  readonly feature: StateFeature;
  /** The operation's options, each with the state feature that it needs. */
  readonly options?: Readonly<Record<string, { readonly feature: StateFeature }>>;
  readonly codec: Field<VariantOf<Op, 'op', Op['op']>>;
  /**
   * Set if the operation writes keys that `prepare` doesn't record in the view. It then runs after
   * all operations that rely on the view.
   */
  readonly runsLast?: true;
  /** The keys to fetch beforehand; by default its `key`. */
  keys?(op: Op, format?: number): readonly string[];
  /** The keys that the operation reads and writes, which determine the rights its client needs. */
  access(op: Op): readonly KeyAccess[];
  /**
   * The writes that the operation may make, for checking limits and quotas. No value may end up
   * longer than planned. The state machine can't read settings, so an operation that extends a
   * value must carry `limits.valueBytes` in a field and refuse a longer result.
   */
  plan(op: Op, known: KnownKeys | undefined): readonly PlannedOp[];
  /** Whether it may read values of any size. */
  readsValues?(op: Op): boolean;
  /** Converts what an older format has stored. This takes effect even if the command is refused. */
  convert?(workingSet: WorkingSet, op: Op): RowReads;
  /** Returns a reason to refuse the whole command, if any. It sees the state before the command. */
  findRefusal?(
    view: PlanningView,
    op: Op,
    ops: readonly NamedOp[],
  ): RowReads<Refusal | CheckFailed | undefined>;
  /** Whether its conditions hold. */
  holds?(workingSet: ReadonlyWorkingSet, op: Op): boolean;
  /**
   * Decides the operation's effect, given the earlier operations, and records it in the view. It
   * doesn't change the working set.
   */
  prepare(
    view: PlanningView,
    op: Op,
  ): PreparedOp<Outcome> | Refusal | RowReads<PreparedOp<Outcome> | Refusal>;
}

/** An operation on plain keys, as opposed to a queue operation. */
export interface PlainOperation<Op extends PlainOp, Refusal = OpRefusal> extends OperationDefinition<
  Op,
  Refusal
> {
  /** Converts the outcome to the result that a transaction with checks returns. */
  result(outcome: OpOutcome, op: Op, format: number): PlainOpResult;
}

/** An operation whose effect is decided. */
export interface PreparedOp<Outcome = OpOutcome> {
  /**
   * Set if a required key or lease is missing. Any other refusal of the command takes precedence.
   */
  readonly missingPrecondition?: KeyMissing | LeaseFailure | undefined;
  /** Performs the operation, and can't fail. Only this method gets a writable working set. */
  execute(txn: Pick<TxnView, 'workingSet'>): Outcome | RowReads<Outcome>;
}

/** The operations that a command may contain. `Refusal` is their refusals beyond `OpRefusal`. */
export interface OperationTable<Op extends NamedOp, Refusal, Outcome = OpOutcome> {
  definitionOf(op: Op): Omit<OperationDefinition<Op, Refusal | OpRefusal, Outcome>, 'codec'>;
  /** Fetches the keys that the operations with `runsLast` are likely to write. */
  fetchLastKeys(workingSet: WorkingSet, ops: readonly Op[]): RowReads;
}
