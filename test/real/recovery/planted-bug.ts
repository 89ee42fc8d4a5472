/** Loaded into a program with `--import`, it breaks the state machine for the key `poison`. */

import { keyRow } from '../../../state-machine/kv/key-order.js';

const ROW = keyRow('poison');
/** The function in which the bug strikes. */
const PLACE = process.env['PLANTED_IN'] ?? 'applyBatch';
const set = Reflect.get(Map.prototype, 'set') as (key: unknown, value: unknown) => unknown;

Error.stackTraceLimit = 50;
// The programs are bundled, so only built-ins can be replaced. A working set has its rows in maps.
Reflect.set(Map.prototype, 'set', function (this: unknown, key: unknown, value: unknown) {
  const error = key === ROW ? new Error('a planted bug') : undefined;
  if (error?.stack?.includes(PLACE) === true) throw error;
  return set.call(this, key, value);
});
