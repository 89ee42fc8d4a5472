/**
 * The process around a simulated client, which a test can suspend or kill. Only timers and
 * responses wake an application, so holding them back stops all code that waits for them.
 */

import type { Clock } from '../../client/clock.js';
import type { Platform } from '../../client/platform.js';
import type { Transport } from '../../client/transport/transport.js';
import type { World } from './world.js';

/** What wakes a process: the end of the application's sleep, or the client's timer or response. */
type TaskKind = 'sleep' | 'client';

export class ClientProcess {
  /** Its name in the simulated network and in the log. */
  readonly name: string;
  readonly #world: World;
  readonly #onWake: () => void;
  readonly #transports: Transport[] = [];
  /** The tasks that fell due during the pause, in order. */
  readonly #held: Record<TaskKind, (() => void)[]> = { sleep: [], client: [] };
  #state: 'running' | 'paused' | 'crashed' = 'running';
  #pause: { readonly untilMs: number; readonly cancel: () => void } | undefined;

  /** @param onWake called whenever a timer or a response is about to run code in this process */
  constructor(name: string, world: World, onWake: () => void) {
    this.name = name;
    this.#world = world;
    this.#onWake = onWake;
  }

  get state(): 'running' | 'paused' | 'crashed' {
    return this.#state;
  }

  /** Like `SIGSTOP`: the clock keeps running, and connections stay open. */
  pause(durationMs: number): void {
    const untilMs = this.#world.nowMs + durationMs;
    if (this.#state === 'crashed' || untilMs <= (this.#pause?.untilMs ?? this.#world.nowMs)) return;
    this.#pause?.cancel();
    this.#pause = { untilMs, cancel: this.#world.after(durationMs, () => this.resume()) };
    this.#state = 'paused';
  }

  /**
   * Sleeps end first, which is the worst case: the application acts on what it knew before the
   * pause, before its client can notice that a lock is lost.
   */
  resume(): void {
    if (this.#state !== 'paused') return;
    this.#pause?.cancel();
    this.#pause = undefined;
    this.#state = 'running';
    // Each task is an event of its own, so that the code it wakes acts before the next one runs.
    for (const kind of ['sleep', 'client'] as const)
      for (const task of this.#held[kind].splice(0)) this.#world.after(0, () => this.run(task, kind));
  }

  /** Like `SIGKILL`: connections close, but a request that was already sent still arrives. */
  crash(): void {
    this.#pause?.cancel();
    this.#state = 'crashed';
    for (const transport of this.#transports) transport.destroy();
  }

  /** Runs the task now, or after the pause, or never if the process has crashed. */
  run(task: () => void, kind: TaskKind = 'client'): void {
    if (this.#state === 'paused') this.#held[kind].push(task);
    if (this.#state !== 'running') return;
    this.#onWake();
    task();
  }

  /** Returns a platform whose timers and requests belong to this process. */
  wrap(platform: Platform): Platform {
    return {
      ...platform,
      clock: this.#wrapClock(platform.clock),
      createTransport: (options, clock) => this.#wrapTransport(platform.createTransport(options, clock)),
    };
  }

  #wrapClock(clock: Clock): Clock {
    return {
      nowMs: () => clock.nowMs(),
      after: (ms, task, unref) => {
        // A timer that fell due during a pause can still be cancelled.
        let pending: (() => void) | undefined = task;
        const cancel = clock.after(ms, () => this.run(() => pending?.()), unref);
        return () => {
          pending = undefined;
          cancel();
        };
      },
      soon: (task) => clock.soon(() => this.run(task)),
      afterMicrotasks: (task) => clock.afterMicrotasks(() => this.run(task)),
    };
  }

  #wrapTransport(transport: Transport): Transport {
    this.#transports.push(transport);
    return {
      exchange: (request) => this.#send(() => transport.exchange(request)),
      stream: async (request) => {
        const opened = await this.#send(() => transport.stream(request));
        return opened.kind === 'streaming' ? { ...opened, chunks: this.#receive(opened.chunks) } : opened;
      },
      destroy: () => transport.destroy(),
    };
  }

  async #send<T>(exchange: () => Promise<T>): Promise<T> {
    if (this.#state !== 'running') await this.#whenRunning();
    const response = await exchange();
    await this.#whenRunning();
    return response;
  }

  async *#receive(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    try {
      for await (const chunk of chunks) {
        await this.#whenRunning();
        yield chunk;
      }
    } finally {
      // The end of a stream, or its error, would also wake the process.
      await this.#whenRunning();
    }
  }

  #whenRunning(): Promise<void> {
    return new Promise((resolve) => this.run(resolve));
  }
}
