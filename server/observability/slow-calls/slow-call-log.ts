/** A node's slow calls and its measurements, in periods of ten seconds. Kept only in memory. */

import type { SlowCall } from '../../../api/inspection/slow-calls.js';
import { ServiceError } from '../../../api/service-error.js';
import type { Clock } from '../../../system/clock.js';
import type { RequestUsage } from '../../admission/admitter.js';
import { findPrefix } from '../../admission/target.js';

export const PERIOD_MS = 10_000;
/** 15 minutes. */
const PERIODS_MAX = 90;
/** A period with more slow calls lists only the slowest call of each kind. */
const SINGLE_CALLS_MAX = 10;
/** Beyond this many kinds in a period, a call only replaces a faster one. */
const KINDS_MAX = 32;
/** The followers or tenants for which a period measures one step. */
const SUBJECTS_MAX = 32;
/** An alarm needs so many bad periods. For `calls-slow`, more than this share of calls is slow. */
export const SLOW_ALARM = { share: 0.1, periodsMin: 3, periods: 6 } as const;

type OwnStep = 'event loop delay' | 'log sync' | 'write queue' | 'apply';
type Step = OwnStep | 'append to' | 'heartbeat to' | 'limit wait of' | 'turn wait of';
/** @param subject the follower that has responded, or the tenant that has waited */
export type Measure = (step: Step, durationMs: number, subject?: string) => void;

/** For how long a node was not running, and for how long it waited for its disk. */
export type StalledMs = Record<'notRunning' | 'disk', number>;

class Period {
  readonly stalledMs: StalledMs = { notRunning: 0, disk: 0 };
  /** `limited` calls were slow only because of their tenant's own limit. */
  readonly counts = { calls: 0, slow: 0, limited: 0 };
  readonly singles: SlowCall[] = [];
  readonly slowestByKind = new Map<string, SlowCall>();
  readonly steps: { [Name in Step]?: Map<string, { count: number; sumMs: number; maxMs: number }> } = {};

  add(call: SlowCall): void {
    const { singles, slowestByKind } = this;
    if (singles.length < SINGLE_CALLS_MAX) singles.push(call);
    const kind = JSON.stringify([call.operation, call.tenant, call.prefix, call.result]);
    const known = slowestByKind.get(kind);
    const slowest = known === undefined || call.durationMs > known.durationMs ? call : known;
    slowestByKind.set(kind, { ...slowest, count: (known?.count ?? 0) + 1 });
    if (slowestByKind.size <= KINDS_MAX) return;
    const [fastest] = [...slowestByKind].reduce((a, b) => (b[1].durationMs <= a[1].durationMs ? b : a));
    slowestByKind.delete(fastest);
  }
}

export interface SlowCallLogOptions {
  readonly node: string;
  readonly clock: Pick<Clock, 'nowMs' | 'background'>;
  readonly wallMs: () => number;
  readonly thresholdMs: () => number;
  /** The totals since the node's start; undefined while it is starting. */
  readonly stalledMs?: () => StalledMs | undefined;
  readonly logger: { warn(message: string): void };
}

export type SlowCallRecorder = Pick<SlowCallLog, 'record'>;

export class SlowCallLog {
  readonly #options: SlowCallLogOptions;
  /** By the monotonic time, divided by `PERIOD_MS`. They begin on demand, without a timer. */
  readonly #periods = new Map<number, Period>();
  #countedMs: StalledMs = { notRunning: 0, disk: 0 };
  #unlogged = 0;
  #cancelLog: (() => void) | undefined;

  constructor(options: SlowCallLogOptions) {
    this.#options = options;
  }

  readonly measure: Measure = (step, durationMs, subject = '') => {
    const bySubject = (this.#findCurrentPeriod().steps[step] ??= new Map<string, never>());
    const durations = bySubject.get(subject) ?? { count: 0, sumMs: 0, maxMs: 0 };
    if (durations.count === 0 && bySubject.size < SUBJECTS_MAX) bySubject.set(subject, durations);
    durations.count += 1;
    durations.sumMs += durationMs;
    durations.maxMs = Math.max(durations.maxMs, durationMs);
  };

  /** Call when a request ends, unless its caller has asked it to wait. */
  record(operation: string, usage: RequestUsage | undefined, error: unknown, isAbandoned: boolean): void {
    if (usage?.startMs === undefined) return;
    const { clock, node, wallMs, thresholdMs } = this.#options;
    const { tenant, target, operations, bytes } = usage;
    const durationMs = clock.nowMs() - usage.startMs;
    // The parts of a request may wait at the same time.
    const limitWaitMs = Math.min(usage.limitWaitMs, durationMs);
    const turnWaitMs = Math.min(usage.turnWaitMs, durationMs);
    if (limitWaitMs > 0) this.measure('limit wait of', limitWaitMs, tenant);
    if (turnWaitMs > 0) this.measure('turn wait of', turnWaitMs, tenant);
    const period = this.#findCurrentPeriod();
    period.counts.calls += 1;
    if (durationMs <= thresholdMs()) return;
    period.counts.slow += 1;
    if (durationMs - limitWaitMs <= thresholdMs()) period.counts.limited += 1;
    else this.#logLater();
    const first = target !== undefined && 'op' in target ? target.op : 'list';
    const outcome = error instanceof ServiceError ? error.code : error === undefined ? 'ok' : 'failed';
    period.add({
      time: new Date(wallMs() - durationMs).toISOString(),
      durationMs: Math.round(durationMs),
      node,
      operation: operation === 'pipeline' ? `pipeline ${first}` : operation,
      tenant,
      prefix: findPrefix(target, 1),
      operations,
      bytes,
      result: isAbandoned ? 'abandoned' : outcome,
      limitWaitMs: Math.round(limitWaitMs),
      turnWaitMs: Math.round(turnWaitMs),
      count: 1,
    });
  }

  /** What the periods that `SLOW_ALARM` looks at have shown. The current one is not over. */
  summarize() {
    this.#findCurrentPeriod();
    const current = Math.floor(this.#options.clock.nowMs() / PERIOD_MS);
    const recent = [...this.#periods].filter(([at]) => at < current && at >= current - SLOW_ALARM.periods);
    const slowPeriods = recent
      .map(([, { counts }]) => counts)
      .filter(({ calls, slow, limited }) => slow - limited > SLOW_ALARM.share * (calls - limited)).length;
    return { slowPeriods, stalls: recent.map(([, { stalledMs }]) => stalledMs) };
  }

  report() {
    const { clock, wallMs } = this.#options;
    this.#findCurrentPeriod();
    this.#countStalls();
    return [...this.#periods].map(([number, { counts, stalledMs, singles, slowestByKind, steps }]) => ({
      startMs: wallMs() - clock.nowMs() + number * PERIOD_MS,
      counts,
      stalledMs,
      listed: counts.slow > SINGLE_CALLS_MAX ? [...slowestByKind.values()] : singles,
      durations: Object.entries(steps).flatMap(([step, bySubject]) =>
        [...bySubject].map(([subject, sums]) => ({ name: `${step} ${subject}`.trim(), ...sums })),
      ),
    }));
  }

  stop(): void {
    this.#cancelLog?.();
  }

  #findCurrentPeriod(): Period {
    const number = Math.floor(this.#options.clock.nowMs() / PERIOD_MS);
    const period = this.#periods.get(number) ?? new Period();
    if (this.#periods.has(number)) return period;
    this.#countStalls();
    for (const old of this.#periods.keys()) if (old <= number - PERIODS_MAX) this.#periods.delete(old);
    this.#periods.set(number, period);
    return period;
  }

  /** Adds the new stalled time to the latest period. A node that rejoins starts its totals over. */
  #countStalls(): void {
    const totalMs = { ...(this.#options.stalledMs?.() ?? this.#countedMs) };
    const { stalledMs } = [...this.#periods.values()].at(-1) ?? new Period();
    for (const cause of ['notRunning', 'disk'] as const)
      stalledMs[cause] += Math.max(0, totalMs[cause] - this.#countedMs[cause]);
    this.#countedMs = totalMs;
  }

  /** The line names no key, since logs leave the node. */
  #logLater(): void {
    const { clock, logger, thresholdMs } = this.#options;
    this.#unlogged += 1;
    this.#cancelLog ??= clock.background(PERIOD_MS, () => {
      logger.warn(
        `calls that took over ${thresholdMs()} ms in the last 10 s: ${this.#unlogged}; run kv slow`,
      );
      [this.#unlogged, this.#cancelLog] = [0, undefined];
    });
  }
}

/** Returns a clock that measures the event loop's delay by how late its background timers fire. */
export function measureLoopDelay(clock: Clock, measure: Measure): Clock {
  const background: Clock['background'] = (delayMs, task) => {
    const dueMs = clock.nowMs() + delayMs;
    return clock.background(delayMs, () => {
      measure('event loop delay', Math.max(0, clock.nowMs() - dueMs));
      task();
    });
  };
  return { ...clock, background };
}
