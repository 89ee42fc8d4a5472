/**
 * Records the latency of calls to other nodes, and events about them. A busy leader makes thousands
 * of calls per second, so one event summarizes all calls of its kind since the last one.
 */

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { CallStats, CallType } from '../../api/observability.js';
import type { EventLog } from './event-log.js';

/** The interval of events for one kind of call to one peer. */
const EVENT_INTERVAL_MS = 1_000;
/** A call that takes this long counts as slow. */
const SLOW_MS = 500;
/** The interval of events for failed or slow calls of one kind to one peer. */
const FAULT_INTERVAL_MS = 200;

export interface FinishedCall {
  readonly type: CallType;
  readonly to: string;
  readonly durationMs: number;
  /** Undefined if the call succeeded. */
  readonly error?: string;
  readonly isHeartbeat?: boolean;
  /** Arguments and reply, for events. */
  readonly details?: () => Readonly<Record<string, unknown>>;
}

/** The calls of one kind to one peer. */
interface Series {
  readonly type: CallType;
  readonly to: string;
  readonly isHeartbeat: boolean;
  readonly durations: RecordableHistogram;
  errors: number;
  /** Since the last event. */
  calls: number;
  nextEventMs: number;
}

export class CallLog {
  readonly #events: EventLog;
  readonly #self: string;
  /** Monotonic, in milliseconds. */
  readonly #now: () => number;
  /** Never pruned, since there are few peers and types. */
  readonly #series: Series[] = [];
  /** Called for every call that is recorded. */
  onCall: ((call: FinishedCall) => void) | undefined;

  constructor(events: EventLog, self: string, now: () => number) {
    this.#events = events;
    this.#self = self;
    this.#now = now;
  }

  record(call: FinishedCall): void {
    const { type, to, durationMs, error, isHeartbeat = false } = call;
    this.onCall?.(call);
    const series = this.#seriesOf(type, to, isHeartbeat);
    series.calls += 1;
    series.durations.record(Math.max(1, Math.round(durationMs * 1000)));
    if (error !== undefined) series.errors += 1;
    const now = this.#now();
    const isFault = error !== undefined || durationMs >= SLOW_MS;
    if (now < series.nextEventMs - (isFault ? EVENT_INTERVAL_MS - FAULT_INTERVAL_MS : 0)) return;
    series.nextEventMs = now + EVENT_INTERVAL_MS;
    this.#events.record({
      type,
      level: isFault ? 'warning' : 'info',
      message: `${type} to ${to}${error === undefined ? '' : ' failed'}`,
      from: this.#self,
      to,
      ...(isHeartbeat && { isHeartbeat }),
      durationMs: Math.round(durationMs * 1000) / 1000,
      ...(error !== undefined && { error }),
      calls: series.calls,
      ...(call.details && { details: call.details() }),
    });
    series.calls = 0;
  }

  /** Statistics since the start of this node. */
  stats(): readonly CallStats[] {
    return this.#series.map(({ type, to, isHeartbeat, durations, errors }) => ({
      type,
      from: this.#self,
      to,
      ...(isHeartbeat && { isHeartbeat }),
      calls: durations.count,
      errors,
      meanMs: durations.mean / 1000,
      p50Ms: durations.percentile(50) / 1000,
      p99Ms: durations.percentile(99) / 1000,
      maxMs: durations.max / 1000,
    }));
  }

  #seriesOf(type: CallType, to: string, isHeartbeat: boolean): Series {
    let series = this.#series.find(
      (one) => one.to === to && one.type === type && one.isHeartbeat === isHeartbeat,
    );
    if (series === undefined) {
      series = { type, to, isHeartbeat, durations: createHistogram(), errors: 0, calls: 0, nextEventMs: 0 };
      this.#series.push(series);
    }
    return series;
  }
}
