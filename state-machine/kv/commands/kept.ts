/** The commands for kept changes: set or remove a keep rule, trim its changes, and erase values. */

import { HISTORY_RULES_MAX, HISTORY_RULE_DEFAULTS } from '../../../api/types/history.js';
import { decode, encode } from '../codec/fields.js';
import { currentOrigin } from '../keys/note-change.js';
import { readRefs, storeChanges, trimRule, updateRule } from '../kept/store-changes.js';
import { keyOfRow, keyRow } from '../key-order.js';
import type { RemovalResult } from '../keys/expiry.js';
import { recordOf } from '../keys/keys.js';
import { fetchRows } from '../keys/reads.js';
import { encodeErasure, erasureRow } from '../layout/erasure-rows.js';
import { etcdRevisionOf } from '../layout/etcd-revision.js';
import {
  KEPT_CHANGE,
  KEPT_REFS,
  findKeepRule,
  findOverlappingRules,
  keptChangeRow,
  keptRefsRow,
  keptValueRow,
} from '../layout/kept-rows.js';
import { identifyRecord } from '../layout/records.js';
import type { RowReads } from '../row-reads.js';
import { encodeCount } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import { AUTH_REVISION_ROW } from './auth-rows.js';

/** An omitted limit keeps its current value, or gets its default if the rule is new. */
export interface KeepLimits {
  readonly prefix: string;
  readonly changesMax?: number | undefined;
  readonly bytesMax?: number | undefined;
}

export type KeptCommand =
  | ({ readonly op: 'set-keep-rule' } & KeepLimits)
  | { readonly op: 'remove-keep-rule'; readonly prefix: string }
  | { readonly op: 'erase-kept'; readonly key: string }
  /** Drops the oldest changes of a rule that is too large, or was removed. */
  | { readonly op: 'trim-kept'; readonly changesMax: number };

export type KeepRuleResult =
  | { readonly status: 'set'; readonly revision: number }
  /** `prefix` is the prefix of the existing rule that the new one would overlap. */
  | { readonly status: 'rule-overlaps'; readonly prefix: string }
  | { readonly status: 'rules-full' };

export function setKeepRule(workingSet: WorkingSet, limits: KeepLimits): KeepRuleResult {
  const { revision, keepRules } = workingSet;
  const prefixRow = keyRow(limits.prefix);
  const [found] = findOverlappingRules(keepRules, prefixRow);
  const before = found ?? HISTORY_RULE_DEFAULTS;
  const { changesMax = before.changesMax, bytesMax = before.bytesMax } = limits;
  if (found !== undefined) {
    if (found.prefixRow !== prefixRow) return { status: 'rule-overlaps', prefix: keyOfRow(found.prefixRow) };
    updateRule(workingSet, found, () => ({ changesMax, bytesMax }));
    return { status: 'set', revision };
  }
  if (keepRules.filter(({ isRemoved }) => isRemoved !== true).length >= HISTORY_RULES_MAX)
    return { status: 'rules-full' };
  const rule = { id: revision, prefixRow, changesMax, bytesMax, changes: 0, bytes: 0, first: 0, next: 0 };
  workingSet.keepRules = [...keepRules, rule];
  // A node that hasn't applied the rule yet sends writes without an author. Raising the auth
  // revision makes the state machine refuse those writes, so the node proposes them again.
  workingSet.put(AUTH_REVISION_ROW, encodeCount(revision));
  return { status: 'set', revision };
}

/**
 * Removes a rule. Its kept changes are hidden immediately, and `trimKept` deletes their rows later.
 */
export function removeKeepRule(workingSet: WorkingSet, prefix: string): RemovalResult {
  const rule = findKeepRule(workingSet.keepRules, keyRow(prefix));
  if (rule?.prefixRow !== keyRow(prefix)) return { status: 'expired', count: 0 };
  updateRule(workingSet, rule, () => ({ isRemoved: true }));
  return { status: 'expired', count: 1 };
}

export function* trimKept(workingSet: WorkingSet, changesMax: number): RowReads<RemovalResult> {
  let count = 0;
  for (const rule of workingSet.keepRules) count += yield* trimRule(workingSet, rule, changesMax - count);
  return { status: 'expired', count };
}

/** Hides all versions of a key but the current one in this node's history. */
function appendErasure(workingSet: WorkingSet, key: string): void {
  const now = etcdRevisionOf(workingSet);
  const current = workingSet.get(keyRow(key));
  const { etcdRevision, changeIndex } =
    current === undefined ? { etcdRevision: now, changeIndex: 0 } : identifyRecord(current);
  const origin = currentOrigin(workingSet);
  workingSet.append(erasureRow(now), encodeErasure({ key, etcdRevision, changeIndex, origin }));
  workingSet.erasedKeys.push(key);
}

/** Deletes a key's kept values, and records in each affected change who erased the value. */
export function* eraseKept(workingSet: WorkingSet, key: string): RowReads<RemovalResult> {
  if (supports(workingSet.format, 'erasures')) appendErasure(workingSet, key);
  const rule = findKeepRule(workingSet.keepRules, keyRow(key));
  if (rule === undefined) return { status: 'expired', count: 0 };
  // If the key had expired or was waiting to be purged, this entry has just removed it. Store that
  // change first, so that its value is erased too.
  yield* storeChanges(workingSet);
  yield* fetchRows(workingSet, [keptRefsRow(rule, key)]);
  const refs = [...readRefs(workingSet, rule, key)];
  yield* fetchRows(
    workingSet,
    refs.map(({ number }) => keptChangeRow(rule, number)),
  );
  let count = 0;
  for (const [at, { number, bytes }] of refs.entries()) {
    const change = decode(KEPT_CHANGE, recordOf(workingSet, keptChangeRow(rule, number)));
    if (change.replaced === undefined || change.erased !== undefined) continue;
    const record = encode(KEPT_CHANGE, { ...change, hasValue: false, erased: currentOrigin(workingSet) });
    workingSet.put(keptChangeRow(rule, number), record);
    workingSet.delete(keptValueRow(rule, number));
    updateRule(workingSet, rule, (now) => ({ bytes: now.bytes - bytes + record.length }));
    refs[at] = { number, bytes: record.length };
    count += 1;
  }
  if (count > 0) workingSet.put(keptRefsRow(rule, key), encode(KEPT_REFS, refs));
  return { status: 'expired', count };
}
