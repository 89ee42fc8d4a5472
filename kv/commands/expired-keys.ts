/**
 * A condition must not depend on how soon the leader deletes an expired key. So a command deletes
 * the expired keys that it names, before it looks at them.
 */

import { permitKeys } from '../../api/types/locks.js';
import type { Command } from '../command.js';
import { partsOf } from '../compare-txn/command.js';
import { rangeContains } from '../key-order.js';
import { hasPassed } from '../keys/deadlines.js';
import { endsAtDeadline } from '../keys/expiry.js';
import { findKey } from '../keys/keys.js';
import type { KeyOrRange } from '../operations/operation.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

const NONE: readonly never[] = [];

export function findExpiredKeys(set: WorkingSet, command: Command): readonly string[] {
  const parts = listParts(command, set.format);
  if (parts.length === 0 || !supports(set.format, 'dates')) return NONE;
  const keys: string[] = [];
  for (const part of parts) {
    if (!('key' in part) || ('op' in part && 'id' in part && part.op !== 'enqueue')) continue;
    const { key } = part;
    if (!hasPassed(findKey(set, key).header?.deadlineMs ?? 0, set) || !endsAtDeadline(key)) continue;
    if (!parts.some((other) => wouldFind(other, key, set.format))) keys.push(key);
  }
  return keys;
}

/** Whether a scan, which reads the store, would find the expired key even after its deletion. */
function wouldFind(part: KeyOrRange, key: string, format: number): boolean {
  return !supports(format, 'liveRanges') && !('key' in part) && rangeContains(part, key);
}

/** A plain set looks at nothing. An increment and an expire check the deadline themselves. */
function listParts(command: Command, format: number): readonly KeyOrRange[] {
  if (command.op === 'set') {
    const { ifRevision, ifAbsent, ifExists, keepTtl } = command;
    return (ifRevision ?? ifAbsent ?? ifExists ?? keepTtl) === undefined ? NONE : [command];
  }
  if (command.op === 'delete') return [command];
  if (command.op === 'lock' || command.op === 'unlock')
    return supports(format, 'liveRanges') ? permitKeys(command).map((key) => ({ key })) : NONE;
  if (command.op === 'txn') return [...command.checks, ...command.ops];
  if (command.op !== 'compare-txn') return NONE;
  return partsOf(command).flatMap((part) => ('op' in part && part.op === 'txn' ? [] : part));
}
