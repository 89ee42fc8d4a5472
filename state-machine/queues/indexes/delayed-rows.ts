/**
 * The list of a queue's delayed jobs has a part for each clock
 * (`state-machine/kv/layout/deadlines.ts`). Its readers merge the parts by **position**: the end of
 * a row, with a date in place of the clock's reading.
 */

import { INTEGER_BYTES, integerToLatin1 } from '../../kv/codec/integers.js';
import { listClocks, offsetOfClock, readClock, type ClusterTime } from '../../kv/layout/deadlines.js';
import type { Row, RowBounds } from '../../kv/rows.js';
import { decodeListed, listRows } from './index-rows.js';

export interface PositionedJob {
  readonly id: string;
  readonly position: string;
}

interface DelayedPart {
  readonly dueRows: RowBounds;
  rowsAfter(position: string): RowBounds;
  readonly decode: (row: readonly [Row, Buffer]) => PositionedJob;
}

/** A position may come from a client, as a cursor. */
function readTime(position: string): number {
  return Number(Buffer.from(position.padEnd(INTEGER_BYTES, '\0'), 'latin1').readBigUInt64BE());
}

export function listDelayedParts(queue: string, now: ClusterTime): DelayedPart[] {
  const list = listRows(queue, 'delayed').gte;
  return listClocks(now).map((clock) => {
    const offsetMs = offsetOfClock(clock, now);
    const [gte, lt] = [list + integerToLatin1(clock.first), list + integerToLatin1(clock.last + 1)];
    return {
      dueRows: { gte, lt: list + integerToLatin1(readClock(clock, now) + 1) },
      rowsAfter(position) {
        const reading = readTime(position) + offsetMs;
        if (position === '' || reading < clock.first) return { gte, lt };
        if (reading > clock.last) return { gte: lt, lt };
        return { gte: `${list}${integerToLatin1(reading)}${position.slice(INTEGER_BYTES)}\0`, lt };
      },
      decode([row, record]) {
        const date = Math.max(0, readTime(row.slice(list.length)) - offsetMs);
        return {
          id: decodeListed(record).id,
          position: integerToLatin1(date) + row.slice(list.length + INTEGER_BYTES),
        };
      },
    };
  });
}

export function takeFirst(jobs: readonly PositionedJob[], limit: number): PositionedJob[] {
  return jobs.toSorted((one, other) => (one.position < other.position ? -1 : 1)).slice(0, limit);
}
