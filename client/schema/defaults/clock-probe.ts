/**
 * A default such as `new Date()` looks constant within one millisecond. So the first write that
 * leaves a time to its readers waits for the next millisecond, before it reads its value again.
 */

import type { Path } from '../../json.js';
import { encodePath } from '../paths.js';

/** When a codec has checked more fields, it forgets them, and checks them again. */
const CHECKED_FIELDS_MAX = 1024;
/** A few milliseconds. Fake timers and some edge runtimes stop the clock. */
const CLOCK_READS_MAX = 100_000;

const TIME = /\b\d{13}n?\b|:\d\d\.\d{3}/;

/** True if the JSON text or the plain value has a time in milliseconds, or that of a `Date`. */
export function hasTime(value: unknown): boolean {
  return (typeof value === 'string' || typeof value === 'number') && TIME.test(String(value));
}

/** NaN if the value is no time. */
export function toTimeMs(value: unknown): number {
  if (typeof value === 'string') return Number(value.replace(/n$/, '')) || Date.parse(value);
  return typeof value === 'number' ? value : NaN;
}

/** Waits for the next millisecond. False if it does not come. */
export function awaitNextMs(): boolean {
  const startMs = Date.now();
  for (let reads = 0; reads < CLOCK_READS_MAX; reads += 1) if (Date.now() !== startMs) return true;
  return false;
}

export class ClockProbe {
  readonly #checked = new Set<string>();

  /** Waits for the next millisecond, unless all fields are checked. False if it does not come. */
  awaitTick(fields: readonly Path[]): boolean {
    return fields.every((path) => this.#checked.has(encodeField(path))) || awaitNextMs();
  }

  markChecked(fields: readonly Path[]): void {
    if (this.#checked.size >= CHECKED_FIELDS_MAX) this.#checked.clear();
    for (const path of fields) this.#checked.add(encodeField(path));
  }
}

/** The same for all items of a list. */
function encodeField(path: Path): string {
  return encodePath(path.filter((name) => typeof name === 'string'));
}
