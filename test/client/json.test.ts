/** What JSON or JavaScript can't hold: long numbers in updates, and values such as promises. */

import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { type Codec, codecs } from 'quorumkv-client';
import { z } from 'zod';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { longTest } from '../support/size.js';

const SEEDED = { seed: 1, numRuns: 300 };
/** JavaScript rounds all three to one number. */
const [A, B, C] = ['106242075399214372653', '106242075399214372654', '106242075399214372655'];

/** What `update` would store. */
function update<V>(stored: string, change: (value: V) => unknown, given: Codec<V> = codecs.json()): string {
  const [codec, bytes] = [given.forUpdate?.() ?? given, Buffer.from(stored)];
  const value = change(codec.decode(bytes)) as V;
  return String(codec.encode(value));
}

async function connect(t: ExecutionContext) {
  return clientOf(t, (await (await startProxiedNode(t)).serve()).address);
}

test('an update is refused if it moves one of two numbers that are rounded alike', (t) => {
  const changes: ((ids: number[]) => unknown)[] = [([id]) => ({ id }), (ids) => ids.slice(1)];
  for (const change of changes)
    t.throws(() => update(`[${A},${B}]`, change), { message: new RegExp(`can't tell .*${A} and ${B}`) });
  const copy = (items: { n: number }[]) => items.map((item) => ({ ...item, n: 2 })).reverse();
  t.throws(() => update(`[{"id":${A},"n":1},{"id":${B},"n":1}]`, copy), { message: /can't tell/ });
});

test('a number beyond the range of JavaScript is refused', (t) => {
  t.throws(() => update('{"a":1e400}', (old) => old), { message: /Infinity in "a"/ });
});

longTest('update and transact keep a long number, also in a field that a schema does not know', async (t) => {
  const kv = await connect(t);
  const counter = z.looseObject({ n: z.number() });
  const all = [
    codecs.json<{ n: number }>(),
    codecs.schema(counter),
    codecs.schema(counter.extend({ id: z.number() })),
  ];
  for (const codec of all as Codec<{ n: number }>[]) {
    const values = kv.namespace('v/', { codec });
    await kv.set('v/a', `{"n":1,"id":${A}}`);
    await values.update('a', (old) => ({ ...old, n: 2 }));
    t.is(await kv.get('v/a'), `{"n":2,"id":${A}}`);
    await values.transact(async (tx) => {
      const old = (await tx.get('a'))!;
      old.n += 1;
      tx.set('a', old);
      tx.set('b', (await tx.get('a'))!);
    });
    t.deepEqual(await kv.getMany(['v/a', 'v/b']), [`{"n":3,"id":${A}}`, `{"n":3,"id":${A}}`]);
  }
});

const digits = (min: number, max: number) => fc.stringMatching(new RegExp(`^[0-9]{${min},${max}}$`));
const numberText = fc.oneof(
  fc.integer().map(String),
  fc.constantFrom(A, B, C, '1e-400', '1.00000000000000000001', '9007199254740993'),
  fc
    .tuple(fc.constantFrom('1', '-9', '0.', '-12.'), digits(15, 30), fc.constantFrom('', 'e5', 'E-7'))
    .map((parts) => parts.join('')),
);
const stringText = fc
  .array(fc.constantFrom('"', '\\', ':', ',', ' ', '[', '-', 'é', '\n', A), { maxLength: 5 })
  .map((parts) => JSON.stringify(parts.join('')));
const nameText = fc.oneof(stringText, fc.constantFrom('"id"', '"__proto__"', '"toJSON"'));
/** Texts without spaces, in which `@` stands where JSON allows them. */
const { json } = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(numberText, numberText, stringText, fc.constantFrom('null', 'true')),
    fc.array(tie('json'), { maxLength: 4 }).map((items) => `[@${items.join('@,@')}]`),
    fc
      .uniqueArray(fc.tuple(nameText, tie('json')), { maxLength: 4, selector: ([name]) => name })
      .map((fields) => `{${fields.map((field) => field.join(':@')).join(',@')}@}`),
  ),
}));
/** An object would put a name that is an integer first. */
const document = json.filter((text) => !/"\d+":/.test(text));

test('any stored JSON keeps its text where an update does not touch it', (t) => {
  const copies = [(value: unknown) => value, structuredClone];
  const spaces = fc.constantFrom('', ' ', '\n\t');
  const property = fc.property(document, spaces, fc.constantFrom(...copies), (text, space, copy) => {
    const stored = `{"n":1,"rest":@${text}}`.replaceAll('@', space);
    const written = update<{ n: number }>(stored, (old) => ({ ...(copy(old) as object), n: 2 }));
    t.is(written, `{"n":2,"rest":${text.replaceAll('@', '')}}`);
  });
  fc.assert(property, SEEDED);
});

test('the items of a list keep their ids through any edit in place', (t) => {
  const ids = fc.array(numberText, { maxLength: 6 });
  const edits = fc.array(fc.tuple(fc.constantFrom('reverse', 'remove', 'count', 'copy'), fc.nat(5)), {
    maxLength: 3,
  });
  type Item = { id: unknown; n: number };
  const edit = (items: Item[], [kind, at]: [string, number]): Item[] => {
    if (kind === 'reverse') return items.toReversed();
    if (kind === 'remove') return items.toSpliced(at, 1);
    if (kind === 'count' && items[at]) items[at].n += 1;
    return kind === 'copy' && items[at] ? [items[at], ...items] : items;
  };
  const write = (items: Item[]) => `[${items.map(({ id, n }) => `{"id":${String(id)},"n":${n}}`).join(',')}]`;
  const property = fc.property(ids, edits, (texts, steps) => {
    const items: Item[] = texts.map((id) => ({ id, n: 0 }));
    const written = update<Item[]>(write(items), (old) => steps.reduce(edit, old));
    t.is(written, write(steps.reduce(edit, items)));
  });
  fc.assert(property, SEEDED);
});

test('a number keeps its digits when it moves, and one that the code has set does not get them', (t) => {
  type Fields = Record<string, number>;
  t.is(
    update<Fields>(`{"id":${A}}`, ({ id }) => ({ owner: [id] })),
    `{"owner":[${A}]}`,
  );
  t.is(
    update<Fields>(`{"id":${A}}`, () => ({ id: 7 })),
    '{"id":7}',
  );
  t.is(
    update<Fields>('{"a":1e400}', () => ({ a: null })),
    '{"a":null}',
  );
  t.is(
    update<Fields>('{"a":1.00000000000000000001,"n":0}', (old) => ({ ...old, n: 1 })),
    '{"a":1.00000000000000000001,"n":1}',
  );
  t.is(
    update<number[]>(`[${A},${B}]`, (old) => [1, ...old]),
    `[1,${A},${B}]`,
  );
  t.is(
    update<Fields[]>(`[{"id":${A},"n":1},{"id":7,"n":1}]`, ([first, second]) => [
      { ...first, n: 2 },
      { ...second },
    ]),
    `[{"id":${A},"n":2},{"id":7,"n":1}]`,
  );
});

test('a copy of the JSON codec keeps its own methods in an update', (t) => {
  const codec: Codec<string> = {
    ...codecs.json(),
    encode: (text) => `x ${text}`,
    decode: (bytes) => String(bytes).slice(2),
  };
  t.is(
    update(`x ${A}`, (text) => `${text}!`, codec),
    `x ${A}!`,
  );
});

longTest("a value, payload or message that JSON can't represent is refused, naming its field", async (t) => {
  const kv = await connect(t);
  const fine = {
    empty: {},
    none: null,
    at: new Date(0),
    url: new URL('http://a/'),
    list: [[], Object.create(null)],
  };
  const values = kv.namespace('v/', { codec: codecs.json() });
  const queue = values.queue('q');
  await values.set('a', fine);
  const lossy: [unknown, string][] = [
    [Promise.resolve(1), 'a Promise in "field"; await it'],
    [new Error('no'), 'an Error in "field"; store its message'],
    [Object.assign(new Error('no'), { code: 'E' }), 'an Error in "field"'],
    [new Map().keys(), 'a Map Iterator in "field"; convert it to plain data'],
    [Object.assign(new Map(), { max: 3 }), 'a Map in "field"'],
    [NaN, 'NaN in "field"; store a finite number'],
    [[1, -Infinity], '-Infinity in item 1'],
    [1n, 'a bigint in "field"'],
    [Uint8Array.of(1), 'a Uint8Array in "field"'],
    [Float64Array.of(1), 'a Float64Array in "field"'],
    [new Date(NaN), 'an invalid Date in "field"'],
  ];
  for (const [field, message] of lossy)
    for (const write of [
      () => values.set('b', { field }),
      () => values.update('b', () => ({ field })),
      () => values.publish('b', { field }),
      () => kv.namespace('v/', { codec: codecs.schema(z.unknown()) }).set('b', { field }),
      () => queue.enqueue({ field }),
      () => queue.send('job', 'name', { field }),
    ])
      await t.throwsAsync(write, { code: 'invalid-argument', message: (text) => text.includes(message) });
  t.is(await kv.count(), 1);
});

/** A value with a getter and a `toJSON` at each depth, which note their calls. */
function createSpy(rest: object) {
  const calls: string[] = [];
  const note = <T>(name: string, value: T): T => (calls.push(name), value);
  const item = {
    get n() {
      return note('n', 1);
    },
    at: { toJSON: () => note('at', 'noon') },
  };
  const value = {
    get items() {
      return note('items', [item, { toJSON: () => note('item', { n: 2, at: 'night' }) }]);
    },
    ...rest,
  };
  return { value, takeCalls: () => calls.splice(0) };
}

const spied = z.looseObject({ items: z.array(z.object({ n: z.number(), at: z.string() })) });

for (const [name, codec] of Object.entries<Codec<unknown>>({
  json: codecs.json(),
  schema: codecs.schema<unknown>(spied),
}))
  test(`codecs.${name} calls each getter and each toJSON once, also in an update`, (t) => {
    for (const rest of [{}, { none: null }, { empty: {} }]) {
      const { value, takeCalls } = createSpy(rest);
      const text = JSON.stringify(value);
      const once = takeCalls();
      t.is(codec.encode(value), text);
      t.deepEqual(takeCalls(), once);
      for (const stored of ['{"items":[]}', `{"items":[{"n":${A},"at":""}]}`]) {
        t.is(
          update(stored, () => value, codec),
          text,
        );
        t.deepEqual(takeCalls(), once, stored);
      }
    }
  });

test('a Set is refused also if a getter or a toJSON returns it', (t) => {
  const behindGetter = Object.defineProperty({}, 'tags', { get: () => new Set(), enumerable: true });
  for (const value of [behindGetter, { tags: { toJSON: () => new Set() } }])
    t.throws(() => codecs.json().encode(value), { message: /a Set in "tags"/ });
});

test('an object that a getter has moved keeps its digits', (t) => {
  const user = z.looseObject({ id: z.number() });
  const swap = ({ a, b }: { a: unknown; b: unknown }) =>
    Object.defineProperty({ a: b }, 'b', { get: () => a, enumerable: true });
  const [first, second] = [`{"id":${A},"banned":true}`, '{"id":2}'];
  for (const codec of [codecs.json<never>(), codecs.schema(z.object({ a: user, b: user }))])
    t.is(update(`{"a":${first},"b":${second}}`, swap, codec), `{"a":${second},"b":${first}}`);
});

test('a Map or a Set is refused if JSON leaves out all its fields', (t) => {
  for (const field of [() => 0, undefined, Symbol('field')])
    for (const collection of [new (class extends Map {})(), new Set([1])])
      t.throws(() => codecs.json().encode(Object.assign(collection, { field })), {
        message: /represent a (Map|Set)/,
      });
});

test('the JSON codec writes the text of JSON.stringify, and leaves the value as it is', (t) => {
  const shared = { at: new Date(0) };
  const special = fc.constantFrom<unknown>(
    [shared, shared, () => 1, Symbol('item')],
    [Object(1), Object('a'), Object(false), Buffer.from('a')],
    [{ toJSON: (name: unknown) => [name] }, Object.assign(() => 1, { toJSON: () => 2 })],
    { toJSON: () => ({ n: 1, toJSON: () => 2 }) },
    Object.assign(Object.create({ inherited: {} }), { own: {} }),
    JSON.parse('{"__proto__":{"a":[]},"toJSON":1}'),
    undefined,
  );
  const values = fc.anything({
    values: [special, fc.jsonValue({ maxDepth: 1 })],
    maxDepth: 3,
    withNullPrototype: true,
  });
  fc.assert(
    fc.property(values, (value) => void t.is(codecs.json().encode([value]), JSON.stringify([value]))),
    SEEDED,
  );
  t.deepEqual(shared, { at: new Date(0) });
});

test('a value that contains itself is refused with the name of the field', (t) => {
  const parent = { children: [] as object[] };
  parent.children.push({ parent });
  t.throws(() => codecs.json().encode(parent), { message: /circular structure.*parent/s });
});
