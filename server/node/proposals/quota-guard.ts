/**
 * Keeps the quotas of prefixes, and `limits.dataBytes`, exactly. The leader decides before it
 * proposes a command, since a committed one is never refused.
 *
 * Reading the real usage for every write would be slow. So the leader keeps a ledger, which
 * overestimates: it charges each write as if its key were new, and ignores deletes. A command
 * passes at once if the ledger has room for it. Otherwise it waits for a recount, in which the
 * leader applies everything that was proposed before, and reads the real usage and the sizes of the
 * keys.
 *
 * For example, a prefix may have 3 keys, and has `a` and `b`:
 *
 *     command   ledger before   real keys   decision
 *     set a     2               2           passes at once, and is charged as a new key
 *     set c     3               2           a recount finds room, so it passes
 *     set d     3               3           a recount finds no room, so it is refused
 *     set c     3               3           a recount finds that c exists, so it passes
 *
 * A recount reads only the quotas of its commands, and holds up only the writes under those. So a
 * tenant at its limit does not delay the others, and neither does a change of its quota. A new
 * leader has no ledger, and needs a recount of all quotas. Every command that sets a key while the
 * disk is short of space waits for a recount too.
 */

import { QUOTAS_MAX } from '../../../api/limits.js';
import { decodeCommand, encodeCommand } from '../../../state-machine/codec/commands.js';
import type { Command } from '../../../state-machine/command.js';
import { keysOf } from '../../../state-machine/commands.js';
import { comparesOf, opsOf } from '../../../state-machine/compare-txn.js';
import type { Quota } from '../../../state-machine/kv/layout/quota-rows.js';
import { isRange } from '../../../state-machine/kv/operations/operation.js';
import { branchesOf } from '../../../state-machine/write-sizes.js';
import { RECOUNT_KEYS_MAX, type Count } from '../../../store/queries.js';
import type { Node } from '../node.js';
import type { ProposalOutcome } from './waiters.js';
import { QuotaLedger, assumeProposed, fitsDisk, type DiskState } from './quota-ledger.js';
import { SpaceRefusals, type FullQuotas, type RefusalCause } from './space-refusals.js';

/**
 * A command that changes no key. Once it is applied, so is everything that was proposed before it.
 */
const BARRIER = encodeCommand({ op: 'expire-keys', keys: [] });

/** The proposer tries again, with whichever node leads by then. */
const RETRY: ProposalOutcome = { status: 'refused', why: 'not-leader' };

export interface QuotaGuardOptions {
  readonly node: Node;
  /** The limit for all keys and values together; 0: none. */
  readonly dataBytesMax: () => number;
  /** A command was refused because of that limit, or of the disk. */
  readonly full: () => void;
  /** The number and size of the commands that wait; further ones are refused as `overloaded`. */
  readonly waitingMax: { readonly commands: number; readonly bytes: number };
  /** How long a recount waits for earlier commands. */
  readonly timeoutMs: number;
}

export interface WaitingCommand {
  readonly command: Command;
  readonly bytes: Buffer;
  /** The state of the disk when the command arrived. */
  readonly disk: DiskState;
  /** Whether it must not be proposed any more. */
  readonly isCancelled: () => boolean;
  readonly settle: (outcome: ProposalOutcome) => void;
}

/** The ledger stays valid as long as these values don't change. */
interface Basis {
  readonly term: number;
  readonly dataBytesMax: number;
  /** An upgrade may change which keys a prefix covers. */
  readonly stateFormat: number;
}

export class QuotaGuard {
  readonly refusals = new SpaceRefusals(() => this.#options.node.logTimeMs());
  readonly #options: QuotaGuardOptions;
  #ledger = new QuotaLedger([]);
  #basis: Basis | undefined;
  /** In the order of arrival. Recounts follow each other until it is empty. */
  readonly #waiting = new Set<WaitingCommand>();
  #waitingBytes = 0;
  /** The waiting commands that name a range. */
  readonly #ranges = new Set<WaitingCommand>();
  /** The prefixes of the quotas that cover the waiting commands' keys. */
  readonly #contested = new Set<string>();
  #isRecounting = false;

  constructor(options: QuotaGuardOptions) {
    this.#options = options;
  }

  /** Whether the command may be proposed at once. If so, it is counted as proposed. */
  admits(command: Command, disk: DiskState): boolean {
    // A command on a range may touch any key, so it keeps its order relative to all waiting
    // commands.
    if (this.#waiting.size > 0 && namesRange(command)) return false;
    if (this.#ranges.size > 0 && keysOf(command).length > 0) return false;
    if (command.op === 'quota') this.#noteChange(command.prefix);
    if (!fitsDisk(disk, command)) return !this.#leads();
    if (!this.#isLedgerValid())
      return (
        !this.#leads() ||
        !branchesOf(command)
          .flat()
          .some(({ op }) => op === 'set')
      );
    // Add the usage of child jobs' results. They are written to the parent's queue, which the
    // command that ends the child doesn't name, so they were never charged.
    this.#ledger.raiseTo(this.#options.node.store.quotas.takeAfterReports());
    // Add the size of kept changes, for which no command is charged.
    const { store } = this.#options.node;
    if (store.keepRules.length > 0) this.#ledger.raiseTo([{ prefix: '', keys: 0, bytes: store.storedBytes }]);
    if (this.#contested.size > 0 && this.#ledger.setsUnder(command, this.#contested)) return false;
    return this.#ledger.charge(command);
  }

  /** Proposes the command after a recount, or refuses it as `disk-full`. Keeps the order by key. */
  submitAfterRecount(waiting: WaitingCommand): void {
    const { waitingMax } = this.#options;
    if (this.#waiting.size >= waitingMax.commands || this.#waitingBytes >= waitingMax.bytes) {
      waiting.settle({ status: 'refused', why: 'overloaded' });
      return;
    }
    this.#waiting.add(waiting);
    this.#contest(waiting);
    if (namesRange(waiting.command)) this.#ranges.add(waiting);
    this.#waitingBytes += waiting.bytes.length;
    if (!this.#isRecounting) void this.#recountAll();
  }

  /**
   * Reads the quotas for metrics and alarms. Other nodes than the leader return none, so that only
   * one node reports each quota.
   */
  async readAsLeader(): Promise<readonly Quota[]> {
    const { node } = this.#options;
    return this.#leads() && !node.isStopped ? node.store.quotas.all() : [];
  }

  async findFull(): Promise<FullQuotas | undefined> {
    return this.refusals.findFull(await this.readAsLeader());
  }

  /**
   * Invalidates a changed quota's account. Accounts of deleted quotas linger until a write touches
   * them, so if too many pile up, the whole ledger is recounted instead.
   */
  #noteChange(prefix: string): void {
    if (this.#ledger.size < 2 * QUOTAS_MAX) this.#ledger.invalidate(prefix);
    else this.#basis = undefined;
  }

  #contest({ command }: WaitingCommand): void {
    for (const prefix of this.#ledger.listPrefixes(command)) this.#contested.add(prefix);
  }

  #leads(): boolean {
    return this.#options.node.state.current.role === 'leader';
  }

  #isLedgerValid(): boolean {
    const basis = this.#basis;
    return (
      basis?.term === this.#options.node.state.term &&
      basis.stateFormat === this.#options.node.stateFormat &&
      basis.dataBytesMax === this.#options.dataBytesMax()
    );
  }

  async #recountAll(): Promise<void> {
    this.#isRecounting = true;
    // Yield first, so that the other commands of the same request share the first recount.
    await Promise.resolve();
    while (this.#waiting.size > 0) await this.#recount();
    this.#isRecounting = false;
  }

  async #recount(): Promise<void> {
    const { node, dataBytesMax } = this.#options;
    const { term } = node.state;
    const basis = {
      term,
      stateFormat: node.stateFormat,
      dataBytesMax: dataBytesMax(),
    };
    const batch = this.#nextBatch();
    const prefixes = this.#isLedgerValid()
      ? batch.flatMap(({ command }) => this.#ledger.listPrefixes(command))
      : undefined;
    if (prefixes === undefined) this.#basis = undefined;
    const isDrained = this.#leads() && (await this.#drain(term)) && !node.isStopped;
    const commands = batch.map(({ command }) => command);
    const revision = node.state.log.lastIndex + batch.length;
    const count = isDrained
      ? await node.store.quotas.recount(commands, revision, prefixes).catch((error: unknown) => {
          // The node may stop between two reads of the count.
          if (!node.isStopped) throw error;
          return undefined;
        })
      : undefined;
    if (count === undefined || node.state.term !== term) {
      for (const waiting of this.#waiting) this.#remove(waiting).settle(RETRY);
      this.#contested.clear();
      return;
    }
    this.#basis = basis;
    if (prefixes === undefined) this.#ledger = new QuotaLedger([]);
    // Forget the old accounts first, since the count doesn't list quotas that were deleted.
    else this.#ledger.forget(prefixes);
    this.#decide(batch, count, basis.dataBytesMax);
    // No command made progress: a new job's id may fall under a quota that wasn't read. So read all
    // next.
    if (batch.every((waiting) => this.#waiting.has(waiting))) this.#basis = undefined;
    for (const waiting of this.#waiting) {
      if (waiting.isCancelled()) this.#remove(waiting).settle(RETRY);
      else if (
        this.#isLedgerValid() &&
        fitsDisk(waiting.disk, waiting.command) &&
        this.#ledger.charge(waiting.command)
      )
        this.#submit(waiting);
      else break;
    }
    this.#contested.clear();
    for (const waiting of this.#waiting) this.#contest(waiting);
  }

  #nextBatch(): readonly WaitingCommand[] {
    const batch: WaitingCommand[] = [];
    let keyCount = 0;
    for (const waiting of this.#waiting) {
      batch.push(waiting);
      keyCount += keysOf(waiting.command).length;
      if (keyCount >= RECOUNT_KEYS_MAX || namesRange(waiting.command)) break;
    }
    return batch;
  }

  /**
   * Waits until everything proposed so far, even by earlier leaders, is applied; false on failure.
   */
  async #drain(term: number): Promise<boolean> {
    const { node, timeoutMs } = this.#options;
    // Pending proposals may not have an index yet.
    const applied =
      node.pendingProposals === 0
        ? node.whenApplied(node.state.log.lastIndex, timeoutMs)
        : node.propose(BARRIER).then(({ status }) => status === 'applied');
    let cancel = (): void => undefined;
    const deposed = new Promise<false>((resolve) => {
      cancel = node.watchRaftStatus(
        (status) => status.term > term || (status.term === term && status.role === 'follower'),
        timeoutMs,
        () => resolve(false),
      );
    });
    const isDrained = await Promise.race([applied, deposed]);
    cancel();
    return isDrained;
  }

  /**
   * Proposes or refuses a batch's commands. A command is refused only if it exceeds a quota by the
   * real usage alone. If it doesn't fit because of others in the batch, it keeps waiting, since
   * those may add less than they were charged.
   */
  #decide(batch: readonly WaitingCommand[], count: Count, dataBytesMax: number): void {
    const total = { prefix: '', keysMax: 0, keys: 0, bytesMax: dataBytesMax, bytes: count.dataBytes };
    const quotas = dataBytesMax > 0 ? [total, ...count.quotas] : count.quotas;
    const counted = new QuotaLedger(quotas);
    const facts = { sizes: new Map(count.sizes), known: count.known?.fork() };
    /** The keys of the commands that were proposed, and of those that keep waiting. */
    const [proposed, kept] = [new Set<string>(), new Set<string>()];
    this.#ledger.reset(quotas);
    for (const waiting of batch) {
      const { command, disk } = waiting;
      const keys = keysOf(command);
      const hasKeyIn = (set: ReadonlySet<string>): boolean =>
        this.#ranges.has(waiting) ? set.size > 0 : keys.some((key) => set.has(key));
      if (waiting.isCancelled()) this.#remove(waiting).settle(RETRY);
      else if (!hasKeyIn(kept) && fitsDisk(disk, command, facts) && this.#ledger.charge(command, facts)) {
        assumeProposed(facts, command);
        for (const key of keys) proposed.add(key);
        this.#submit(waiting);
      } else {
        const cause = hasKeyIn(kept) || hasKeyIn(proposed) ? undefined : findCause(waiting, counted, count);
        if (cause === undefined) for (const key of keys) kept.add(key);
        else this.#refuse(this.#remove(waiting), cause, count);
      }
    }
  }

  /**
   * Refuses a command. A `settle` is proposed anyway, marked so that it stores nothing new, so
   * workers can still drain a full queue.
   */
  #refuse({ command, bytes, settle }: WaitingCommand, cause: RefusalCause, count: Count): void {
    const { node, full } = this.#options;
    this.refusals.record(cause, count.quotas);
    if (cause === 'disk' || cause.prefix === '') full();
    if (command.op === 'settle') {
      node.submit(encodeCommand({ ...command, isFull: true }, decodeCommand(bytes).authRevision), settle);
    } else settle({ status: 'refused', why: 'disk-full', cause });
  }

  #submit(waiting: WaitingCommand): void {
    if (waiting.command.op === 'quota') this.#noteChange(waiting.command.prefix);
    this.#options.node.submit(this.#remove(waiting).bytes, waiting.settle, waiting.command);
  }

  #remove(waiting: WaitingCommand): WaitingCommand {
    this.#waiting.delete(waiting);
    this.#ranges.delete(waiting);
    this.#waitingBytes -= waiting.bytes.length;
    return waiting;
  }
}

/** Why there is no room for the command; undefined if it fits according to the count alone. */
function findCause({ command, disk }: WaitingCommand, counted: QuotaLedger, count: Count) {
  return fitsDisk(disk, command, count) ? counted.findExceeded(command, count) : 'disk';
}

function namesRange(command: Command): boolean {
  if (command.op === 'compare-txn') return [...comparesOf(command), ...opsOf(command)].some(isRange);
  if (command.op === 'txn') return command.ops.some(isRange);
  return command.op === 'delete-prefix' || command.op === 'quota';
}
