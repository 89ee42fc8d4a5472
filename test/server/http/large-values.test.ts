/** The codec for large values gives the same result as the plain path, or declines. */

import test from 'ava';
import fc from 'fast-check';
import { parseJsonObject } from '../../../server/http/body.js';
import { escapeValue, joinValue, splitValue } from '../../../server/http/fast/large-values.js';
import { longTest } from '../../support/size.js';

const LARGE = 5000;

/** Usually nothing to escape; sometimes one character, at any position. */
const value = fc
  .record({
    fill: fc.constantFrom('x', 'é', '\u{1f600}', ' '),
    odd: fc.constantFrom('', '', '', '"', '\\', '\n', '\u0000', '\u001f', '\u007f', '\u2028', '{"a":1}'),
    at: fc.nat(LARGE),
  })
  .map(({ fill, odd, at }) => fill.repeat(at) + odd + fill.repeat(LARGE - at));
const space = fc.constantFrom('', ' ', '\r\n\t');
const members = fc.array(
  fc.oneof(
    fc.constantFrom(
      '"key":"k"',
      '"ttlMs":5',
      '"value":""',
      '"a\\"value":"b"',
      '"x":{"value":"y"}',
      '"value" 1',
    ),
    fc.tuple(space, value).map(([gap, text]) => `"value"${gap}:${gap}${JSON.stringify(text)}`),
    fc.tuple(space, value).map(([gap, text]) => `"in":{"value"${gap}:${JSON.stringify(text)}}`),
    value.map((text) => `"value":"${text}"`),
  ),
  { maxLength: 4 },
);

test('a split body has the same content as a parsed one', (t) => {
  let taken = 0;
  fc.assert(
    fc.property(members, space, (some, gap) => {
      const bytes = Buffer.from(`{${gap}${some.join(`${gap},`)}${gap}}`);
      const split = splitValue(bytes);
      if (split === undefined) return;
      taken += 1;
      t.deepEqual({ ...split.body, value: split.value.toString() }, { ...parseJsonObject(bytes) });
    }),
    { numRuns: 500, seed: 25 },
  );
  t.true(taken > 20);
});

test('an answer with a large value equals that of JSON.stringify', (t) => {
  let joined = 0;
  fc.assert(
    fc.property(value, fc.nat(7), (text, offset) => {
      // At any alignment in memory.
      const bytes = Buffer.from(`${'-'.repeat(offset)}${text}`).subarray(offset);
      const answer = joinValue({ key: 'k' }, bytes, { revision: '1' });
      if (answer === undefined) return;
      joined += 1;
      t.is(Buffer.concat(answer).toString(), JSON.stringify({ key: 'k', value: text, revision: '1' }));
    }),
    { numRuns: 300, seed: 25 },
  );
  t.true(joined > 50);
  t.is(joinValue({}, Buffer.from([...Buffer.alloc(LARGE, 'x'), 0xff]), {}), undefined);
});

longTest('a text with characters to escape is read, and escaped once', async (t) => {
  const text = '"é\\\n\u0000\u{1f600}"'.repeat(10_000);
  const value = Buffer.from(text);
  t.deepEqual(splitValue(Buffer.from(JSON.stringify({ key: 'k', value: text })))?.value, value);
  t.is(joinValue({ key: 'k' }, value, { revision: '1' }), undefined);
  t.true(await escapeValue(value));
  const answer = joinValue({ key: 'k' }, value, { revision: '1' });
  t.deepEqual(JSON.parse(Buffer.concat(answer ?? []).toString()), {
    key: 'k',
    value: text,
    revision: '1',
  });
  t.false(await escapeValue(Buffer.alloc(50_000, 0xff)));
  // A lone surrogate has no UTF-8 encoding.
  const lone = `{"key":"k","value":"${'x'.repeat(LARGE)}\\ud800"}`;
  t.is(splitValue(Buffer.from(lone)), undefined);
});
