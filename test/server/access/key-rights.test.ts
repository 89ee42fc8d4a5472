/** Rights by prefix, compared with the rule in the manual. */

import test from 'ava';
import fc from 'fast-check';
import type { AccessRule } from '../../../api/types.js';
import { bytesOfKey, keyFromBytes } from '../../../api/byte-keys.js';
import { rangeOfPrefix } from '../../../state-machine/kv/key-order.js';
import { KeyRights, intersection } from '../../../server/access/key-rights.js';
import { longTest } from '../../support/size.js';

/** Short, so that prefixes overlap; with characters at the boundaries of UTF-16 and UTF-8. */
const text = fc
  .array(fc.constantFrom('a', 'b', '/', '\0', 'é', '\ud7ff', '\ue000', '😀', '\u{10ffff}'), { maxLength: 4 })
  .map((characters) => characters.join(''));
const right = fc.constantFrom('read', 'write', 'deny');
const rules = fc.array(fc.record({ prefix: text, right }), { maxLength: 6 });
const range = fc.record({ start: text, end: fc.option(text, { nil: undefined }) });

function expectedRight(given: readonly AccessRule[], key: string): string {
  const about = given.filter(({ prefix }) => key.startsWith(prefix));
  const longest = Math.max(...about.map(({ prefix }) => prefix.length));
  const rights = about.filter(({ prefix }) => prefix.length === longest).map((one) => one.right);
  return ['deny', 'write', 'read'].find((one) => rights.includes(one as AccessRule['right'])) ?? 'deny';
}

const isBefore = (a: string, b: string): boolean => Buffer.compare(bytesOfKey(a), bytesOfKey(b)) < 0;

test('the longest prefix decides, and for the same prefix the strictest rule', (t) => {
  fc.assert(
    fc.property(rules, text, (given, key) => {
      const rights = new KeyRights(given);
      const expected = expectedRight(given, key);
      t.is(rights.mayRead(key), expected !== 'deny');
      t.is(rights.mayWrite(key), expected === 'write');
    }),
  );
});

longTest('rules for ranges add their rights to all others, except to a deny', (t) => {
  const keys = fc.oneof(range, fc.record({ key: text }));
  const ranges = fc.array(fc.tuple(keys, fc.constantFrom('read', 'write')), { maxLength: 4 });
  fc.assert(
    fc.property(rules, ranges, text, (prefixes, granted, key) => {
      const rights = new KeyRights([...prefixes, ...granted.map(([one, right]) => ({ ...one, right }))]);
      const added = granted
        .filter(([one]) =>
          'key' in one
            ? one.key === key
            : !isBefore(key, one.start) && (one.end === undefined || isBefore(key, one.end)),
        )
        .map(([, right]) => right);
      const byPrefix = prefixes.some(({ prefix }) => key.startsWith(prefix))
        ? [expectedRight(prefixes, key)]
        : [];
      const all = byPrefix.includes('deny') ? [] : [...byPrefix, ...added];
      t.is(rights.mayRead(key), all.length > 0);
      t.is(rights.mayWrite(key), all.includes('write'));
    }),
    { numRuns: 500 },
  );
});

test('a range is allowed if several rules cover it together', (t) => {
  const rights = new KeyRights([
    { start: 'a', end: 'c', right: 'write' },
    { key: 'c', right: 'read' },
    { start: 'c\0', end: 'e', right: 'write' },
    { prefix: 'e', right: 'read' },
  ]);
  t.true(rights.allows('read', { start: 'b', end: 'f' }));
  t.false(rights.allows('read', { start: 'b', end: 'f\0' }));
  t.false(rights.allows('write', { start: 'b', end: 'd' }));
});

test('the parts of a range contain exactly its readable keys, in order', (t) => {
  fc.assert(
    fc.property(rules, range, fc.array(text, { maxLength: 20 }), (given, query, keys) => {
      const rights = new KeyRights(given);
      const parts = rights.partsOf('read', query);
      for (const key of keys) {
        const isInRange =
          !isBefore(key, query.start) && (query.end === undefined || isBefore(key, query.end));
        const within = parts.filter(
          ({ start = '', end }) => !isBefore(key, start) && (end === undefined || isBefore(key, end)),
        );
        t.is(within.length, Number(isInRange && rights.mayRead(key)));
        if (isInRange && rights.allows('read', query)) t.true(rights.mayRead(key));
        if (isInRange && rights.allows('write', query)) t.true(rights.mayWrite(key));
      }
      for (const [at, { start = '' }] of parts.entries())
        t.true(at === 0 || isBefore(parts[at - 1]?.end ?? '\u{10ffff}', start));
      // A range that is not allowed as a whole has a gap, or no readable part.
      const [only] = parts;
      const { start, end } = intersection(query);
      if (!rights.allows('read', query))
        t.false(parts.length === 1 && only?.start === start && only?.end === end);
    }),
  );
});

test('a prefix is allowed unless a key below it is denied', (t) => {
  const rights = new KeyRights([
    { prefix: 'app/', right: 'write' },
    { prefix: 'app/secret/', right: 'deny' },
    { prefix: 'app/secret/mine', right: 'read' },
    { prefix: 'shared/', right: 'read' },
  ]);
  const allowed = (of: 'read' | 'write', prefix: string): boolean => rights.allows(of, rangeOfPrefix(prefix));
  t.deepEqual(
    ['', 'app/', 'app/s', 'app/x', 'app/secret/', 'app/secret/mine', 'shared/', 'other'].map((prefix) => [
      allowed('read', prefix),
      allowed('write', prefix),
    ]),
    [
      [false, false],
      [false, false],
      [false, false],
      [true, true],
      [false, false],
      [true, false],
      [true, false],
      [false, false],
    ],
  );
  t.deepEqual(rights.partsOf('read', {}), [
    { start: 'app/', end: 'app/secret/' },
    { start: 'app/secret/mine', end: 'app/secret/minf' },
    { start: 'app/secret0', end: 'app0' },
    { start: 'shared/', end: 'shared0' },
  ]);
});

test('a rule covers the keys that begin with its bytes, and no others', (t) => {
  const binary = (bytes: string): string => keyFromBytes(Buffer.from(bytes, 'latin1'));
  const rights = new KeyRights([
    { prefix: 'ÿ', right: 'read' },
    { prefix: binary('n\xc3'), right: 'read' },
    { prefix: binary('\xff'), right: 'read' },
  ]);
  const keys = ['\xc3\xbf\xff', '\xc3\xc0', 'n\xc3\xa9', 'n\xc4', '\xff\xff\x01'].map(binary);
  t.deepEqual(
    keys.map((key) => rights.mayRead(key)),
    [true, false, true, false, true],
  );
});
