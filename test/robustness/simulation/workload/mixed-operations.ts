/**
 * The operations of clients besides reads and writes of one key: transactions, prefix deletes, keys
 * that expire, leases, pipelines, listings, and watches. Their results are checked against a replay
 * of the log (`replay.ts`).
 */

import type { Check } from '../../../../state-machine/kv/operations/operation.js';
import type { Update } from '../../../../state-machine/command.js';
import type { Write } from '../../../../state-machine/kv/commands/command.js';
import type { Compare } from '../../../../state-machine/kv/operations/compares.js';
import type { KeyOp } from '../../../../state-machine/operation.js';
import { ServiceError } from '../../../../api/service-error.js';
import type { PipelineOp, PipelineResult, WatchItem } from '../../../../server/service/service.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import type { Operation } from '../../linearizability/history.js';
import type { UpdateAnswer, WorkloadParts } from './client.js';
import type { Answer } from './exchange.js';

/** The keys that the linearizability checker also covers. */
const REGISTERS = ['a', 'b', 'c'];
/** Keys that may expire. */
const TTL_KEYS = ['t/1', 't/2', 't/3'];
const PREFIX = 'x/';
const PREFIXED = ['x/1', 'x/2', 'x/3', 'x/4'];
const PREFIXED_RANGE = { start: PREFIX, end: 'x0' } as const;
const OTHERS = [...TTL_KEYS, ...PREFIXED];
/** Keys that are attached to leases. */
const LEASED = ['l/1', 'l/2'];
const LEASE_TTL_MS = [50, 400] as const;
const LEASE_IDS_MAX = 2 ** 31;
/** Suits runs of two seconds, in which the leader looks for expired keys every 100 ms. */
const TTL_MS = [1, 400] as const;
const LIST_LIMIT = 100;

export interface MixedOperationsParts extends WorkloadParts {
  /** Returns a value that was never used before. */
  readonly value: () => string;
  readonly exchange: <T>(
    ask: (service: StoreService) => Promise<T>,
    then: (answer: Answer<T>) => void,
  ) => void;
  readonly update: (update: Update, then: (answer: UpdateAnswer) => void) => void;
  readonly note: (operation: Omit<Operation, 'client'>) => void;
  readonly checked: (check: () => void) => void;
}

export class MixedOperations {
  readonly #parts: MixedOperationsParts;
  readonly #revisions = new Map<string, number>();
  /** Checks of what watches have returned since the last event. */
  #checks: (() => void)[] = [];

  constructor(parts: MixedOperationsParts) {
    this.#parts = parts;
  }

  /** Performs a random operation, then calls `then`. */
  next(then: () => void): void {
    const { random, update } = this.#parts;
    const roll = random.next();
    if (roll < 0.12) this.#transact(then);
    else if (roll < 0.22) this.#compare(then);
    else if (roll < 0.28) this.#useLease(then);
    else if (roll < 0.32) update({ op: 'delete-prefix', prefix: PREFIX }, then);
    else if (roll < 0.6) update(this.#write(random.pick(OTHERS)), then);
    else if (roll < 0.75) this.#pipeline(then);
    else if (roll < 0.85) this.#list(then);
    else if (roll < 0.95) this.#readMany(then);
    else {
      this.#watch();
      then();
    }
  }

  /** A random write; some have a TTL or a condition, some delete. */
  #write(key: string): Write {
    const { random } = this.#parts;
    if (random.chance(0.15)) return { op: 'delete', key };
    const revision = this.#revisions.get(key);
    const condition = random.chance(0.2) ? { ifRevision: revision ?? 1 } : {};
    return { ...this.#set(key), ...condition };
  }

  #set(key: string): {
    readonly op: 'set';
    readonly key: string;
    readonly value: Buffer;
    readonly ttlMs?: number;
  } {
    const { random, value, oracle, world } = this.#parts;
    const text = value();
    const set = { op: 'set', key, value: Buffer.from(text) } as const;
    if (!TTL_KEYS.includes(key) || random.chance(0.2)) return set;
    const ttlMs = random.integer(...TTL_MS);
    oracle.replay.expectTtl(text, ttlMs, world.nowMs, world.wallMs);
    return { ...set, ttlMs };
  }

  /** Its writes to registers are added to the history; they all take effect at the same moment. */
  #transact(then: () => void): void {
    const { random, value, world, note, update } = this.#parts;
    const ops: KeyOp[] = [this.#set(random.pick(OTHERS))];
    const written = REGISTERS.filter(() => random.chance(0.3)).map((key) => ({ key, text: value() }));
    for (const { key, text } of written) ops.push({ op: 'set', key, value: Buffer.from(text) });
    if (random.chance(0.4)) ops.push({ op: 'delete', key: random.pick(OTHERS) });
    if (random.chance(0.5)) ops.push({ op: 'get', key: random.pick([...REGISTERS, ...OTHERS]) });
    const checks: Check[] = [];
    if (random.chance(0.4)) {
      const key = random.pick([...REGISTERS, ...OTHERS]);
      checks.push({ key, revision: this.#revisions.get(key) ?? 0 });
    }
    const invokeMs = world.nowMs;
    update({ op: 'txn', checks, ops }, (answer) => {
      for (const { key, text } of written) {
        const outcome = outcomeOf(answer);
        note({ key, action: { type: 'set', value: text }, outcome, invokeMs, returnMs: world.nowMs });
      }
      then();
    });
  }

  /** One branch or the other writes a register, according to another key or to a range. */
  #compare(then: () => void): void {
    const { random, value, world, note, update } = this.#parts;
    const key = random.pick(REGISTERS);
    const [held, missed] = [value(), value()];
    const other = random.pick([...REGISTERS, ...OTHERS]);
    const set = (text: string): KeyOp => ({ op: 'set', key, value: Buffer.from(text) });
    const revision = this.#revisions.get(other) ?? 0;
    const compare: Compare = random.chance(0.3)
      ? { ...PREFIXED_RANGE, target: 'version', operator: '=', operand: 0 }
      : { key: other, target: 'revision', operator: random.pick(['=', '=', '!=']), operand: revision };
    const invokeMs = world.nowMs;
    const txn = {
      op: 'compare-txn',
      compares: [compare],
      then: [
        set(held),
        { op: 'set', key: random.pick(PREFIXED), value: Buffer.from(value()), previous: true },
      ],
      else: [set(missed), { op: 'delete', ...PREFIXED_RANGE }, { op: 'get', key: random.pick(OTHERS) }],
    } as const;
    update(txn, (answer) => {
      for (const [text, isThen] of [
        [held, true],
        [missed, false],
      ] as const) {
        const outcome = outcomeOfBranch(answer, isThen);
        note({ key, action: { type: 'set', value: text }, outcome, invokeMs, returnMs: world.nowMs });
      }
      then();
    });
  }

  /** Grants a lease, attaches a key to it, and keeps it alive once, if it still exists then. */
  #useLease(then: () => void): void {
    const { random, exchange, world, value, update, oracle } = this.#parts;
    const [id, ttlMs] = [random.integer(1, LEASE_IDS_MAX), random.integer(...LEASE_TTL_MS)];
    const lifetime = { askedMs: world.nowMs, ttlMs };
    const keepAlive = (): void => {
      const askedMs = world.nowMs;
      exchange(
        (service) => service.keepAlive(id),
        ({ type }) => {
          if (type === 'done') lifetime.askedMs = askedMs;
          then();
        },
      );
    };
    exchange(
      (service) => service.grantLease(ttlMs, id),
      ({ type }) => {
        if (type !== 'done') {
          then();
          return;
        }
        const text = value();
        oracle.replay.expectLease(text, lifetime);
        update({ op: 'set', key: random.pick(LEASED), value: Buffer.from(text), lease: id }, () =>
          world.after(random.between(0, ttlMs), keepAlive),
        );
      },
    );
  }

  #pipeline(then: () => void): void {
    const { random, exchange, oracle, checked } = this.#parts;
    const ops: PipelineOp[] = Array.from({ length: random.integer(2, 6) }, () => {
      const key = random.pick(OTHERS);
      return random.chance(0.4) ? { op: 'get', key } : this.#write(key);
    });
    const { committed } = oracle;
    exchange(
      (service) => service.pipeline(ops, 'linearizable'),
      (answer) => {
        if (answer.type === 'done') checked(() => this.#checkPipeline(ops, answer.value, committed));
        then();
      },
    );
  }

  #checkPipeline(ops: readonly PipelineOp[], { outcomes }: PipelineResult, committed: number): void {
    const { replay } = this.#parts.oracle;
    ops.forEach((op, at) => {
      const outcome = outcomes[at];
      if (outcome === undefined) throw new Error(`a pipeline has no result for operation ${at}`);
      if (outcome.op === 'failed') {
        if (op.op === 'set' && outcome.error.outcome === 'not-applied') replay.checkNotApplied(op);
      } else if (outcome.op === 'get')
        replay.checkReadSince('key' in op ? op.key : '', outcome.entry, committed);
      else if (op.op !== 'get') replay.checkAnswer(op, outcome.result);
    });
  }

  #list(then: () => void): void {
    const { exchange, oracle, checked } = this.#parts;
    const { committed } = oracle;
    const query = {
      prefix: PREFIX,
      limit: LIST_LIMIT,
      reverse: false,
      keysOnly: false,
      bytesMax: 1024 * 1024,
    };
    exchange(
      (service) => service.list(query, 'linearizable'),
      (answer) => {
        if (answer.type === 'done')
          checked(() => {
            const { entries, revision } = answer.value;
            oracle.replay.checkReads([], answer.value, { committed, what: 'a listing' });
            oracle.replay.checkList(PREFIX, entries, revision);
          });
        then();
      },
    );
  }

  #readMany(then: () => void): void {
    const { random, exchange, oracle, checked, pace } = this.#parts;
    const { committed } = oracle;
    const keys = [...REGISTERS, ...OTHERS].filter(() => random.chance(0.5));
    const consistency = random.chance(pace.leaseShare) ? 'lease' : 'linearizable';
    exchange(
      (service) => service.read(keys, consistency),
      (answer) => {
        if (answer.type === 'done') {
          const { value } = answer;
          checked(() => oracle.replay.checkReads(keys, value, { committed, what: `a ${consistency} read` }));
          for (const [at, key] of keys.entries()) {
            const { revision } = value.entries[at] ?? {};
            if (revision !== undefined) this.#revisions.set(key, revision);
          }
        }
        then();
      },
    );
  }

  /** Watches for a while through one node, then resumes through another. */
  #watch(): void {
    const { world, random, hosts, network } = this.#parts;
    const follow = (from: WatchCursor | undefined, left: number): void => {
      if (left === 0) return;
      const host = random.pick(hosts);
      const untilMs = world.nowMs + random.between(20, 400);
      let reached = from;
      const report = (cursor: WatchCursor): void => void (reached = cursor);
      network.sendOnce('watch', host.id, () =>
        host.arrive(({ service }) => void this.#follow(service, from, untilMs, report)),
      );
      // Continues in any case, since the node may have crashed.
      world.after(untilMs - world.nowMs, () => follow(reached, left - 1));
    };
    follow(undefined, random.integer(1, 3));
  }

  async #follow(
    service: StoreService,
    from: WatchCursor | undefined,
    untilMs: number,
    report: (cursor: WatchCursor) => void,
  ): Promise<void> {
    const { world, checked } = this.#parts;
    let cursor = from;
    try {
      const items = await service.watch({ prefix: '' }, from && { after: from.revision - 1, n: from.n });
      for await (const item of items) {
        if (world.nowMs >= untilMs) break;
        cursor = this.#advance(item, cursor);
        if (cursor.count > 0) report(cursor);
      }
    } catch (error) {
      if (!(error instanceof ServiceError)) checked(() => rethrow(error));
    }
  }

  /**
   * Advances the position. The item is checked later, once the replay has caught up with the watch.
   */
  #advance(item: WatchItem, cursor: WatchCursor | undefined): WatchCursor {
    const { replay } = this.#parts.oracle;
    if (item.type === 'event') {
      if (cursor === undefined) throw new Error('a watch did not report its start');
      this.#checkSoon(() => replay.checkEvent(cursor, item));
      return { ...cursor, count: cursor.count + 1, revision: item.revision, n: item.n };
    }
    if (item.type === 'erased') throw new Error('a watch has skipped a write, though none is erased');
    if (cursor === undefined) return { after: item.seen, count: 0, revision: 0, n: 0 };
    this.#checkSoon(() => replay.checkSeen(cursor, item.seen));
    return cursor;
  }

  #checkSoon(check: () => void): void {
    const { world, checked } = this.#parts;
    this.#checks.push(check);
    if (this.#checks.length > 1) return;
    world.after(0, () => {
      const checks = this.#checks;
      this.#checks = [];
      for (const one of checks) checked(one);
    });
  }
}

/** The position of a watch: a number of events after a revision, and its last event. */
interface WatchCursor {
  readonly after: number;
  readonly count: number;
  readonly revision: number;
  readonly n: number;
}

/** The outcome of a write in `then` or `else`, only one of which is executed. */
function outcomeOfBranch(answer: UpdateAnswer, isThen: boolean): Operation['outcome'] {
  if (typeof answer === 'string') return { type: answer };
  if (answer.status !== 'compared') throw new Error(`unexpected result of a transaction: ${answer.status}`);
  const { succeeded, revision } = answer;
  return succeeded === isThen ? { type: 'written', revision } : { type: 'not-applied' };
}

function outcomeOf(answer: UpdateAnswer): Operation['outcome'] {
  if (typeof answer === 'string') return { type: answer };
  if (answer.status === 'txn') return { type: 'written', revision: answer.revision };
  if (answer.status === 'check-failed') return { type: 'not-applied' };
  throw new Error(`unexpected result of a transaction: ${answer.status}`);
}

function rethrow(error: unknown): never {
  throw error;
}
