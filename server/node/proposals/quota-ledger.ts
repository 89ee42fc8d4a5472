/**
 * An upper bound of the usage of every quota: its usage in the state at one moment, plus what the
 * commands that were admitted since then may add. Deletes are not subtracted, since the ledger does
 * not learn whether they were applied.
 */

import { keysOf } from '../../../state-machine/commands.js';
import { PrefixMap } from '../../../state-machine/kv/prefix-map.js';
import type { Command } from '../../../state-machine/command.js';
import type { Quota, QuotaLimits } from '../../../state-machine/kv/layout/quota-rows.js';
import { isQueueKey } from '../../../state-machine/queues/layout.js';
import { branchesOf, listRequiredSets, sizeOf } from '../../../state-machine/write-sizes.js';
import type { KeyFacts } from '../../../store/queries.js';
import type { QuotaLimit } from './space-refusals.js';

const NO_FACTS: KeyFacts = { sizes: new Map() };

/** `short`: free space is below the reserve. `critical`: most of the reserve is used up too. */
export type DiskState = 'roomy' | 'short' | 'critical';

/**
 * The most value bytes per write on a `short` disk, since the log and history keep them for a
 * while.
 */
export const SHORT_DISK_WRITE_BYTES_MAX = 16 * 1024;

interface Usage {
  keys: number;
  bytes: number;
}

type Account = QuotaLimits & Usage;

export class QuotaLedger {
  readonly #accounts = new PrefixMap<Account>();

  constructor(quotas: readonly Quota[]) {
    this.reset(quotas);
  }

  get size(): number {
    return this.#accounts.size;
  }

  /** Starts the accounts of these quotas again, from their real usage. */
  reset(quotas: readonly Quota[]): void {
    for (const quota of quotas) this.#accounts.set({ ...quota });
  }

  /** Marks a quota that may have changed: nothing more fits into it until it is recounted. */
  invalidate(prefix: string): void {
    this.#accounts.set({ prefix, keysMax: 1, bytesMax: 1, keys: Infinity, bytes: Infinity });
  }

  forget(prefixes: readonly string[]): void {
    for (const prefix of prefixes) this.#accounts.delete(prefix);
  }

  /** Raises the accounts to at least this usage, for growth that no command was charged for. */
  raiseTo(quotas: readonly Pick<Quota, 'prefix' | keyof Usage>[]): void {
    for (const { prefix, keys, bytes } of quotas) {
      const own = this.#accounts.get(prefix);
      if (own !== undefined)
        Object.assign(own, { keys: Math.max(own.keys, keys), bytes: Math.max(own.bytes, bytes) });
    }
  }

  /** The prefixes of the quotas under which the command names a key. */
  listPrefixes(command: Command): string[] {
    const written = branchesOf(command).flatMap((ops) => ops.flatMap((op) => ('key' in op ? op.key : [])));
    return [...keysOf(command), ...written].flatMap((key) =>
      this.#accounts.covering(key).map(({ prefix }) => prefix),
    );
  }

  /** Whether the command sets a key under a quota with one of these prefixes. */
  setsUnder(command: Command, prefixes: ReadonlySet<string>): boolean {
    return branchesOf(command).some((ops) =>
      ops.some(
        (op) => op.op === 'set' && this.#accounts.covering(op.key).some(({ prefix }) => prefixes.has(prefix)),
      ),
    );
  }

  /** A limit that the command could exceed; undefined if there is none. */
  findExceeded(command: Command, facts: KeyFacts): QuotaLimit | undefined {
    return findExceeded(command, this.#splitByAccount(changesOf(command, facts)));
  }

  /** Adds the command's growth, unless that could exceed a quota; returns whether it did. */
  charge(command: Command, facts = NO_FACTS): boolean {
    if (this.#accounts.size === 0) return true;
    const byAccount = this.#splitByAccount(changesOf(command, facts));
    if (findExceeded(command, byAccount) !== undefined) return false;
    for (const [account, branches] of byAccount) {
      const growth = measureGrowth(branches);
      account.keys += growth.keys;
      account.bytes += growth.bytes;
    }
    return true;
  }

  /** For each quota that the changes concern, the part of each branch that is under its prefix. */
  #splitByAccount(branches: Branches): ReadonlyMap<Account, Branches> {
    const byAccount = new Map<Account, Change[][]>();
    for (const [at, changes] of branches.entries())
      for (const change of changes)
        for (const account of this.#accounts.covering(change.key)) {
          const parts = byAccount.get(account) ?? branches.map(() => []);
          parts[at]?.push(change);
          byAccount.set(account, parts);
        }
    return byAccount;
  }
}

/**
 * Finds a limit that the changes would exceed. The state machine trims a `settle` to fit prefix
 * quotas, but doesn't know the total limit, so its `ifRoom` writes count toward that limit.
 */
function findExceeded({ op }: Command, byAccount: ReadonlyMap<Account, Branches>): QuotaLimit | undefined {
  for (const [account, branches] of byAccount) {
    const required = op === 'settle' && account.prefix === '' ? branches : withoutIfRoom(branches);
    const growth = measureGrowth(required);
    const { prefix, keysMax, bytesMax, keys, bytes } = account;
    if (exceeds(keysMax, keys, growth.keys)) return { prefix, unit: 'keys', max: keysMax };
    if (exceeds(bytesMax, bytes, growth.bytes)) return { prefix, unit: 'bytes', max: bytesMax };
  }
  return undefined;
}

/**
 * Whether the disk accepts the command. A `short` disk accepts small writes that add no net data,
 * such as a lock's renewal. Those could continue forever and still fill the log, so a `critical`
 * disk accepts only writes that free something, such as a logout.
 */
export function fitsDisk(disk: DiskState, command: Command, facts = NO_FACTS): boolean {
  if (disk === 'roomy') return true;
  if (command.op === 'settle') return branchesOf(command).flat().length === 0;
  const sets = listRequiredSets(command, facts.known);
  if (sets.length === 0) return true;
  const written = sets.reduce((sum, { key, value }) => sum + (value?.length ?? facts.sizes.get(key) ?? 0), 0);
  if (facts.known === undefined || written > SHORT_DISK_WRITE_BYTES_MAX) return false;
  const sums = withoutIfRoom(changesOf(command, facts)).map((changes) => sumChanges(changes, 'bytes'));
  return Math.max(...sums) <= 0 && (disk === 'short' || Math.min(...sums) < 0);
}

/** What a branch adds with one key; negative if it deletes the key or shortens its value. */
interface Change extends Readonly<Usage> {
  readonly key: string;
  /** The change may not happen, so it can't be counted as freeing space. */
  readonly isOptional: boolean;
  /** See `PlannedOp`. */
  readonly ifRoom: boolean;
}

type Branches = readonly (readonly Change[])[];

function withoutIfRoom(branches: Branches): Branches {
  return branches.map((changes) => changes.filter(({ ifRoom }) => !ifRoom));
}

function sumChanges(changes: readonly Change[], unit: keyof Usage): number {
  return changes.reduce((sum, one) => sum + (one.isOptional ? Math.max(0, one[unit]) : one[unit]), 0);
}

function changesOf(command: Command, { sizes, known }: KeyFacts): Branches {
  return branchesOf(command, known).map((ops) => {
    const changeOf = (key: string, bytes: number, isOptional: boolean, ifRoom = false): Change => {
      const before = sizes.get(key) ?? 0;
      return { key, keys: Math.sign(bytes) - Math.sign(before), bytes: bytes - before, isOptional, ifRoom };
    };
    const after = new Map<string, number>();
    const optional: Change[] = [];
    for (const op of ops) {
      if (!('key' in op) || op.op === 'get') continue;
      if (op.op === 'set' && op.value === undefined) {
        // The set keeps the key's value, so it adds nothing, unless it creates a queue's missing
        // key.
        if (isQueueKey(op.key) && (after.get(op.key) ?? sizes.get(op.key) ?? 0) === 0)
          after.set(op.key, sizeOf(op.key, 0));
        continue;
      }
      const bytes = op.op === 'set' ? sizeOf(op.key, (op.value?.length ?? 0) + (op.extraBytes ?? 0)) : 0;
      if (op.isOptional === true || op.ifRoom === true)
        optional.push(changeOf(op.key, bytes, true, op.ifRoom));
      else after.set(op.key, bytes);
    }
    const certain = [...after].map(([key, bytes]) => changeOf(key, bytes, false));
    // An optional write may undo a delete of its key.
    const rewritten = new Set(optional.map(({ key }) => key));
    return [
      ...certain.map((one) => (rewritten.has(one.key) ? { ...one, isOptional: true } : one)),
      ...optional,
    ];
  });
}

/**
 * Updates the facts for a command that was just proposed. Lowers `sizes` to the smallest sizes that
 * its keys can have afterwards, whichever conditions hold, and forgets their values. So a later
 * write of such a key is never undercharged.
 */
export function assumeProposed(
  facts: KeyFacts & { readonly sizes: Map<string, number> },
  command: Command,
): void {
  const { sizes, known } = facts;
  for (const { key, bytes } of changesOf(command, facts).flat())
    if (bytes < 0) sizes.set(key, Math.max(0, (sizes.get(key) ?? 0) + bytes));
  known?.forget(branchesOf(command, known).flat());
}

/** The most that any branch adds. Never negative: a condition may fail. */
function measureGrowth(branches: Branches): Usage {
  const most = (unit: keyof Usage): number =>
    Math.max(0, ...branches.map((changes) => sumChanges(changes, unit)));
  return { keys: most('keys'), bytes: most('bytes') };
}

/**
 * A prefix that is over its quota, since the quota was lowered, still accepts writes that add
 * nothing.
 */
function exceeds(max: number, used: number, added: number): boolean {
  return max > 0 && added > 0 && used + added > max;
}
