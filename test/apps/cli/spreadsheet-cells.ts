/** Values for CSV exports. `test/release/libreoffice.test.ts` passes them through a spreadsheet. */

const DATE_FORMATS: readonly Intl.DateTimeFormatOptions[] = [
  { dateStyle: 'full' },
  { month: 'short', year: 'numeric' },
  { weekday: 'short', day: 'numeric', month: 'short', year: 'numeric' },
  { weekday: 'short', day: 'numeric', month: 'numeric', year: 'numeric' },
];

/** These days have every month and every day of the week. */
const DAYS = Array.from({ length: 12 }, (_, month) => new Date(2031, month, 4 + month));

const DATES = ['en-US', 'de-DE', 'de-AT'].flatMap((locale) =>
  DATE_FORMATS.flatMap((options) => {
    const formatter = new Intl.DateTimeFormat(locale, options);
    return DAYS.map((day) => formatter.format(day));
  }),
);

/** An English or German spreadsheet may change these. */
export const CONVERTED_CELLS = [
  ...['0.125', '-0.125', '1234.125', 'wahr', 'Falsch', '10:30 vorm.', '5 pm '],
  ...['2031-03-04T10:30', '2031-03-04t10:30', '2031-03-04T10:30:15.123', '2031-03-04T10:30:15,123'],
  ...['Okt 2031', 'Mrz 2031', 'MÄRZ 31', '1. Mai', 'dez-1', 'Di 4.3.2031', 'Di4.3.2031'],
  ...['Tuesday, March 4, 2031', 'March 4, 2031 Tuesday', 'Mar 4, 2031, 10:30 PM'],
  ...DATES,
];

/** Other programs read exports too, so these must get no apostrophe. */
export const PLAIN_CELLS = [
  ...['19.99', '0.5', '31.12', '0.1255', '1234567890', 'users/42', 'fr/12', 'sa1', 'Montag', 'mail/1'],
  ...['550e8400-e29b-41d4-a716-446655440000', '2031-03-04T10:30:15.123Z', '2031-03-04T10:30+01:00'],
];
