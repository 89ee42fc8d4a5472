import test from 'ava';
import fc from 'fast-check';
import { DATE_MS_MAX } from '../../../api/write-options.js';
import { formatDate, readDate } from '../../../apps/cli/date.js';

const read = (text: string, order?: 'dmy' | 'mdy'): number =>
  readDate(
    text,
    (fault) => {
      throw new Error(fault);
    },
    { order },
  ).timeMs;

test('every date is read as it was written', (t) => {
  const dates = fc.oneof(fc.integer({ min: 1e10, max: 1e13 }), fc.integer({ min: 1e10, max: DATE_MS_MAX }));
  fc.assert(
    fc.property(dates, (date) => read(formatDate(date)) === date),
    { seed: 1 },
  );
  for (const time of ['15:00+01:00', '14:00:00+00', '19:30:00+0530', '09:00:00 -0500', '14:00:00 UTC'])
    t.is(read(`2030-03-01 ${time}`), Date.UTC(2030, 2, 1, 14));
});

test('a number that stands for never or a duration is refused', (t) => {
  for (const text of ['0', '60000', '47543'])
    t.throws(() => read(text), { message: /too small for milliseconds/ });
});

test('the dates of HTTP and Unix times are read', (t) => {
  const time = Date.UTC(2030, 2, 1, 14);
  for (const day of ['Fri, 01 Mar 2030', 'Friday, 01-Mar-30', 'Fri, 01-Mar-2030'])
    t.is(read(`${day} 14:00:00 GMT`), time, day);
  for (const text of [`${time / 1000}`, `${time}`, `${time}.0`, `${time}000`]) t.is(read(text), time, text);
});

test('a date without a zone is local, and a day alone is its start', (t) => {
  for (const text of [
    '20300315140000',
    '203003151400',
    '2030-03-15T14:00',
    '3/15/2030 2:00 PM',
    '15.03.2030 14:00',
  ])
    t.is(read(text), new Date(2030, 2, 15, 14).getTime(), text);
  for (const text of ['2030-03-15', '20300315', '15/03/2030', '15-Mar-30', 'Friday, March 15, 2030'])
    t.is(read(text), new Date(2030, 2, 15).getTime(), text);
});

test('a date with two meanings, or with none, is refused', (t) => {
  const vague = ['', '14:00', 'today', '3/1/2030', '2030-03-01 14:00 CST', '1.9E+12'];
  for (const text of [...vague, '2030-02-30T14:00Z', '20300230140000', '2030-03-01T25:00Z'])
    t.throws(() => read(text), { message: /is not a valid, unambiguous date/ }, text);
});

test('a date of digits means the same with the fraction that a spreadsheet adds', (t) => {
  const time = new Date(2030, 2, 1).getTime();
  for (const text of [
    '20300301000000',
    '203003010000',
    '20300301',
    `${time / 1000}`,
    `${time}`,
    `${time}000`,
  ])
    for (const fraction of ['.0', '.00', ',0']) t.is(read(text + fraction), time, text + fraction);
});

test('a given order decides between the day and the month, and refuses what contradicts it', (t) => {
  const days = fc.date({ min: new Date(2001, 0), max: new Date(2069, 0), noInvalidDate: true });
  fc.assert(
    fc.property(
      days,
      fc.constantFrom('/', '-', '.'),
      fc.constantFrom(0, 2000),
      (date, separator, century) => {
        const [year, month, day] = [date.getUTCFullYear(), date.getUTCMonth() + 1, date.getUTCDate()];
        const write = (...parts: number[]) =>
          `${[...parts, String(year - century).padStart(2, '0')].join(separator)} 14:00 UTC`;
        const time = Date.UTC(year, month - 1, day, 14);
        return read(write(day, month), 'dmy') === time && read(write(month, day), 'mdy') === time;
      },
    ),
    { seed: 1 },
  );
  t.is(read('2031-05-12T00:00Z', 'dmy'), Date.UTC(2031, 4, 12));
  t.throws(() => read('14/03/2031', 'mdy'), { message: /invalid date/ });
  t.throws(() => read('14/03/31'), { message: /is not a valid, unambiguous date/ });
});
