import { decodeStretches, isStretchRow } from '../../../state-machine/kv/layout/stretch-rows.js';
import { keyOfRow } from '../../../state-machine/kv/key-order.js';
import { decodeHeader } from '../../../state-machine/kv/layout/records.js';
import { isKeyRow } from '../../../state-machine/kv/rows.js';
import type { StateRow } from '../../../persistence/state-store.js';

/** Whether the stretches among the sorted rows, if any, count exactly the keys among them. */
export function hasExactStretches(rows: readonly StateRow[]): boolean {
  const stretches = decodeStretches(rows.filter(([row]) => isStretchRow(row)));
  if (stretches.length === 0) return true;
  let at = 0;
  for (const [row, record] of rows.filter(([name]) => isKeyRow(name))) {
    while (row >= (stretches[at]?.lt ?? `${row}\0`)) at += 1;
    const stretch = stretches[at];
    if (stretch === undefined || row < stretch.gte) return false;
    stretch.keys -= 1;
    stretch.bytes -= Buffer.byteLength(keyOfRow(row)) + decodeHeader(record).valueBytes;
  }
  return stretches.every(({ keys, bytes }) => keys === 0 && bytes === 0);
}
