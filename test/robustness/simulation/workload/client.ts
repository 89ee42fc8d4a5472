/**
 * The clients of a simulated cluster: each sends one request at a time to any node, and records the
 * result.
 */

import type { Update, UpdateResult } from '../../../../state-machine/command.js';
import type { Write } from '../../../../state-machine/kv/commands/command.js';
import type { ReadResult } from '../../../../store/queries.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import type { Action, Operation, Outcome } from '../../linearizability/history.js';
import { exchange, type Answer, type ExchangeParts } from './exchange.js';
import { MixedOperations } from './mixed-operations.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import type { Network } from '../../../../apps/testing/cluster/network.js';
import type { Oracle } from '../../../../apps/testing/invariants/oracle.js';
import type { Random } from '../../../../apps/testing/random.js';
import { BLOB_VALUE_BYTES } from '../../../../apps/testing/cluster/settings.js';
import type { World } from '../../../../apps/testing/world.js';

const KEYS = ['a', 'b', 'c'];
/** How clients behave in a run. */
export interface Pace {
  /** The longest wait for a response, after which the outcome is unknown. */
  readonly requestTimeoutMs: number;
  /** The longest pause between two operations. */
  readonly thinkMs: number;
  /** The share of its reads that may be served from a lease. */
  readonly leaseShare: number;
}

/** Ranges of timeouts, as fractions of `requestTimeoutMs`. */
const TIMEOUT = [0.2, 1] as const;
const SHORT_TIMEOUT = [0.01, 0.2] as const;
/** The most attempts of one write in a session. */
const ATTEMPTS_MAX = 20;

export interface WorkloadParts {
  readonly world: World;
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly random: Random;
  readonly history: Operation[];
  readonly pace: Pace;
  /** The share of values that are large enough to be blobs. */
  readonly blobShare: number;
  readonly oracle: Oracle;
  /** Reports a violation. */
  readonly fail: (error: unknown) => void;
}

export class Client {
  readonly #name: string;
  readonly #parts: WorkloadParts;
  readonly #open = new Set<() => void>();
  readonly #usesSession: boolean;
  /** It retries early on another node, so abandoned requests may arrive late. */
  readonly #hasShortTimeout: boolean;
  #clientId: number | undefined;
  /** The sequence number of its next write in the session. */
  seq = 0;
  #values = 0;
  #stopped = false;
  /** The latest known revisions, for conditions. */
  readonly #revisions = new Map<string, number>();
  readonly #mixed: MixedOperations;

  constructor(name: string, parts: WorkloadParts) {
    this.#name = name;
    this.#parts = parts;
    this.#usesSession = parts.random.chance(0.5);
    this.#hasShortTimeout = parts.random.chance(0.3);
    this.#mixed = new MixedOperations({
      ...parts,
      value: () => this.#value(),
      exchange: (ask, then) => this.#exchange(parts.random.pick(parts.hosts), ask, then),
      update: (update, then) => this.#update(update, then),
      note: (operation) => void parts.history.push({ client: name, ...operation }),
      checked: (check) => this.#checked(check),
    });
  }

  start(): void {
    const { world, random, pace } = this.#parts;
    world.after(random.between(0, pace.thinkMs), () => this.#next());
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Ends the run: the outcomes of pending requests stay unknown. */
  finish(): void {
    for (const giveUp of [...this.#open]) giveUp();
  }

  #next(): void {
    if (this.#stopped) return;
    const { random } = this.#parts;
    const needsSession = this.#usesSession && this.#clientId === undefined;
    if (!needsSession && random.chance(0.3)) {
      this.#mixed.next(() => this.start());
      return;
    }
    const key = random.pick(KEYS);
    const action = this.#action(key);
    if (action.type === 'get') this.read(random.pick(this.#parts.hosts), key, () => this.start());
    else if (needsSession) this.#register();
    else this.#writeOnce(key, action);
  }

  /** Tries to open a session; repeated until one is available. */
  #register(): void {
    const { random } = this.#parts;
    this.#exchange(
      random.pick(this.#parts.hosts),
      (service) => service.openSession(),
      (answer) => {
        if (answer.type === 'done') this.#clientId = answer.value;
        this.start();
      },
    );
  }

  /** A write of one key: a single operation in the history, which takes effect at most once. */
  #writeOnce(key: string, action: Exclude<Action, { type: 'get' }>): void {
    const { world, history } = this.#parts;
    const invokeMs = world.nowMs;
    this.#update(commandOf(key, action), (answer) => {
      const outcome = typeof answer === 'string' ? { type: answer } : outcomeOf(answer);
      if ('revision' in outcome) this.#revisions.set(key, outcome.revision ?? 0);
      history.push({ client: this.#name, key, action, outcome, invokeMs, returnMs: world.nowMs });
      this.start();
    });
  }

  /** Sends an update once or, within a session, until there is a definite result. */
  #update(update: Update, then: (answer: UpdateAnswer) => void): void {
    const { oracle } = this.#parts;
    const finish =
      (tagged: Update) =>
      (answer: UpdateAnswer): void => {
        this.#open.delete(giveUp);
        this.#checked(() => {
          if (typeof answer !== 'string') oracle.replay.checkAnswer(tagged, answer);
          else if (answer === 'not-applied' && isUnique(tagged)) oracle.replay.checkNotApplied(tagged);
        });
        then(answer);
      };
    let giveUp = (): void => undefined;
    if (this.#clientId === undefined) {
      const settle = finish(update);
      giveUp = () => settle('unknown');
      this.#open.add(giveUp);
      this.#exchange(
        this.#parts.random.pick(this.#parts.hosts),
        (service) => service.update(update),
        (answer) => {
          if (!this.#open.has(giveUp)) return;
          if (answer.type === 'done') settle(answer.value);
          else settle(answer.type === 'failed' ? answer.outcome : 'unknown');
        },
      );
      return;
    }
    const session = { clientId: this.#clientId, seq: this.seq, lowestPending: this.seq };
    this.seq += 1;
    const tagged = { ...update, session };
    const settle = finish(tagged);
    giveUp = () => settle('unknown');
    this.#open.add(giveUp);
    this.#repeat(tagged, () => this.#open.has(giveUp), settle);
  }

  /**
   * Retries on random nodes until there is a definite result. Some results are ignored on purpose,
   * and requested again.
   */
  #repeat(tagged: Update, isOpen: () => boolean, settle: (answer: UpdateAnswer) => void): void {
    const { world, random, pace } = this.#parts;
    let attempts = 0;
    const attempt = (): void => {
      attempts += 1;
      this.#exchange(
        random.pick(this.#parts.hosts),
        (service) => service.update(tagged),
        (answer) => {
          if (!isOpen()) return;
          const sure = answer.type === 'done' && !random.chance(0.1);
          if (sure) settle(answer.value);
          else if (answer.type === 'failed' && answer.code === 'session-conflict')
            throw new Error(`${this.#name}: number ${tagged.session?.seq} conflicts with itself`);
          else if (answer.type === 'failed' && answer.code === 'session-expired') {
            this.#clientId = undefined;
            settle(attempts === 1 ? 'not-applied' : 'unknown');
          } else if (attempts === 1 && answer.type === 'failed' && answer.outcome === 'not-applied')
            settle('not-applied');
          else if (attempts >= ATTEMPTS_MAX || this.#stopped) settle('unknown');
          else world.after(random.between(0, pace.thinkMs), attempt);
        },
        this.#hasShortTimeout ? SHORT_TIMEOUT : TIMEOUT,
      );
    };
    attempt();
  }

  #checked(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#parts.fail(error);
    }
  }

  #exchange<T>(
    host: Host,
    ask: (service: StoreService) => Promise<T>,
    then: (answer: Answer<T>) => void,
    timeout: ExchangeParts['timeout'] = TIMEOUT,
  ): void {
    exchange({ ...this.#parts, name: this.#name, timeout }, host, ask, then);
  }

  /** A value that was never used before. */
  #value(): string {
    this.#values += 1;
    const value = `${this.#name}.${this.#values}`;
    const { blobShare, random } = this.#parts;
    return blobShare > 0 && random.chance(blobShare) ? value.padEnd(BLOB_VALUE_BYTES, '.') : value;
  }

  #action(key: string): Action {
    const { random } = this.#parts;
    const value = this.#value();
    const revision = this.#revisions.get(key);
    const condition =
      random.chance(0.5) && revision !== undefined
        ? ({ type: 'revision', revision } as const)
        : ({ type: 'absent' } as const);
    const roll = random.next();
    if (roll < 0.45) return { type: 'get' };
    if (roll < 0.8) return { type: 'set', value };
    if (roll < 0.9) return { type: 'set', value, condition };
    return { type: 'delete' };
  }

  /** Reads a key through `host`, records the outcome, then calls `then`. */
  read(host: Host, key: string, then: () => void): void {
    const { world, random, history, pace, oracle } = this.#parts;
    const invokeMs = world.nowMs;
    const { committed } = oracle;
    const consistency = random.chance(pace.leaseShare) ? 'lease' : 'linearizable';
    const settle = (outcome: Outcome): void => {
      if (!this.#open.delete(giveUp)) return;
      if ('revision' in outcome) this.#revisions.set(key, outcome.revision ?? 0);
      const action = { type: 'get' } as const;
      history.push({ client: this.#name, key, action, outcome, invokeMs, returnMs: world.nowMs });
      then();
    };
    const giveUp = (): void => settle({ type: 'unknown' });
    this.#open.add(giveUp);
    this.#exchange(
      host,
      (service) => service.read([key], consistency),
      (answer) => {
        if (answer.type === 'done') {
          const what = `a ${consistency} read through ${host.id}`;
          this.#checked(() => oracle.replay.checkReads([key], answer.value, { committed, what }));
          settle(outcomeOfRead(answer.value));
        } else settle({ type: answer.type === 'failed' ? answer.outcome : 'unknown' });
      },
    );
  }
}

function outcomeOfRead({ entries: [entry] }: ReadResult): Outcome {
  return entry === undefined
    ? { type: 'missing' }
    : { type: 'value', value: entry.value.toString(), revision: entry.revision };
}

/** The result of an update, as far as its client knows. */
export type UpdateAnswer = UpdateResult | 'not-applied' | 'unknown';

/** Whether no other command equals it, because of its session or a unique value. */
function isUnique(update: Update): boolean {
  if (update.session !== undefined || update.op === 'set') return true;
  return update.op === 'compare-txn' || (update.op === 'txn' && update.ops.some(({ op }) => op === 'set'));
}

function commandOf(key: string, action: Exclude<Action, { type: 'get' }>): Write {
  const { condition } = action;
  const revision = condition?.type === 'revision' ? { ifRevision: condition.revision } : {};
  if (action.type === 'delete') return { op: 'delete', key, ...revision };
  const absent = condition?.type === 'absent' ? { ifAbsent: true } : {};
  return { op: 'set', key, value: Buffer.from(action.value), ...revision, ...absent };
}

function outcomeOf(result: UpdateResult): Outcome {
  switch (result.status) {
    case 'set':
      return { type: 'written', revision: result.revision };
    case 'deleted':
      return { type: 'deleted', revision: result.revision };
    case 'not-found':
      return { type: 'not-found' };
    case 'revision-mismatch':
      return {
        type: 'mismatch',
        currentRevision: result.currentRevision === 0 ? null : result.currentRevision,
      };
    default:
      throw new Error(`unexpected result of a write: ${result.status}`);
  }
}
