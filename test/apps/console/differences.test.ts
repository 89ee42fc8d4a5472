import test from 'ava';
import fc from 'fast-check';
import { escapeKey, splitEscapes } from '../../../apps/console/src/keys/escapes.js';
import { findJsonLoss } from '../../../apps/console/src/keys/value.js';
import { compareValues } from '../../../apps/console/src/keys/versions/differences.js';

const numbered = (length: number, word: string): string =>
  Array.from({ length }, (_, at) => `${word} ${at}`).join('\n');

function describe(before: string, after: string): readonly string[] {
  const found = compareValues({ value: before }, { value: after });
  return found.status === 'different'
    ? found.lines.map(({ kind, parts }) => `${kind} ${parts.join('')}`)
    : [found.status];
}

test('differences leave out unchanged lines, and say when they cannot be shown', (t) => {
  const text = numbered(6, 'line');
  t.deepEqual(describe(text, text.replace('line 5', 'last')), [
    ...['gap ', 'same line 2', 'same line 3', 'same line 4'],
    ...['removed line 5', 'added last'],
  ]);
  t.deepEqual(describe('[1]', '[ 1 ]'), ['removed [1]', 'added [ 1 ]']);
  t.deepEqual(describe('a', 'a\n'), ['same a', 'added ']);
  t.deepEqual(describe(text, text), ['equal']);
  t.deepEqual(describe(numbered(600, 'old'), numbered(600, 'new')), ['too-many']);
  const binary = (length: number, last: string) => ({ valueBase64: btoa('\xff'.repeat(length) + last) });
  t.is(compareValues(binary(5_000, 'a'), binary(5_000, 'b')).status, 'beyond-dump');
});

test('the lines of a short diff make up both values', (t) => {
  const lines = fc.array(fc.string({ unit: fc.constantFrom('a', 'b', ' ', '+', '-', '\\'), maxLength: 5 }), {
    minLength: 1,
    maxLength: 3,
  });
  fc.assert(
    fc.property(lines, lines, (before, after) => {
      fc.pre(before.join('\n') !== after.join('\n'));
      const shown = describe(before.join('\n'), after.join('\n'));
      const without = (kind: string) =>
        shown.filter((line) => !line.startsWith(kind)).map((line) => line.replace(/^\w+ /, ''));
      t.deepEqual([without('added'), without('removed')], [before, after]);
    }),
    { seed: 46, numRuns: 200 },
  );
});

test('only text that is not JSON in place of an object or array is a loss of JSON', (t) => {
  for (const text of ['{"a":1,}', '']) t.truthy(findJsonLoss(' {"a":1}', text));
  t.is(findJsonLoss('[1]', '7'), undefined);
  for (const stored of ['7', '{broken', undefined]) t.is(findJsonLoss(stored, 'text'), undefined);
});

test('what would be invisible in a key or a value is escaped, and nothing else', (t) => {
  t.is(escapeKey(' a b\t\u0085\u200b\u{10fe80}  '), String.raw`␣a b\t\u{85}\u{200b}\x80␣␣`);
  t.is(escapeKey('a\u00a0b\u202f'), String.raw`a\u{a0}b\u{202f}`);
  t.deepEqual(splitEscapes('é/日本/👩‍💻'), ['é/日本/👩‍💻']);
  t.deepEqual(splitEscapes(' a\tb\r\n\rc\u{10fe80} ', true), [' a\tb\r\n', '\\r', 'c\u{10fe80} ']);
});
