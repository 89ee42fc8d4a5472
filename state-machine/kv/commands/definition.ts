/** What defines a command. `state-machine/commands.ts` lists all definitions. */

import type { Field } from '../codec/fields.js';
import type { KeyOrder } from '../key-order.js';
import type { SessionTag } from '../layout/session-rows.js';
import type { Access } from '../operations/access.js';
import type { KeyOrRange } from '../operations/operation.js';
import type { KnownKeys } from '../operations/plan.js';
import { type PlannedOp } from '../operations/plan.js';
import type { RowReads } from '../row-reads.js';
import type { Row } from '../rows.js';
import type { StateFeature } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

/** What the store knows of a command, which may also be one of a layer above. */
export interface NamedCommand {
  readonly op: string;
  readonly session?: SessionTag;
}

/** Where a command is applied. The ids that it chooses for new keys depend on that. */
export interface ApplyPoint {
  readonly revision: number;
  readonly order: KeyOrder;
  readonly format: number;
  /** The ids that earlier commands of the entry are likely to choose. `rowsOfOps` adds to it. */
  idCount: number;
}

/** How a command is encoded. Some also have a first, shorter layout. */
export interface Layout<C extends NamedCommand> {
  /**
   * The feature (`state-format.ts`) that introduced it. A new command needs a new feature, so that
   * it waits until every member can read it.
   */
  readonly feature: StateFeature;
  /** The state format that its options and operations need, if some were introduced later. */
  formatOfOptions?(command: C): number;
  /** Its body. A `session` in it makes the command apply exactly once. */
  readonly codec: Field<Omit<C, 'op'>>;
}

export interface CommandDefinition<C extends NamedCommand, Result> extends Layout<C> {
  /** Its `op` byte. 8 and 12 were used by earlier releases; 11 is a batch of writes. */
  readonly code: number;
  /** The keys that it names. Their records are fetched beforehand, perhaps without the values. */
  keys?(command: C, format?: number): readonly string[];
  /** Further rows to fetch beforehand. Before format 5, only their first bytes may be fetched. */
  rows?(command: C, at: ApplyPoint): readonly Row[];
  /** The keys and ranges that it looks at. Named keys that have expired are deleted beforehand. */
  inspects?(command: C, format: number): readonly KeyOrRange[];
  /** If it sets keys: its writes, for limits and quotas. Only one of the branches is executed. */
  branches?(command: C, known?: KnownKeys): readonly (readonly PlannedOp[])[];
  /** It needs a batch of its own: it scans, or changes how rows are read. */
  isAlone?(command: C): boolean;
  /** An exception to `isAlone`: the command may be part of the batch that has this working set. */
  mayShare?(workingSet: WorkingSet, command: C): boolean;
  /** What it does. If it reads more than `keys` and `rows`, it is a generator (`row-reads.ts`). */
  apply(workingSet: WorkingSet, command: C): Result | RowReads<Result>;
  /** What a session keeps of its result, if not all. */
  condense?(workingSet: WorkingSet, result: Result): Result;
  /** The answer to a retry, from what the session has kept. */
  restore?(workingSet: WorkingSet, command: C, kept: Result): RowReads<Result>;
}

/** A command that clients send to change keys. */
export interface UpdateDefinition<C extends NamedCommand, Result> extends CommandDefinition<C, Result> {
  /** What it reads and writes, and so the rights that its client needs. */
  access(command: C): Access;
}

export const always = (): boolean => true;
