/** All commands, one row each. The rows in this file are those that consist of operations. */

import { TXN_CHECKS_MAX, TXN_OPS_MAX } from '../api/limits.js';
import { KEY, PRESENT, concat, list, rest, struct, VALUE } from './kv/codec/fields.js';
import { CHECK, FLAG_SESSION, SESSION, TAGGED } from './kv/commands/bodies.js';
import type { SetCommand } from './kv/commands/command.js';
import {
  always,
  type Layout,
  type ApplyPoint,
  type UpdateDefinition,
  type CommandDefinition,
} from './kv/commands/definition.js';
import {
  applyDeletePrefix,
  applyExpire,
  applyIncrement,
  applyWrite,
  listInspectedKey,
  condenseWrite,
  executeAlone,
} from './kv/commands/single-operation.js';
import { STORE_COMMANDS, keyOf } from './kv/commands/table.js';
import { REVISION_ROW } from './kv/layout/etcd-revision.js';
import type { Access } from './kv/operations/access.js';
import { NAMED_KEY, optionsField } from './kv/operations/codec.js';
import { isRange, type CheckFailed } from './kv/operations/operation.js';
import type { KnownKeys } from './kv/operations/plan.js';
import { FIRST_FORMAT, supports } from './kv/state-format.js';
import { ENQUEUE } from './queues/codec.js';
import { formatOfSchedule } from './queues/plain-writes.js';
import { QUEUE_COMMANDS } from './queues/commands.js';
import { toEnqueueOps, toEnqueueResult } from './queues/enqueue.js';
import { accessOfQueue } from './queues/layout.js';
import { formatOfValue } from './queues/older-formats/newer-fields.js';
import {
  hasHeaderSession,
  type Command,
  type CommandResult,
  type ResultOf,
  type Update,
  type TxnCommand,
} from './command.js';
import {
  comparesCount,
  comparesOf,
  opsOf,
  partsOf,
  type Branches,
  type CompareTxnCommand,
  type ExpiryBacklog,
} from './compare-txn.js';
import { findFirstLayout } from './first-layouts.js';
import type { KeyOp, TxnRefusal } from './operation.js';
import {
  OPERATION,
  OP_CODECS,
  accessOfOps,
  formatOfOps,
  keysOfPart,
  rowsOfOps,
  planBranch,
  ALL_OPERATIONS,
} from './operations.js';
import { applyCompareTxn } from './transactions/apply-compare-txn.js';
import { applyTxn } from './transactions/apply-txn.js';
import { COMPARE_TXN } from './transactions/compare-txn-codec.js';

type Outcome<C extends Update> =
  | ResultOf<C>
  | TxnRefusal
  | (C extends Branches ? CheckFailed | ExpiryBacklog : never);

type Definitions = {
  readonly [C in Command as C['op']]: C extends Update
    ? UpdateDefinition<C, Outcome<C>>
    : CommandDefinition<C, CommandResult>;
};

/**
 * The traits that a command gets from its operations (`operations.ts`). It must still name its own
 * `feature`.
 */
function consistsOf<C>(listOps: (command: C) => readonly KeyOp[]) {
  return {
    formatOfOptions: (command: C) => formatOfOps(listOps(command)),
    rows: (command: C, at: ApplyPoint) => rowsOfOps(listOps(command), at),
    branches: (command: C, known?: KnownKeys) => [planBranch(listOps(command), known)],
    access: (command: C) => accessOfOps(listOps(command)),
  };
}

/** An operation on an existing job does not look at its `key`, which is that of the queue. */
const inspectsKey = (op: KeyOp): boolean => op.op === 'enqueue' || !('id' in op);

const LONE = { ...consistsOf((op: KeyOp) => [op]), keys: keysOfPart };
const KEY_AND_VALUE = struct<Pick<SetCommand, 'key' | 'value'>>({ key: KEY, value: VALUE });

export const COMMANDS: Definitions = {
  ...STORE_COMMANDS,
  ...QUEUE_COMMANDS,
  set: {
    ...LONE,
    code: 1,
    feature: 'operations',
    codec: concat(TAGGED, concat(optionsField('set'), KEY_AND_VALUE)),
    inspects: listInspectedKey,
    apply: (workingSet, write) => applyWrite(ALL_OPERATIONS, workingSet, write),
    condense: condenseWrite,
  },
  delete: {
    ...LONE,
    code: 2,
    feature: 'operations',
    codec: concat(TAGGED, concat(optionsField('delete'), NAMED_KEY)),
    inspects: (write) => [write],
    apply: (workingSet, write) => applyWrite(ALL_OPERATIONS, workingSet, write),
    condense: condenseWrite,
  },
  txn: {
    ...consistsOf(({ ops }: TxnCommand) => ops),
    code: 6,
    feature: 'operations',
    codec: struct({
      session: [FLAG_SESSION, SESSION],
      checks: list(CHECK, TXN_CHECKS_MAX),
      ops: rest(OPERATION, TXN_OPS_MAX),
    }),
    keys: ({ checks, ops }, format) => {
      const keys = checks.map(keyOf);
      for (const op of ops) keys.push(...keysOfPart(op, format));
      return keys;
    },
    inspects: ({ checks, ops }) => [...checks, ...ops.filter(inspectsKey)],
    isAlone: ({ ops }) => ops.some(isRange),
    access: ({ checks, ops }) => accessOfOps(ops, checks),
    apply: applyTxn,
  },
  'delete-prefix': {
    code: 7,
    feature: 'base',
    codec: struct({ session: [FLAG_SESSION, SESSION], prefix: KEY }),
    isAlone: always,
    access: ({ prefix }) => ({ keys: [{ right: 'write', prefix }], leases: [] }),
    apply: (workingSet, command) => applyDeletePrefix(ALL_OPERATIONS, workingSet, command),
  },
  'compare-txn': {
    ...consistsOf(opsOf),
    code: 22,
    feature: 'operations',
    codec: concat(
      struct<Pick<CompareTxnCommand, 'session' | 'skipsExpired'>>({
        session: [FLAG_SESSION, SESSION],
        skipsExpired: [1, PRESENT],
      }),
      COMPARE_TXN,
    ),
    formatOfOptions: (txn) =>
      Math.max(
        formatOfOps(opsOf(txn)),
        FIRST_FORMAT[comparesCount(txn) ? 'countCompare' : 'base'],
        FIRST_FORMAT[txn.skipsExpired === true ? 'rangeExpiry' : 'base'],
      ),
    keys: (txn, format) => partsOf(txn).flatMap((part) => ('key' in part ? keysOfPart(part, format) : [])),
    rows: (txn, at) => [REVISION_ROW, ...rowsOfOps(opsOf(txn), at)],
    inspects: (txn) =>
      partsOf(txn).flatMap((part) =>
        !('op' in part) || (part.op !== 'txn' && inspectsKey(part)) ? part : [],
      ),
    branches: (txn, known) => [txn.then, txn.else].map((ops) => planBranch(ops, known)),
    isAlone: (txn) => comparesOf(txn).some(isRange) || opsOf(txn).some(isRange),
    access: (txn) => accessOfOps(opsOf(txn), comparesOf(txn)),
    apply: applyCompareTxn,
  },
  increment: {
    ...LONE,
    code: 31,
    feature: 'operations',
    codec: concat(TAGGED, OP_CODECS.increment),
    inspects: (command, format) => (supports(format, 'everyExpiry') ? [command] : []),
    apply: (workingSet, command) => applyIncrement(ALL_OPERATIONS, workingSet, command),
  },
  expire: {
    ...LONE,
    code: 33,
    feature: 'operations',
    codec: concat(TAGGED, OP_CODECS.expire),
    apply: (workingSet, command) => applyExpire(ALL_OPERATIONS, workingSet, command),
  },
  enqueue: {
    ...consistsOf(toEnqueueOps),
    code: 50,
    feature: 'operations',
    codec: ENQUEUE,
    keys: ({ key }) => [key],
    access: ({ key }) => accessOfQueue(key),
    apply: (workingSet, command) =>
      executeAlone(ALL_OPERATIONS, workingSet, toEnqueueOps(command), (outcomes) =>
        toEnqueueResult(workingSet, outcomes),
      ),
  },
};

export function definitionOf({ op }: Command): CommandDefinition<Command, CommandResult> {
  return COMMANDS[op];
}

export function accessOf(update: Update): Access {
  const definition: UpdateDefinition<Update, CommandResult> = COMMANDS[update.op];
  return definition.access(update);
}

/** The oldest layout that can express the command. */
export function chooseLayout(command: Command): Layout<Command> {
  return findFirstLayout(command) ?? definitionOf(command);
}

/** The format that the state must have before the command is proposed. */
export function formatOf(command: Command): number {
  const layout = chooseLayout(command);
  const header = hasHeaderSession(command) ? FIRST_FORMAT.headerSession : FIRST_FORMAT.base;
  const parts =
    command.op === 'compare-txn' ? opsOf(command) : command.op === 'txn' ? command.ops : [command];
  const values = parts.flatMap((part) => {
    if (part.op === 'call') return formatOfOps([{ op: 'enqueue', ...part.child }]);
    return part.op === 'set' ? [formatOfValue(part), formatOfSchedule(part)] : [];
  });
  const options = layout.formatOfOptions?.(command) ?? FIRST_FORMAT.base;
  return Math.max(FIRST_FORMAT[layout.feature], header, options, ...values);
}

/** Whether the command must be the only one of its batch, unless it `mayShare`. */
export function mustApplyAlone(command: Command): boolean {
  return definitionOf(command).isAlone?.(command) === true;
}

/** The keys that the command names: in a state of this format, or else in any. */
export function keysOf(command: Command, format?: number): readonly string[] {
  return definitionOf(command).keys?.(command, format) ?? [];
}
