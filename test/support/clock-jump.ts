/**
 * Preloaded into a node: shifts its wall clock by the milliseconds in the file that KV_TEST_CLOCK
 * names. The monotonic clock is untouched, as when an operator sets the time.
 */

import { readFileSync } from 'node:fs';

const RealDate = Date;
const file = process.env['KV_TEST_CLOCK'] ?? '';
let offsetMs = 0;

setInterval(() => {
  try {
    offsetMs = Number(readFileSync(file, 'utf8'));
  } catch {
    offsetMs = 0;
  }
}, 20).unref();

globalThis.Date = new Proxy(RealDate, {
  construct: (target, given: unknown[]) =>
    Reflect.construct(target, given.length === 0 ? [target.now() + offsetMs] : given) as object,
  get: (target, name, receiver): unknown =>
    name === 'now' ? () => target.now() + offsetMs : Reflect.get(target, name, receiver),
});
