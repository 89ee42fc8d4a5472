/** `../platform.ts` for browsers and edge runtimes, with nothing but the APIs of the web. */

import type { Clock } from '../clock.js';
import type { Platform } from '../platform.js';
import { createFetchTransport } from './fetch-transport.js';

/** No timer keeps a page or a worker alive, so there is nothing to `unref`. */
const clock: Clock = {
  nowMs: () => performance.now(),
  after(ms, task) {
    const timer = setTimeout(task, ms);
    return () => clearTimeout(timer);
  },
  soon: nextTask,
  afterMicrotasks: nextTask,
};

/**
 * Browsers delay a nested timer by 4 ms, and one in a hidden tab by a second or more. They don't
 * delay a message. Edge runtimes may lack the channel, and have no such delays.
 */
function nextTask(task: () => void): void {
  if (!('document' in globalThis)) {
    setTimeout(task, 0);
    return;
  }
  const { port1, port2 } = new MessageChannel();
  port1.addEventListener('message', () => {
    port1.close();
    task();
  });
  port1.start();
  port2.postMessage(undefined);
}

export const systemPlatform: Platform = {
  clock,
  random: () => Math.random(),
  // `randomUUID` is missing on a page that came by plain HTTP.
  uniqueId: () =>
    Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join(
      '',
    ),
  processName: () => (globalThis as { location?: { host: string } }).location?.host ?? 'web',
  createTransport: createFetchTransport,
  repeatsRequests: true,
  connectionsPerNodeMax: 6,
};

/** The web has nothing like `AsyncLocalStorage`. */
export function createAsyncContext(): undefined {
  return undefined;
}

export function captureContext(): <R>(task: () => R) => R {
  return (task) => task();
}

export const runInBackground = captureContext();

/** Each of these bytes becomes an argument of one call, and the stack limits their number. */
const CHUNK_BYTES = 8192;

export function toBase64(bytes: Uint8Array): string {
  let binary = '';
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    binary += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES));
  return btoa(binary);
}

export function fromBase64(text: string): Uint8Array {
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at += 1) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

export function warn(error: Error): void {
  console.warn(error);
}

type Listener = (...values: unknown[]) => void;

/** As much of Node.js's class as Keyv uses of a store. */
export class EventEmitter {
  readonly #listeners = new Map<string, readonly Listener[]>();

  on(event: string, listener: Listener): this {
    this.#listeners.set(event, [...(this.#listeners.get(event) ?? []), listener]);
    return this;
  }

  emit(event: string, ...values: unknown[]): boolean {
    for (const listener of this.#listeners.get(event) ?? []) listener(...values);
    return this.#listeners.has(event);
  }

  listenerCount(event: string): number {
    return this.#listeners.get(event)?.length ?? 0;
  }
}

/** An unhandled rejection ends nothing here. */
export function rejectQuietly(reject: () => void): void {
  reject();
}
