/**
 * Follows the committed entries: who has each key of a lock, and who waits. It keeps queues of its
 * own, and checks every handover against them.
 */

import {
  PLACE_MS_MAX,
  decodeLockHolder,
  encodeLockValue,
  permitKeys,
} from '../../../../../api/types/locks.js';
import type { LockCommand, UnlockCommand } from '../../../../../state-machine/kv/commands/command.js';
import { AUTH_REVISION_ROW } from '../../../../../state-machine/kv/commands/auth-rows.js';
import { keyRow } from '../../../../../state-machine/kv/key-order.js';
import { decodeHeader } from '../../../../../state-machine/kv/layout/records.js';
import { CLOCK_ROW, decodeCount, decodeTime } from '../../../../../state-machine/kv/rows.js';
import type { Entry } from '../../../../../raft/entry.js';
import { invariant } from '../../../../../raft/invariant.js';
import { applyEntry, type Rows } from '../../../../../apps/testing/invariants/replay.js';

interface Place {
  readonly id: string;
  readonly holder: string | undefined;
  readonly deadlineMs: number;
  /** The changes of rights and new history rules before it asked. After another, it asks again. */
  readonly rightsChanges: number;
}

export type LedgerCase =
  | 'handed over by a release'
  | 'taken after an expiry'
  | 'a place ended'
  | 'locked plainly';

export class LockLedger {
  /** By key: the holder, and the revision that gave it the key. */
  readonly owners = new Map<string, { readonly holder: string; readonly token: number }>();
  readonly #prefix: string;
  readonly #rows: Rows = new Map();
  /** By the name of the lock. */
  readonly #queues = new Map<string, Place[]>();
  /** By key. A call that asks again after a late grant has the same holder, but another id. */
  readonly #values = new Map<string, string>();
  readonly #expired = new Set<string>();
  #rightsChanges = 0;
  readonly #reached: (what: LedgerCase) => void;

  /** @param prefix that of the locks which it follows */
  constructor(prefix: string, reached: (what: LedgerCase) => void) {
    this.#prefix = prefix;
    this.#reached = reached;
  }

  /** Whether the key may be deleted at any moment, however late the leader gets to it. */
  isDue(key: string): boolean {
    const record = this.#rows.get(keyRow(key));
    return record === undefined || decodeHeader(record).deadlineMs <= decodeTime(this.#rows.get(CLOCK_ROW));
  }

  apply(entry: Entry): void {
    const before = decodeTime(this.#rows.get(CLOCK_ROW));
    const { applied, changes } = applyEntry(this.#rows, entry);
    const nowMs = Math.max(before, decodeTime(this.#rows.get(CLOCK_ROW)));
    /** The new holders, for each command of the entry. */
    const granted = applied.map((): string[] => []);
    for (const { kind, key, value, commandIndex = 0 } of changes) {
      if (!key.startsWith(this.#prefix)) continue;
      const text = Buffer.from(value ?? '').toString();
      const holder = decodeLockHolder(text);
      this.#values.set(key, text);
      const owner = this.owners.get(key);
      if (kind === 'expired') this.#expired.add(key);
      if (holder === undefined) this.owners.delete(key);
      else if (owner === undefined) {
        this.owners.set(key, { holder, token: entry.index });
        granted[commandIndex]?.push(holder);
        if (this.#expired.delete(key)) this.#reached('taken after an expiry');
      } else
        invariant(owner.holder === holder, `${holder} has overwritten ${key}, which ${owner.holder} had`);
    }
    const isAuthRevision = decodeCount(this.#rows.get(AUTH_REVISION_ROW)) === entry.index;
    applied.forEach(({ command, result }, at) => {
      if (result.status === 'rights-changed') return;
      const holders = granted[at] ?? [];
      // A repeat, a refused change, a new user and a rule's new limits make no waiter ask again.
      if (isAuthRevision && (command.op === 'auth' || command.op === 'set-keep-rule'))
        this.#rightsChanges += 1;
      if (command.op !== 'lock' && command.op !== 'unlock') {
        if (holders.length > 0) this.#reached('locked plainly');
      } else if (
        command.key.startsWith(this.#prefix) &&
        'revision' in result &&
        result.revision === entry.index
      )
        this.#check(command, holders, nowMs);
    });
  }

  /** For a command that was applied for the first time. */
  #check(command: LockCommand | UnlockCommand, granted: readonly string[], nowMs: number): void {
    const keys = permitKeys(command);
    const all = this.#queues.get(command.key) ?? [];
    let queue = all.filter(({ deadlineMs }) => nowMs < deadlineMs);
    if (queue.length < all.length) this.#reached('a place ended');
    if (command.op === 'lock') {
      const { id, holder = '', ttlMs } = command;
      const value = encodeLockValue(id, command.holder);
      if (!granted.includes(holder) && keys.some((key) => this.#values.get(key) === value)) return;
      const place = {
        id,
        holder,
        deadlineMs: nowMs + Math.min(ttlMs, PLACE_MS_MAX),
        rightsChanges: this.#rightsChanges,
      };
      const at = queue.findIndex((one) => one.id === id);
      queue[at < 0 ? queue.length : at] = place;
    } else queue = queue.filter(({ id }) => id !== command.id);
    for (const holder of granted) {
      const next = queue.shift();
      invariant(
        next?.holder === holder,
        `${holder} got ${command.key}, but it was the turn of ${next?.holder}`,
      );
      if (command.op === 'unlock') this.#reached('handed over by a release');
    }
    // The sweeper names a queue by its first key, and hands over only that one.
    const isFree = command.id !== undefined && keys.some((key) => !this.owners.has(key));
    invariant(
      !isFree || queue[0]?.rightsChanges !== this.#rightsChanges,
      `${command.key} is free, though ${queue[0]?.holder} waits`,
    );
    const hasLeft = ({ id }: Place): boolean =>
      command.op === 'lock' && command.wait !== true && id === command.id;
    this.#queues.set(
      command.key,
      queue.filter((place) => !hasLeft(place)),
    );
  }
}
