import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { fullBackupName } from '../../../backup/names.js';
import { formatTime, parseTime } from '../../../apps/cli/time.js';

/** 00:30 on the next day in Berlin. */
const NOW_MS = Date.parse('2026-12-01T23:30:00Z');

function useBerlin(t: ExecutionContext): void {
  const { TZ } = process.env;
  process.env['TZ'] = 'Europe/Berlin';
  t.teardown(() => {
    if (TZ === undefined) delete process.env['TZ'];
    else process.env['TZ'] = TZ;
  });
}

test.serial('--at reads ordinary spellings, and says when it has assumed the zone', (t) => {
  useBerlin(t);
  const withZone = {
    '2026-03-01T13:05:30Z': '2026-03-01T13:05:30.000Z',
    '2026-03-01 13:05:30.123456789Z': '2026-03-01T13:05:30.123Z',
    '2026-03-01 13:05:30,5 UTC': '2026-03-01T13:05:30.500Z',
    '2026-03-01 08:05:30 -05:00': '2026-03-01T13:05:30.000Z',
    '2026-03-01T18:35+0530': '2026-03-01T13:05:00.000Z',
    '2026-03-01 14:05:30+01': '2026-03-01T13:05:30.000Z',
    'Sun Mar  1 13:05:30 UTC 2026': '2026-03-01T13:05:30.000Z',
    'Sun, 01 Mar 2026 13:05:30 GMT': '2026-03-01T13:05:30.000Z',
    '23:00 utc': '2026-12-01T23:00:00.000Z',
    '10m ago': '2026-12-01T23:20:00.000Z',
    '1h30m ago': '2026-12-01T22:00:00.000Z',
    '2 days 1 second ago': '2026-11-29T23:29:59.000Z',
    '1 week ago': '2026-11-24T23:30:00.000Z',
    'an hour ago': '2026-12-01T22:30:00.000Z',
    '20260301T130530.250Z': '2026-03-01T13:05:30.250Z',
    'full/0000000000000100-2-20260301T130530.250Z.snap': '2026-03-01T13:05:30.250Z',
    '0000000000000160-2-20260301T130530.250Z-60.seg': '2026-03-01T13:05:30.250Z',
    'Sun Mar 01 2026 14:05:30 GMT+0100 (Central European Standard Time)': '2026-03-01T13:05:30.000Z',
    '2026-03-01T14:05:30+01:00[Europe/Berlin]': '2026-03-01T13:05:30.000Z',
    '2026-03-01 14:05:30.250000001 +0100 CET m=+0.000012345': '2026-03-01T13:05:30.250Z',
    '2026-03-01 13:05:30 +0000 UTC': '2026-03-01T13:05:30.000Z',
    '2026-03-01 17:05:30 +0400 +04': '2026-03-01T13:05:30.000Z',
    'Sun Mar 01 14:05:30 +0100 2026': '2026-03-01T13:05:30.000Z',
    '1772370330250000000': '2026-03-01T13:05:30.250Z',
    '1772370330': '2026-03-01T13:05:30.000Z',
    '@1772370330.25': '2026-03-01T13:05:30.250Z',
    '1772370330250': '2026-03-01T13:05:30.250Z',
  };
  for (const [text, time] of Object.entries(withZone))
    t.deepEqual(parseTime(text, NOW_MS), { timeMs: Date.parse(time) }, text);
  const local = {
    '2026-03-01 14:05:30': '2026-03-01T13:05:30.000Z',
    '2026/7/1 14:05': '2026-07-01T12:05:00.000Z',
    'March 1, 2026, 2:05:30 PM': '2026-03-01T13:05:30.000Z',
    '3/15/2026, 2:05:30\u202fPM': '2026-03-15T13:05:30.000Z',
    '15/03/2026, 14:05:30': '2026-03-15T13:05:30.000Z',
    '1.3.2026, 14:05:30': '2026-03-01T13:05:30.000Z',
    '12:10 am': '2026-12-01T23:10:00.000Z',
    'yesterday 2pm': '2026-12-01T13:00:00.000Z',
    'December 1, 2026 at 12 AM': '2026-11-30T23:00:00.000Z',
    'yesterday at 14:05': '2026-12-01T13:05:00.000Z',
    'December 1, 2026 at 2:05 PM': '2026-12-01T13:05:00.000Z',
    'yesterday 14:05': '2026-12-01T13:05:00.000Z',
  };
  for (const [text, time] of Object.entries(local))
    t.deepEqual(parseTime(text, NOW_MS), { timeMs: Date.parse(time), assumedZone: 'Europe/Berlin' }, text);
});

test.serial('--at refuses what has two meanings, or none', (t) => {
  useBerlin(t);
  const refusals = {
    '2026-03-01': /time of day is missing/,
    '10m': /time of day is missing/,
    '3 months ago': /uses months, which vary in length/,
    '3M ago': /minutes or months/,
    '01/02/2026': /the month could be 01 or 02; write it as 2026-MM-DD/,
    '03/04/2026 10:00': /the month could be 03 or 04/,
    '2026-03-01 10:00 CST': /a zone is UTC or an offset/,
    '2026-02-30 10:00': /invalid date/,
    '1 Foo 2026 10:00': /invalid date/,
    '2026-03-01 24:00': /invalid time of day/,
    '2026-03-01 10:00 +25:00': /invalid time zone/,
    '2026-03-29 02:30': /Europe\/Berlin skipped that time/,
    '2026-10-25 02:30': /Europe\/Berlin showed that time twice/,
    '14:05': /in the future in time zone Europe\/Berlin/,
  };
  for (const [text, message] of Object.entries(refusals))
    t.throws(() => parseTime(text, NOW_MS), { message }, text);
});

test('--at reads every time that kv or JavaScript prints, and fails on other text only with its own message', (t) => {
  const readsPrinted = fc.property(fc.integer({ min: 0, max: NOW_MS }), (timeMs) => {
    const date = new Date(timeMs - (timeMs % 1000));
    const exact = [formatTime(timeMs), fullBackupName({ index: 7, term: 1, timeMs })];
    return (
      exact.every((text) => parseTime(text, NOW_MS).timeMs === timeMs) &&
      [date.toString(), date.toUTCString()].every((text) => parseTime(text, NOW_MS).timeMs === date.getTime())
    );
  });
  const words = fc.constantFrom(...'2026 - 03 : 9 12:30 T Z + . ago h mar pm @ /'.split(' '), ' ');
  const neverBreaks = fc.property(fc.array(words, { maxLength: 9 }), (parts) => {
    try {
      return parseTime(parts.join(''), NOW_MS).timeMs <= NOW_MS;
    } catch (error) {
      return (error as Error).message.startsWith('--at ');
    }
  });
  t.notThrows(() => fc.assert(readsPrinted, { seed: 1, numRuns: 300 }));
  t.notThrows(() => fc.assert(neverBreaks, { seed: 1, numRuns: 500 }));
});
