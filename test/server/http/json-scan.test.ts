import test from 'ava';
import fc from 'fast-check';
import { duplicateName, hasMoreParts, nestsDeeper, quoteLongNumbers } from '../../../api/json/scan.js';
import { parseJsonObject } from '../../../server/http/body.js';
import { readCpuMs } from '../../support/cpu-time.js';
import { bySize, longTest } from '../../support/size.js';

/** Slow and plain: parses the text by recursion, keeping every name of every object. */
function referenceDuplicate(text: string): string | undefined {
  let at = 0;
  const blank = (): void => {
    while (' \t\n\r'.includes(text[at] ?? 'x')) at += 1;
  };
  const string = (): string => {
    const start = at;
    for (at += 1; text[at] !== '"'; at += 1) if (text[at] === '\\') at += 1;
    at += 1;
    return JSON.parse(text.slice(start, at)) as string;
  };
  const value = (): string | undefined => {
    blank();
    if (text[at] === '"') {
      string();
    } else if (text[at] === '{' || text[at] === '[') {
      const names: string[] = [];
      const isObject = text[at] === '{';
      at += 1;
      for (;;) {
        blank();
        if (text[at] === ']' || text[at] === '}') break;
        if (isObject) {
          const name = string();
          if (names.includes(name)) return name;
          names.push(name);
          blank();
          at += 1;
        }
        const inner = value();
        if (inner !== undefined) return inner;
        blank();
        if (text[at] === ',') at += 1;
      }
      at += 1;
    } else {
      while (at < text.length && !',]} \t\n\r'.includes(text[at] ?? ',')) at += 1;
    }
    return undefined;
  };
  return value();
}

const nameText = fc.constantFrom(
  'a',
  'b',
  'key',
  '',
  '"',
  '\\',
  '\\"',
  '{',
  '}',
  ',',
  ':',
  'é',
  '\ud800',
  '__proto__',
);

/** One of the several JSON spellings of a string. */
const literal = (text: fc.Arbitrary<string>): fc.Arbitrary<string> =>
  fc.tuple(text, fc.boolean()).map(([plain, isEscaped]) =>
    isEscaped
      ? `"${plain
          .split('')
          .map((char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
          .join('')}"`
      : JSON.stringify(plain),
  );

const { json } = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom('1', '-2.5e3', 'true', 'null', '""', '[]', '{}'),
    literal(fc.oneof(nameText, fc.string())),
    fc.array(tie('json'), { maxLength: 4 }).map((items) => `[${items.join(' , ')}]`),
    fc
      .array(fc.tuple(literal(nameText), tie('json')), { maxLength: 4 })
      .map((pairs) => `{ ${pairs.map(([name, value]) => `${name} :\n${value}`).join(',')} }`),
  ),
}));

test('a body is refused exactly if it has a duplicate name', (t) => {
  for (const value of fc.sample(json, 1000)) {
    const text = `{"a:b":${value}}`;
    const parse = () => parseJsonObject(Buffer.from(text));
    if (referenceDuplicate(text) === undefined) t.deepEqual(parse(), JSON.parse(text));
    else t.throws(parse, { message: /appears more than once/ }, text);
  }
});

test('duplicate names are found, as by a slow parser', (t) => {
  t.notThrows(() =>
    fc.assert(
      fc.property(json, (text) => {
        JSON.parse(text);
        return duplicateName(text) === referenceDuplicate(text);
      }),
      { numRuns: bySize({ short: 300, long: 3000 }) },
    ),
  );
});

test('names are compared unescaped, within one object', (t) => {
  t.is(duplicateName('{"a":1,"a":2}'), 'a');
  t.is(duplicateName('{"a":1,"\\u0061":2}'), 'a');
  t.is(duplicateName('{"__proto__":1,"__proto__":2}'), '__proto__');
  t.is(duplicateName('{"a":{"b":1,"c":[{"d":1,"d":2}]}}'), 'd');
  t.is(duplicateName('{"a":{"a":{"a":"a"}},"b":"a"}'), undefined);
  t.is(duplicateName('[{"a":1},{"a":1},"a","a"]'), undefined);
  t.is(duplicateName('{"a":"\\",\\"a\\":","b":["a","a"]}'), undefined);
  t.is(duplicateName('{"a\\\\":1,"a":2,"a\\"":3}'), undefined);
  t.is(duplicateName('{"a":[1,2],"a":3}'), 'a');
  t.is(duplicateName('"a"'), undefined);
});

test('depth counts brackets outside of strings only', (t) => {
  t.false(nestsDeeper('[[[]]]', 3));
  t.true(nestsDeeper('[[[]]]', 2));
  t.true(nestsDeeper('{"a":{"b":[1]}}', 2));
  t.false(nestsDeeper('["[[[[", "\\"[[[[", {}]', 2));
  t.false(nestsDeeper('[[],[],[],{}]', 2));
  t.true(nestsDeeper('['.repeat(10_000), 32));
  t.false(nestsDeeper('"unfinished [[[[[', 2));
});

test('values are counted by commas and opening brackets outside of strings', (t) => {
  const text = '{"a,[{":[1,2,{"b":"\\",,,"}],"c":0}';
  t.true(hasMoreParts(text, 5));
  t.false(hasMoreParts(text, 6));
});

longTest('long runs of quotes and backslashes take linear time', (t) => {
  const text = JSON.stringify({ value: '\\"'.repeat(500_000) });
  const startMs = readCpuMs();
  t.is(duplicateName(text), undefined);
  t.false(nestsDeeper(text, 5));
  t.true(readCpuMs() - startMs < 1000);
});

test('long numbers are quoted, and nothing else of a JSON text changes', (t) => {
  const long = fc.bigInt({ min: 10n ** 15n, max: 2n ** 64n }).chain((n) => fc.constantFrom(n, -n));
  const other = fc.oneof(
    fc.integer(),
    fc.boolean(),
    fc.string(),
    long.map((n) => `"${n}`),
  );
  const isExact = fc.property(fc.array(fc.oneof(long, other)), (values) => {
    const texts = values.map((value) => (typeof value === 'bigint' ? String(value) : JSON.stringify(value)));
    t.deepEqual(
      JSON.parse(quoteLongNumbers(`[${texts.join()}]`)),
      values.map((value) => (typeof value === 'bigint' ? String(value) : value)),
    );
  });
  fc.assert(isExact, { seed: 57, numRuns: bySize({ short: 20, long: 100 }) });
});
