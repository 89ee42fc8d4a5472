import test from 'ava';
import fc from 'fast-check';
import { looksSecret } from '../../apps/console/src/keys/secrets.js';
import { formatValue, splitJson, withLineBreaksOf } from '../../apps/console/src/keys/value.js';

test('an edited value keeps its line breaks', (t) => {
  t.is(withLineBreaksOf('a\r\nb\r\n', 'a\nc\n'), 'a\r\nc\r\n');
  t.is(withLineBreaksOf('a\nb', 'a\nc'), 'a\nc');
  t.is(withLineBreaksOf('a\r\nb\nc\rd', 'a\nb\nc\nd'), 'a\r\nb\nc\rd', 'unchanged');
  t.is(withLineBreaksOf('a\r\nb\nc', 'a\nb\nd'), 'a\nb\nd', 'mixed');
  t.is(withLineBreaksOf('', 'a\nb'), 'a\nb');
});

test('JSON is shown as it is stored if its indentation would make it huge', (t) => {
  const nest = (depth: number, items: number): string =>
    `${'['.repeat(depth)}${Array<number>(items).fill(0).join()}${']'.repeat(depth)}`;
  t.is(formatValue({ value: nest(200, 10) }).kind, 'json');
  t.is(formatValue({ value: nest(200, 30_000) }).kind, 'text');
});

test('colours change no character of JSON, and each string or literal gets one', (t) => {
  const count = (value: unknown): number => {
    if (typeof value !== 'object' || value === null) return 1;
    const names = Array.isArray(value) ? 0 : Object.keys(value).length;
    return Object.values(value).reduce((sum: number, item) => sum + count(item), names);
  };
  const property = fc.property(fc.jsonValue(), (value) => {
    const json = JSON.stringify([value], null, 2);
    const parts = splitJson(json);
    t.is(parts.map(({ text }) => text).join(''), json);
    t.is(parts.filter(({ kind }) => kind !== undefined).length, count(value));
  });
  fc.assert(property, { seed: 1, numRuns: 200 });
});

test('secrets are recognized by their names and by their values', (t) => {
  const names = ['db-password', 'app/DB_PASS', 'secrets/a', 'stripeApiKey', 'tokenOfCi', 'tls/server.key'];
  for (const key of names) t.true(looksSecret(key, ''), key);
  for (const key of ['tokenizer/model', 'compass', 'keys/1', 'secretary']) t.false(looksSecret(key, ''), key);
  const values = [
    '{"user":"a","password":"b"}',
    'AWS_SECRET_ACCESS_KEY=b',
    'postgres://app:b@db/shop',
    'redis://:cut-off-by-the-previ',
    '-----BEGIN RSA PRIVATE KEY-----',
    'eyJhbGciOiJIUzI1NiJ9.e30.x',
  ];
  for (const text of values) t.true(looksSecret('k', text), text);
  for (const text of ['http://db:5432', '{"url":"http://db:5432","to":"a@b"}', 'reset your password', ''])
    t.false(looksSecret('k', text), text);
});
