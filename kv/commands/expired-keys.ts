/**
 * A condition must not depend on how soon the leader deletes an expired key. So a command deletes
 * the expired keys that it names, before it looks at them.
 */

import { isTimedJobKey } from '../../api/queues.js';
import type { Command } from '../command.js';
import { partsOf } from '../compare-txn/command.js';
import { rangeContains } from '../key-order.js';
import { timeLeftMs } from '../keys/deadlines.js';
import { findKey } from '../keys/keys.js';
import type { KeyOrRange } from '../operations/operation.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

const NONE: readonly never[] = [];

export function findExpiredKeys(set: WorkingSet, command: Command): readonly string[] {
  const parts = listParts(command);
  if (parts.length === 0 || !supports(set.format, 'dates')) return NONE;
  const keys: string[] = [];
  for (const part of parts) {
    if (!('key' in part) || ('op' in part && 'id' in part && part.op !== 'enqueue')) continue;
    const { key } = part;
    // A job moves on in its turn, and a claim holds until then.
    if (timeLeftMs(findKey(set, key).header?.deadlineMs ?? 0, set) !== 0 || isTimedJobKey(key)) continue;
    // A scan reads the store, where it would still find the key.
    if (!parts.some((other) => !('key' in other) && rangeContains(other, key))) keys.push(key);
  }
  return keys;
}

/** A plain set looks at nothing. An increment and an expire check the deadline themselves. */
function listParts(command: Command): readonly KeyOrRange[] {
  if (command.op === 'set') {
    const { ifRevision, ifAbsent, ifExists, keepTtl } = command;
    return (ifRevision ?? ifAbsent ?? ifExists ?? keepTtl) === undefined ? NONE : [command];
  }
  if (command.op === 'delete') return [command];
  if (command.op === 'txn') return [...command.checks, ...command.ops];
  if (command.op !== 'compare-txn') return NONE;
  return partsOf(command).flatMap((part) => ('op' in part && part.op === 'txn' ? [] : part));
}
