/** Distinguishes entries written for clients from the cluster's own maintenance entries. */

import type { Entry } from '../raft/entry.js';
import { commandsOf } from '../state-machine/codec/batch.js';
import type { Command } from '../state-machine/command.js';

/** Commands that a node proposes on its own. */
const MAINTENANCE_OPS: ReadonlySet<Command['op']> = new Set([
  'mark',
  'attest',
  'trim-history',
  'expire-keys',
  'expire-sessions',
  'purge',
  'upgrade',
  'keep-previous',
  'wall-clock',
  'record-archive',
]);

export function isClientCommand({ type, data }: Entry): boolean {
  return type === 'command' && commandsOf(data).some((command) => !isMaintenance(command));
}

function isMaintenance(command: Command): boolean {
  return MAINTENANCE_OPS.has(command.op) || (command.op === 'end-lease' && command.isExpired);
}
