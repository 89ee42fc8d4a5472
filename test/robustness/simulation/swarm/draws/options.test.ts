import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Random } from '../../../../../apps/testing/random.js';
import { ROOT } from '../../../../../scripts/launcher/cluster.js';
import { OPTIONS } from './options.js';
import { drawNear, drawNumber } from './ranges.js';

test('each type of options that the SDK exports has a table', (t) => {
  const read = (file: string): string => readFileSync(path.join(ROOT, 'client', file), 'utf8');
  const index = read('index.ts');
  const wholeFiles = [...index.matchAll(/export type \* from '(.+)\.js'/g)].map(([, file]) =>
    read(`${file}.ts`),
  );
  const names = [
    ...index.matchAll(/\b(\w+Options)\b/g),
    ...wholeFiles.join('').matchAll(/^export (?:interface|type) (\w+(?:Options|Limits))\b/gm),
  ].map(([, name]) => name);
  t.deepEqual(Object.keys(OPTIONS).sort(), names.sort());
});

test('drawn numbers stay within their range, and reach both of its edges', (t) => {
  const random = new Random(1);
  const range = { min: -5, max: Number.MAX_SAFE_INTEGER, usual: [7] };
  const numbers = Array.from({ length: 200 }, () => drawNumber(random, range));
  t.true(numbers.every((number) => Number.isSafeInteger(number)));
  t.deepEqual([Math.min(...numbers), Math.max(...numbers)], [range.min, range.max]);
});

test('drawn delays end just before a limit, and just after it', (t) => {
  const random = new Random(1);
  const delays = Array.from({ length: 200 }, () => drawNear(random, [600, 60_000], 700));
  t.true(delays.includes(599.5) && delays.includes(600.5));
  t.true(delays.every((ms) => ms >= 0 && ms <= 700));
});
