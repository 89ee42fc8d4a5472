/** Long histories of the time of day. The workload `clocks` has short ones, with whole clusters. */

import test from 'ava';
import { Random } from '../../../apps/testing/random.js';
import type { ClockUncertainty } from '../../../state-machine/kv/clock-uncertainty.js';
import {
  NO_CORRECTIONS,
  STOPWATCHES_MAX,
  decodeCorrections,
  setWallClock,
  type ClockState,
} from '../../../state-machine/kv/layout/corrections.js';
import {
  deadlineAfter,
  listClocks,
  reserveClock,
  timeLeftMs,
} from '../../../state-machine/kv/layout/deadlines.js';
import { decodeTime, type Row } from '../../../state-machine/kv/rows.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { longTest } from '../../support/size.js';

const HOUR_MS = 3_600_000;

class Time implements ClockState {
  readonly format = STATE_FORMAT;
  readonly logTimeMs = 0;
  wallClockOffsetMs = Date.UTC(2030, 0);
  corrections = NO_CORRECTIONS;

  putUnchained(_row: Row, record: Buffer): void {
    this.wallClockOffsetMs = decodeTime(record);
    this.corrections = decodeCorrections(record);
  }

  step(hours: number, doubt?: ClockUncertainty): void {
    setWallClock(this, { offsetMs: this.wallClockOffsetMs + hours * HOUR_MS, ...doubt });
  }

  /** Returns the deadline of a duration that begins on waking. */
  sleep(hours: number, durationHours: number): number {
    this.step(0, { doubtMs: 0, behindMs: hours * HOUR_MS });
    const deadline = this.begin(durationHours);
    this.step(hours);
    return deadline;
  }

  readonly begin = (hours: number): number => deadlineAfter(hours * HOUR_MS, this);
  readonly hoursLeft = (deadline: number): number => timeLeftMs(deadline, this)! / HOUR_MS;
}

longTest(
  'durations keep their length through sleeps, outages and clocks that are behind for a while',
  (t) => {
    for (let seed = 0; seed < 10; seed += 1) {
      const [random, time] = [new Random(seed), new Time()];
      const ends: [deadline: number, hour: number][] = [[time.begin(5000), 5000]];
      let now = 0;
      for (let round = 0; round < 100; round += 1) {
        const [hours, duration] = [random.integer(1, 12), random.integer(1, 20)];
        const kind = random.pick(['sleep', 'outage', 'behind']);
        if (kind !== 'behind') now += hours;
        if (kind === 'sleep') ends.push([time.sleep(hours, duration), now + duration]);
        else
          for (const step of kind === 'outage' ? [hours] : [-hours, -3, hours + 3]) {
            time.step(step);
            ends.push([time.begin(duration), now + duration]);
          }
        const wrong = ends.find(([deadline, hour]) => time.hoursLeft(deadline) !== Math.max(0, hour - now));
        t.is(wrong, undefined, `seed ${seed}, round ${round}`);
      }
    }
  },
);

test('with all stopwatches in use, no duration ends early by a sleep, and only one period is late', (t) => {
  const time = new Time();
  const deadlines = Array.from({ length: STOPWATCHES_MAX + 1 }, () => time.sleep(1, 100));
  const hoursLate = deadlines.map((deadline, at) => time.hoursLeft(deadline) - (100 - STOPWATCHES_MAX + at));
  t.deepEqual(hoursLate, [1, ...Array<number>(STOPWATCHES_MAX).fill(0)]);
});

test('a deadline holds in another cluster, after a correction and sleeps in its own', (t) => {
  const [source, target] = [new Time(), new Time()];
  source.begin(100);
  source.step(-1000);
  source.sleep(8, 100);
  const deadline = source.sleep(8, 5);
  target.wallClockOffsetMs = source.wallClockOffsetMs;
  reserveClock(deadline, target);
  t.is(target.hoursLeft(deadline), 5);
  t.true(listClocks(target).some(({ first, last }) => first <= -deadline && -deadline <= last));
});
