/** The option `failFast`: once the cluster is known to be down, calls don't wait for it. */

import type { Outcome } from '../../api/errors.js';
import { waitForTurn } from './turns.js';
import type { Operation } from '../calls/operation.js';
import { type InternalCallOptions, WAITED_MS } from '../calls/time-limit.js';
import { outcomeNote } from '../calls/retry-state.js';
import type { Clock } from '../clock.js';
import { createError, KVError } from '../errors.js';
import type { CallOptions } from '../options.js';
import { runInBackground } from '../platform.js';
import { toMs } from '../settings.js';
import { isClusterDown } from '../transport/failure.js';

/** The pause between two probes. */
const PROBE_PAUSE_MS = 100;

/** Makes a read, or a write that changes nothing. */
type Probe = (key: string | undefined, isWrite: boolean, timeoutMs: number) => Promise<unknown>;

interface Circuit {
  /** Aborted while these calls are known to fail, with the error that has shown it. */
  outage: AbortController;
  /** How many calls have shown that these calls can succeed. */
  answers: number;
}

export class CircuitBreaker {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #probe: Probe;
  readonly #destroyed: AbortSignal;
  // A node whose disk hangs still serves reads, so a read's success says nothing about writes.
  readonly #reads: Circuit = { outage: new AbortController(), answers: 0 };
  readonly #writes: Circuit = { outage: new AbortController(), answers: 0 };
  readonly #pauses: PauseCounter;
  /** The probe of each open circuit. */
  readonly #probes = new Map<Circuit, (timeoutMs: number) => Promise<unknown>>();
  #isProbing = false;

  /** @param timeoutMs the client's time limit */
  constructor(clock: Clock, timeoutMs: number, probe: Probe, destroyed: AbortSignal) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#probe = probe;
    this.#destroyed = destroyed;
    this.#pauses = new PauseCounter(clock, timeoutMs / 2);
  }

  async call<T>(
    operation: Operation<T>,
    options: InternalCallOptions,
    send: (options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const timeoutMs = toMs('timeoutMs', options.timeoutMs) ?? this.#timeoutMs;
    // Skip the breaker for calls that need no majority, and for calls with a longer explicit
    // timeout.
    if (operation.route === 'any' || timeoutMs > this.#timeoutMs) return send(options);
    const isWrite = operation.retry !== 'read';
    const reads = { ...this.#reads };
    const writes = { ...this.#writes };
    const own = isWrite ? writes : reads;
    const { signal } = own.outage;
    if (own.outage.signal.aborted) throw createOutageError(signal, 'not-applied');
    this.#pauses.retain();
    const pauses = this.#pauses.count();
    try {
      const result = await send({ ...options, signal: options.signal ?? signal });
      this.#reads.answers += 1;
      if (isWrite) this.#writes.answers += 1;
      return result;
    } catch (error) {
      if (error instanceof KVError && error.code === 'aborted' && options.signal === undefined)
        throw createOutageError(signal, error.outcome);
      const hadFullTimeout = timeoutMs === this.#timeoutMs && (options[WAITED_MS] ?? 0) === 0;
      const isConclusive = hadFullTimeout && operation.isSlow !== true;
      // If this process was paused, the timeout proves nothing: the answer may be waiting unread.
      const wasPaused = this.#pauses.count() > pauses;
      if (isConclusive && !wasPaused && showsClusterDown(error) && !signal.aborted) {
        const isSilent = reads.answers === this.#reads.answers;
        if (isSilent) this.#open(this.#reads, error, (ms) => this.#probe(operation.key, false, ms));
        if (isWrite ? writes.answers === this.#writes.answers : isSilent)
          this.#open(this.#writes, error, (ms) => this.#probe(operation.key, isWrite, ms));
      }
      throw error;
    } finally {
      this.#pauses.release();
    }
  }

  /** Rejects the circuit's calls until a probe is answered. */
  #open(circuit: Circuit, cause: unknown, probe: (timeoutMs: number) => Promise<unknown>): void {
    if (circuit.outage.signal.aborted) return;
    circuit.outage.abort(cause);
    this.#probes.set(circuit, probe);
    if (!this.#isProbing) void runInBackground(() => this.#probeUntilAnswered());
  }

  /** One loop serves both circuits, since the pauses of two loops would drift apart. */
  async #probeUntilAnswered(): Promise<void> {
    this.#isProbing = true;
    while (this.#probes.size > 0) {
      const timeoutMs = await waitForTurn(this.#clock, PROBE_PAUSE_MS, this.#timeoutMs, this.#destroyed);
      const attempts = [...this.#probes].map(async ([circuit, probe]) => {
        if (await probe(timeoutMs).then(() => false, showsClusterDown)) return;
        this.#probes.delete(circuit);
        circuit.outage = new AbortController();
      });
      await Promise.all(attempts);
    }
    this.#isProbing = false;
  }
}

/**
 * Counts the event loop's pauses of `pauseMs` or more. The timer runs only while the counter is
 * retained.
 */
class PauseCounter {
  readonly #clock: Clock;
  readonly #pauseMs: number;
  #users = 0;
  #pauses = 0;
  #lastRunMs = 0;
  #cancel: (() => void) | undefined;

  constructor(clock: Clock, pauseMs: number) {
    this.#clock = clock;
    this.#pauseMs = pauseMs;
  }

  retain(): void {
    this.#users += 1;
    if (this.#users === 1) this.#tick();
  }

  release(): void {
    this.#users -= 1;
    if (this.#users === 0) this.#cancel?.();
  }

  /** Includes a pause that the timer has not noticed yet. */
  count(): number {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#lastRunMs >= this.#pauseMs) {
      this.#pauses += 1;
      this.#lastRunMs = nowMs;
    }
    return this.#pauses;
  }

  #tick(): void {
    this.count();
    this.#lastRunMs = this.#clock.nowMs();
    this.#cancel = this.#clock.after(this.#pauseMs / 4, () => this.#tick());
  }
}

function showsClusterDown(error: unknown): boolean {
  return error instanceof KVError && isClusterDown(error);
}

function createOutageError(outage: AbortSignal, outcome: Outcome): KVError {
  const cause = outage.reason as KVError;
  const message = `the cluster has been down since an earlier call failed (${cause.code}), so this call failed immediately (failFast)`;
  return createError({
    code: 'unavailable',
    message: message + outcomeNote(outcome),
    retryable: true,
    outcome,
    cause,
  });
}
