/**
 * What the keys were at every revision, as a plain list of changes. It reads the commands of the
 * committed log itself, and shares no code with the state machine.
 */

import { commandsOf } from '../../../../state-machine/codec/batch.js';
import type { Command } from '../../../../state-machine/command.js';
import type { PurgeCommand } from '../../../../state-machine/kv/large-entries/purge.js';
import { opsOf } from '../../../../state-machine/compare-txn.js';
import { rangeOfPrefix } from '../../../../state-machine/kv/key-order.js';
import {
  etcdRevisionOf,
  indexOfRevision,
  lastEtcdRevisionOf,
} from '../../../../state-machine/kv/layout/etcd-revision.js';
import { supports } from '../../../../state-machine/kv/state-format.js';
import { FIRST_BATCH_KEYS_MAX } from '../../../../state-machine/kv/large-entries/deferred-deletes.js';
import type { Entry, Index } from '../../../../raft/entry.js';
import { HISTORY_TAIL_BYTES } from '../../../../snapshot/content/history-tail.js';
import type { ValueSettings } from '../../../../apps/testing/cluster/settings.js';

/** More than a change takes in the history, beside the value that it replaces. */
const CHANGE_BYTES_MAX = 250;

export interface Change {
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  readonly revision: Index;
  readonly etcdRevision: number;
  /** Its number within the revision, from 1. */
  n: number;
  /** The write that it replaced. */
  readonly previous: Change | undefined;
}

interface Revision {
  readonly index: Index;
  readonly changes: number;
  readonly bytes: number;
}

/** A large delete. Its changes from `first` to `end` are numbered as their keys are purged. */
interface PendingDelete {
  readonly revision: Index;
  first: number;
  readonly end: number;
  /** The keys from `next` to `endKey` are still to be visited. */
  next: string;
  readonly endKey: string;
}

export class HistoryModel {
  readonly changes: Change[] = [];
  /** The entry that upgraded the state to a format with version rows. */
  upgradedAt: Index = Infinity;
  /** The etcd revision of the latest compaction. */
  compacted = 0;
  /** The writes that have met a key before its purge. */
  earlyPurges = 0;
  #defersDeletes = false;
  #pending: PendingDelete[] = [];
  readonly #byKey = new Map<string, Change[]>();
  /** Those with changes. */
  readonly #revisions: Revision[] = [];
  readonly #retention: ValueSettings;

  constructor(retention: ValueSettings) {
    this.#retention = retention;
  }

  apply({ index, type, data }: Entry): void {
    if (type !== 'command') return;
    const before = this.changes.length;
    for (const [commandIndex, command] of commandsOf(data).entries())
      this.#execute(command, etcdRevisionOf({ revision: index, commandIndex }));
    const added = this.changes.slice(before);
    const bytes = added.reduce((sum, one) => sum + CHANGE_BYTES_MAX + (one.previous?.value?.length ?? 0), 0);
    if (added.length > 0) this.#revisions.push({ index, changes: added.length, bytes });
  }

  #execute(command: Command, at: number): void {
    for (const op of command.op === 'compare-txn' ? opsOf(command) : [command])
      if ('key' in op && this.#purgeKey(op.key)) this.earlyPurges += 1;
    if (command.op === 'upgrade') this.#defersDeletes ||= supports(command.format, 'pendingDeletes');
    if (command.op === 'purge') this.#purge(command);
    else if (command.op === 'set') this.#change(command.key, Buffer.from(command.value).toString(), at);
    else if (command.op === 'delete') this.#change(command.key, undefined, at);
    else if (command.op === 'increment')
      this.#change(command.key, String(Number(this.get(command.key, at)?.value ?? 0) + command.by), at);
    else if (command.op === 'expire') this.#change(command.key, this.get(command.key, at)?.value, at);
    else if (command.op === 'delete-prefix')
      this.#transact([{ op: 'delete', ...rangeOfPrefix(command.prefix) }], at);
    else if (command.op === 'compare-txn') this.#transact(opsOf(command), at);
    else if (command.op === 'compact' && this.upgradedAt < Infinity)
      this.compacted = Math.max(this.compacted, command.etcdRevision);
    else if (command.op === 'upgrade' && supports(command.format, 'versionRows'))
      this.upgradedAt = Math.min(this.upgradedAt, indexOfRevision(at));
  }

  /** The workload's transactions have no compares, and delete one range at most. */
  #transact(ops: ReturnType<typeof opsOf>, at: number): void {
    const named = new Set(ops.flatMap((op) => ('key' in op ? op.key : [])));
    let deferred = new Set<string>();
    let endKey = '';
    for (const op of ops) {
      if (op.op === 'set') this.#change(op.key, Buffer.from(op.value ?? []).toString(), at);
      if (op.op !== 'delete' || 'key' in op) continue;
      const { start = '', end = '' } = op;
      endKey = end;
      const inRange = [...this.#byKey.keys()].filter((key) => key >= start && key < end);
      const keys = inRange.sort().filter((key) => this.get(key, at) !== undefined);
      // The keys beyond the first ones come after all other changes of the revision.
      if (this.upgradedAt < Infinity)
        deferred = new Set(keys.filter((key) => !named.has(key)).slice(FIRST_BATCH_KEYS_MAX));
      for (const key of keys) if (!deferred.has(key)) this.#change(key, undefined, at);
    }
    const first = this.changes.length;
    for (const key of deferred) this.#change(key, undefined, at);
    const [next] = deferred;
    if (next !== undefined && this.#defersDeletes)
      this.#pending.push({ revision: indexOfRevision(at), first, end: this.changes.length, next, endKey });
  }

  /** A purge visits the next stored keys, be they deleted or set again. */
  #purge({ revision, rowsMax }: PurgeCommand): void {
    const pending = this.#pending.find((one) => one.revision === revision);
    if (pending === undefined) return;
    const unpurged = this.#pending.flatMap(({ first, end }) => this.changes.slice(first, end));
    const stored = [...unpurged, ...this.list('', Infinity)]
      .map(({ key }) => key)
      .filter((key) => key >= pending.next && key < pending.endKey)
      .sort();
    for (const key of stored.slice(0, rowsMax)) this.#purgeKey(key);
    const next = stored[rowsMax];
    if (next === undefined) this.#pending = this.#pending.filter((one) => one !== pending);
    else pending.next = next;
  }

  /** Gives the key's deletion the next number, if it has none yet. */
  #purgeKey(key: string): boolean {
    for (const pending of this.#pending) {
      const unpurged = this.changes.slice(pending.first, pending.end);
      const [head] = unpurged;
      const change = unpurged.find((one) => one.key === key);
      if (head === undefined || change === undefined) continue;
      const { n } = head;
      for (const [at, one] of [change, ...unpurged.filter((other) => other !== change)].entries()) {
        one.n = n + at;
        this.changes[pending.first + at] = one;
      }
      pending.first += 1;
      return true;
    }
    return false;
  }

  #change(key: string, value: string | undefined, etcdRevision: number): void {
    const previous = this.get(key, etcdRevision);
    if (value === undefined && previous === undefined) return;
    const revision = indexOfRevision(etcdRevision);
    const last = this.changes.at(-1);
    const n = last?.revision === revision ? last.n + 1 : 1;
    const change = { key, value, revision, etcdRevision, n, previous };
    this.changes.push(change);
    this.#byKey.set(key, [...this.changesOf(key), change]);
  }

  /** The oldest first. */
  changesOf(key: string): readonly Change[] {
    return this.#byKey.get(key) ?? [];
  }

  countChanges(revision: Index): number | undefined {
    return this.#revisions.findLast(({ index }) => index === revision)?.changes;
  }

  /** The write that a key had at an etcd revision. */
  get(key: string, at: number): Change | undefined {
    const change = this.changesOf(key).findLast(({ etcdRevision }) => etcdRevision <= at);
    return change?.value === undefined ? undefined : change;
  }

  /** In the order of the keys. */
  list(prefix: string, at: number): Change[] {
    const keys = [...this.#byKey.keys()].filter((key) => key.startsWith(prefix));
    return keys.sort().flatMap((key) => this.get(key, at) ?? []);
  }

  /** Whether a node may lack the state at this etcd revision. */
  mayLackState(at: number): boolean {
    return this.#mayLackAfter(at, at < this.compacted);
  }

  /** Whether a node may lack a change from this etcd revision on, or the version that it ended. */
  mayLackChanges(from: number): boolean {
    return this.#mayLackAfter(from - 1, from < this.compacted);
  }

  #mayLackAfter(at: number, isCompacted: boolean): boolean {
    const needed = this.#revisions.filter(({ index }) => lastEtcdRevisionOf(index) > at);
    const [oldest] = needed;
    if (oldest === undefined) return isCompacted || this.upgradedAt > indexOfRevision(at);
    if (isCompacted || indexOfRevision(at) <= this.upgradedAt) return true;
    const { historyRevisions = Infinity, historyBytes } = this.#retention;
    const bytes = needed.reduce((sum, revision) => sum + revision.bytes, 0);
    return needed.length > historyRevisions || bytes > Math.min(historyBytes, HISTORY_TAIL_BYTES);
  }
}
