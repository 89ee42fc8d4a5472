/** The commands for kept changes: they set and remove rules, trim them, and erase values. */

import { HISTORY_RULES_MAX, HISTORY_RULE_DEFAULTS } from '../../../api/types/history.js';
import { decode, encode } from '../codec/fields.js';
import { currentOrigin } from '../keys/note-change.js';
import { readRefs, storeChanges, trimRule, updateRule } from '../kept/store-changes.js';
import { keyOfRow, keyRow } from '../key-order.js';
import type { RemovalResult } from '../keys/expiry.js';
import { recordOf } from '../keys/keys.js';
import { fetchRows } from '../keys/reads.js';
import {
  KEPT_CHANGE,
  KEPT_REFS,
  findKeepRule,
  findOverlappingRules,
  keptChangeRow,
  keptRefsRow,
  keptValueRow,
} from '../layout/kept-rows.js';
import type { Reading } from '../reading.js';
import { encodeCount } from '../rows.js';
import type { WorkingSet } from '../working-set.js';
import { AUTH_REVISION_ROW } from './auth-rows.js';

/** An absent limit stays as it is, or has its default in a new rule. */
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
  /** `prefix` is that of the other rule. */
  | { readonly status: 'rule-overlaps'; readonly prefix: string }
  | { readonly status: 'rules-full' };

export function setKeepRule(set: WorkingSet, limits: KeepLimits): KeepRuleResult {
  const { revision, keepRules } = set;
  const prefixRow = keyRow(limits.prefix);
  const [found] = findOverlappingRules(keepRules, prefixRow);
  const before = found ?? HISTORY_RULE_DEFAULTS;
  const { changesMax = before.changesMax, bytesMax = before.bytesMax } = limits;
  if (found !== undefined) {
    if (found.prefixRow !== prefixRow) return { status: 'rule-overlaps', prefix: keyOfRow(found.prefixRow) };
    updateRule(set, found, () => ({ changesMax, bytesMax }));
    return { status: 'set', revision };
  }
  if (keepRules.filter(({ isRemoved }) => isRemoved !== true).length >= HISTORY_RULES_MAX)
    return { status: 'rules-full' };
  const rule = { id: revision, prefixRow, changesMax, bytesMax, changes: 0, bytes: 0, first: 0, next: 0 };
  set.keepRules = [...keepRules, rule];
  // A node that lacks the rule names no authors. This has its writes refused, and proposed again.
  set.put(AUTH_REVISION_ROW, encodeCount(revision));
  return { status: 'set', revision };
}

/** Its changes are hidden at once, and `trimKept` drops their rows. */
export function removeKeepRule(set: WorkingSet, prefix: string): RemovalResult {
  const rule = findKeepRule(set.keepRules, keyRow(prefix));
  if (rule?.prefixRow !== keyRow(prefix)) return { status: 'expired', count: 0 };
  updateRule(set, rule, () => ({ isRemoved: true }));
  return { status: 'expired', count: 1 };
}

export function* trimKept(set: WorkingSet, changesMax: number): Reading<RemovalResult> {
  let count = 0;
  for (const rule of set.keepRules) count += yield* trimRule(set, rule, changesMax - count);
  return { status: 'expired', count };
}

/** Deletes the kept values of a key, and notes in each of their changes who did that. */
export function* eraseKept(set: WorkingSet, key: string): Reading<RemovalResult> {
  const rule = findKeepRule(set.keepRules, keyRow(key));
  if (rule === undefined) return { status: 'expired', count: 0 };
  // If the key had expired or awaited its purge, this entry has just removed its last value.
  yield* storeChanges(set);
  yield* fetchRows(set, [keptRefsRow(rule, key)]);
  const refs = [...readRefs(set, rule, key)];
  yield* fetchRows(
    set,
    refs.map(({ number }) => keptChangeRow(rule, number)),
  );
  let count = 0;
  for (const [at, { number, bytes }] of refs.entries()) {
    const change = decode(KEPT_CHANGE, recordOf(set, keptChangeRow(rule, number)));
    if (change.replaced === undefined || change.erased !== undefined) continue;
    const record = encode(KEPT_CHANGE, { ...change, hasValue: false, erased: currentOrigin(set) });
    set.put(keptChangeRow(rule, number), record);
    set.delete(keptValueRow(rule, number));
    updateRule(set, rule, (now) => ({ bytes: now.bytes - bytes + record.length }));
    refs[at] = { number, bytes: record.length };
    count += 1;
  }
  if (count > 0) set.put(keptRefsRow(rule, key), encode(KEPT_REFS, refs));
  return { status: 'expired', count };
}
