/** The writes of a command, for checking size limits and quotas before it is proposed. */

import type { SetOp } from './kv/operations/operation.js';
import type { KnownKeys, PlannedOp } from './kv/operations/plan.js';
import type { Command } from './command.js';
import { definitionOf } from './commands.js';

/** The operations of a command that sets keys, by branch; only one branch is executed. */
export function branchesOf(command: Command, known?: KnownKeys): readonly (readonly PlannedOp[])[] {
  return definitionOf(command).branches?.(command, known) ?? [];
}

/** The sets of all branches for which a limit may refuse the command. */
export function listRequiredSets(command: Command, known?: KnownKeys): readonly SetOp[] {
  const sets: SetOp[] = [];
  for (const ops of branchesOf(command, known))
    for (const op of ops) if (op.op === 'set' && op.ifRoom !== true) sets.push(op);
  return sets;
}

export function sizeOf(key: string, valueBytes: number): number {
  return Buffer.byteLength(key) + valueBytes;
}
