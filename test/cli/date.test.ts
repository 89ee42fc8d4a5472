import test from 'ava';
import fc from 'fast-check';
import { DATE_MS_MAX } from '../../api/write-options.js';
import { formatDate, readDate } from '../../apps/cli/date.js';

const read = (text: string): number =>
  readDate(text, (fault) => {
    throw new Error(fault);
  });

test('every date is read as it was written', (t) => {
  const dates = fc.oneof(fc.integer({ min: 1e10, max: 1e13 }), fc.integer({ min: 1e10, max: DATE_MS_MAX }));
  fc.assert(
    fc.property(dates, (date) => read(formatDate(date)) === date),
    { seed: 1 },
  );
  for (const time of ['15:00+01:00', '14:00:00+00', '19:30:00+0530', '09:00:00 -0500', '14:00:00 UTC'])
    t.is(read(`2030-03-01 ${time}`), Date.UTC(2030, 2, 1, 14));
});

test('a number that stands for never, a duration or a day is refused', (t) => {
  for (const text of ['0', '60000', '47543', '20300301', '203003011400'])
    t.throws(() => read(text), { message: /too small for milliseconds/ });
});

test('a date without its zone, or one that does not exist, is refused', (t) => {
  for (const text of [
    '',
    '2030-03-01',
    '2030-03-01T14:00',
    '2030-02-30T14:00Z',
    '2030-03-01T25:00Z',
    '1.9E+12',
  ])
    t.throws(() => read(text), { message: /must be a time with its zone/ });
});
