/** Which keys and commands concern the rules for kept changes. */

import { isUsedByQueue } from '../api/queues.js';
import { keyRow } from './kv/key-order.js';
import { findKeepRule, findOverlappingRules, type KeepRule } from './kv/layout/kept-rows.js';
import type { Command } from './command.js';
import { keysOf, mustApplyAlone } from './commands.js';

/**
 * The leader puts at most this many independent changes under rules into one entry, since each of
 * them may copy a value of any size.
 */
export const KEPT_KEYS_PER_ENTRY = 16;

/** The rule that keeps the changes of this key. */
export function findRuleOfKey(rules: readonly KeepRule[], key: string): KeepRule | undefined {
  const rule = rules.length === 0 ? undefined : findKeepRule(rules, keyRow(key));
  return rule === undefined || isUsedByQueue(key) ? undefined : rule;
}

/** Whether the command may make a change that one of the rules keeps. */
export function needsAuthor(rules: readonly KeepRule[], command: Command): boolean {
  if (rules.length === 0 || command.op === 'claim') return false;
  if (command.op === 'delete-prefix') return findOverlappingRules(rules, keyRow(command.prefix)).length > 0;
  // A command on a range or a lease does not name its keys.
  return mustApplyAlone(command) || keysOf(command).some((key) => findRuleOfKey(rules, key) !== undefined);
}
