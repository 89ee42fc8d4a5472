/** A value of the structured codec comes back as it went in, or is refused. */

import { isDeepStrictEqual } from 'node:util';
import { runInNewContext } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { type Codec, codecs } from 'quorumkv-client';
import { structured } from 'quorumkv-client/structured';
import * as v from 'valibot';
import { z } from 'zod';
import { bySize, longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

const SEEDED = { seed: 1, numRuns: bySize({ short: 150, long: 20_000 }) };
const LONG = '106242075399214372653';

const codec = structured();
const decode = (text: unknown, given: Pick<Codec<unknown>, 'decode'> = codec) =>
  given.decode(Buffer.from(String(text)));
const roundTrip = (value: unknown) => decode(codec.encode(value));

async function connect(t: ExecutionContext) {
  return clientOf(t, (await (await startProxiedNode(t)).serve()).address);
}

/** Stored data, as its first release wrote it. Add samples, but never change one. */
const SAMPLES: readonly (readonly [text: string, value: unknown])[] = [
  ['{"user":"ada","tags":[1,null,"superjson:"]}', { user: 'ada', tags: [1, null, 'superjson:'] }],
  [
    'superjson:{"json":{"user":"ada","expires":"2030-01-01T00:00:00.000Z"},"meta":{"values":{"expires":["Date"]},"v":1}}',
    { user: 'ada', expires: new Date('2030-01-01') },
  ],
  ['superjson:{"json":"-18446744073709551617","meta":{"values":["bigint"],"v":1}}', -(2n ** 64n) - 1n],
  [
    'superjson:{"json":["AP8=","AQ=="],"meta":{"values":{"0":[["custom","Uint8Array"]],"1":[["custom","Buffer"]]},"v":1}}',
    [Uint8Array.of(0, 255), Buffer.of(1)],
  ],
  [
    'superjson:{"json":[["1",["a"]]],"meta":{"values":["map",{"0.0":["bigint"],"0.1":["set"]}],"v":1}}',
    new Map([[1n, new Set(['a'])]]),
  ],
  [
    'superjson:{"json":{"a.b":{"c\\\\":null},"n":["NaN","-0","-Infinity"]},"meta":{"values":{"a\\\\.b.c\\\\\\\\":["undefined"],"n.0":["number"],"n.1":["number"],"n.2":["number"]},"v":1}}',
    { 'a.b': { 'c\\': undefined }, n: [NaN, -0, -Infinity] },
  ],
];

test('the samples of the structured format are read, and written the same', (t) => {
  for (const [text, value] of SAMPLES) {
    t.deepEqual(decode(text), value);
    t.is(codec.encode(value), text);
  }
});

const RESERVED = ['__proto__', 'constructor', 'prototype'];
const ODD_NAMES = [
  '',
  '.',
  'a.b',
  'a',
  'b',
  '\\',
  'a\\.b',
  '0',
  '01',
  'length',
  'toJSON',
  'then',
  'json',
  'meta',
  'toString',
];

const keptLeaf = fc.oneof(
  fc.constantFrom(-0, NaN, Infinity, -Infinity, undefined, null, true, 'superjson:', '\ud800', 'NaN'),
  fc.string({ unit: 'binary', maxLength: 3 }),
  fc.double(),
  fc.bigInt(),
  fc.date({ noInvalidDate: true }),
  fc.uint8Array({ maxLength: 4 }).map((bytes) => bytes.subarray(1)),
  fc.uint8Array({ maxLength: 4 }).map((bytes) => Buffer.from(bytes)),
);

function createValues(leaf: fc.Arbitrary<unknown>, names: readonly string[]): fc.Arbitrary<unknown> {
  const few = { maxLength: 3 };
  return fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 4 },
      leaf,
      fc.array(tie('value'), few),
      fc
        .array(fc.tuple(fc.constantFrom(...names), tie('value')), few)
        .map((fields) => Object.fromEntries(fields)),
      fc.array(fc.tuple(tie('value'), tie('value')), few).map((entries) => new Map(entries)),
      fc.array(tie('value'), few).map((items) => new Set(items)),
      tie('value').map((shared) => [shared, { shared }]),
    ),
  })).value;
}

test('every value of the supported types comes back as it went in, also through a schema', (t) => {
  const checked = structured(z.unknown());
  const values = createValues(keptLeaf, ODD_NAMES).filter((value) => value !== undefined);
  const property = fc.property(values, (value) => {
    const text = codec.encode(value);
    const update = checked.forUpdate!();
    return isDeepStrictEqual(decode(text), value) && update.encode(decode(text, update)) === text;
  });
  t.notThrows(() => fc.assert(property, SEEDED));
});

class Money {
  cents = 5;
}
const circular: unknown[] = [];
circular.push(new Map([['self', circular]]));

const REFUSED: readonly (readonly [unknown, string])[] = [
  [new Date(NaN), 'an invalid Date'],
  [new Money(), 'an instance of Money'],
  [new (class Tags extends Set {})(), 'an instance of Tags'],
  [new (class Stamp extends Date {})(), 'an instance of Stamp'],
  [new (class Rows extends Array {})(), 'an instance of Rows'],
  [new Error('no'), 'an Error'],
  [Promise.resolve(), 'a Promise'],
  [/a/, 'a RegExp'],
  [new URL('http://a/'), 'a URL'],
  [Float64Array.of(1), 'an instance of Float64Array'],
  [new ArrayBuffer(1), 'an ArrayBuffer'],
  [Object(1), 'a Number'],
  [() => 1, 'a function'],
  [Symbol('a'), 'a symbol'],
  [{ [Symbol('a')]: 1 }, 'a field whose name is a symbol'],
  [Object.assign([], { 1: 1 }), 'an array with holes'],
  [/a/.exec('a'), 'an array with holes or with named fields'],
  [Object.assign(new Map(), { max: 1 }), 'a Map with fields'],
  [circular, 'a circular reference'],
];

test('the structured codec names what it refuses, and where', (t) => {
  for (const [field, what] of REFUSED)
    t.throws(() => codec.encode({ list: [field] }), {
      message: (text) => text.startsWith('list.0') && text.includes(`can't keep ${what}`),
    });
  t.throws(() => codec.encode(undefined), { message: /store null/ });
  t.throws(() => codec.encode({ constructor: 1n }), { message: /named constructor.*use a Map/ });
  t.throws(() => structured(undefined as never), { message: /Standard Schema/ });
});

longTest('any other value comes back as it went in, or is refused with a remedy', (t) => {
  const leaf = fc.oneof(
    { arbitrary: keptLeaf, weight: 9 },
    { arbitrary: fc.constantFrom(...REFUSED.map(([one]) => one)), weight: 1 },
  );
  const property = fc.property(createValues(leaf, [...ODD_NAMES, ...RESERVED]), (value) => {
    let text;
    try {
      text = codec.encode(value);
    } catch (error) {
      return /the structured codec can't keep .+; ./.test(String(error));
    }
    return isDeepStrictEqual(decode(text), value);
  });
  t.notThrows(() => fc.assert(property, SEEDED));
});

test('plain data is stored as plain JSON, whatever its names and shared parts', (t) => {
  const leaf = fc.oneof(fc.integer(), fc.constantFrom(null, 'superjson:', false));
  const property = fc.property(
    fc.jsonValue({ maxDepth: 2 }),
    leaf,
    fc.constantFrom(...RESERVED),
    (json, one, name) => {
      const shared: unknown = JSON.parse(JSON.stringify(json));
      const value = [one, shared, { [name]: shared }];
      return codec.encode(value) === JSON.stringify(value) && isDeepStrictEqual(roundTrip(value), value);
    },
  );
  t.notThrows(() => fc.assert(property, SEEDED));
});

test('values of another realm, getters and objects without a prototype become ordinary ones', (t) => {
  const foreign: unknown = runInNewContext('[{}, new Date(1), new Map([[1, new Set([Uint8Array.of(2)])]])]');
  t.deepEqual(roundTrip(foreign), [{}, new Date(1), new Map([[1, new Set([Uint8Array.of(2)])]])]);
  let calls = 0n;
  const spy: unknown = Object.defineProperty(Object.create(null), 'n', {
    get: () => (calls += 1n),
    enumerable: true,
  });
  t.deepEqual([roundTrip(spy), calls], [{ n: 1n }, 1n]);
});

test('a damaged structured value is rejected, and changes no prototype', (t) => {
  const texts = [
    '{',
    '{}',
    'null',
    '{"json":{},"meta":{"values":[["class","Object"]],"v":1}}',
    '{"json":{},"meta":{"values":{"__proto__.polluted":["undefined"]},"v":1}}',
  ];
  for (const text of texts) t.throws(() => decode(`superjson:${text}`), undefined, text);
  const shared =
    '{"json":{"a":1},"meta":{"referentialEqualities":{"a":["constructor.prototype.polluted"]},"v":1}}';
  t.deepEqual(decode(`superjson:${shared}`), { a: 1 });
  t.false('polluted' in {});
});

test('equal bigints keep the text of 0.17.0 for compares, but are not read as shared', (t) => {
  const value = { a: 1n, m: new Map([[2n, 1n]]), n: [NaN, NaN] };
  const stored =
    'superjson:{"json":{"a":"1","m":[["2","1"]],"n":["NaN","NaN"]},"meta":{"values":{"a":["bigint"],"m":["map",{"0.0":["bigint"],"0.1":["bigint"]}],"n.0":["number"],"n.1":["number"]},"referentialEqualities":{"a":["m.0.1"],"n.0":["n.1"]},"v":1}}';
  t.deepEqual(decode(stored), value);
  t.is(codec.encode(value), stored);
  t.deepEqual(decode(stored.replace('["2","1"]', '["2","7"]')), { ...value, m: new Map([[2n, 7n]]) });
});

/** Reads a value after its data, but not its types, were replaced with `json`. */
function decodeEdited(value: unknown, json: unknown): unknown {
  const { meta } = JSON.parse(String(codec.encode(value)).slice('superjson:'.length)) as { meta: unknown };
  return decode(`superjson:${JSON.stringify({ json, meta }, null, 2)}`);
}

const TYPED = [
  new Date(5),
  1n,
  NaN,
  new Set([1n]),
  new Map([[1, 1n]]),
  Buffer.of(1),
  Uint8Array.of(1),
  undefined,
];

test('a part that was removed, set to null or filled in by hand is read as the text says', (t) => {
  for (const field of TYPED) {
    const value = { 'in.ner': { field }, list: [field] };
    for (const json of [{}, { 'in.ner': {}, list: [] }, { 'in.ner': null, list: 'none' }])
      t.deepEqual(decodeEdited(value, json), json);
    if (field !== undefined) t.deepEqual(decodeEdited({ field }, { field: null }), { field: null });
  }
  for (const field of ['Ada', 0, false, {}])
    t.deepEqual(decodeEdited({ field: undefined }, { field }), { field });
  t.deepEqual(
    decodeEdited(
      new Map([
        ['a', new Date(5)],
        ['b', new Date(5)],
      ]),
      [['a', null]],
    ),
    new Map([['a', null]]),
  );
  for (const text of ['2032-02-29', '2030-01-01T00:30+02:00'])
    t.deepEqual(decodeEdited(new Date(5), text), new Date(text));
  t.deepEqual(decodeEdited([1n, NaN], [7, 0.5]), [7n, 0.5]);
});

test('an edit that does not fit its type is rejected with the field', (t) => {
  const edits: [unknown, unknown[]][] = [
    [
      new Date(5),
      ['', 'soon', 'May 5', '2030-02-30', '2030-13-01', '2030-01-01T25:00Z', '2030-01-01T12:00', 0, true],
    ],
    [1n, ['', '1.5', 1.5, 2 ** 60, true, []]],
    [NaN, ['', 'many', false, []]],
    [new Set([1]), ['ab', {}]],
    [new Map([[1, 2]]), [{}, ['ab'], [[1]], [[1, 2, 3]]]],
    [Buffer.of(1), ['not base64', 'A', [1]]],
    [Uint8Array.of(1), ['?', 1]],
  ];
  for (const [field, all] of edits)
    for (const edited of all)
      t.throws(() => decodeEdited({ list: [field] }, { list: [edited] }), { message: /^list\.0: expected/ });
});

test('an update keeps the long numbers of a text that was indented by hand', (t) => {
  const update = codec.forUpdate!();
  const text = `superjson:{ "json": { "id": ${LONG}, "n": "1" },\n  "meta": { "values": { "n": ["bigint"] }, "v": 1 } }\n`;
  t.regex(
    String(update.encode(decode(text, update))),
    new RegExp(`^superjson:{"json":{"id":${LONG},"n":"1"}`),
  );
});

test('a codec for the switch from JSON reads both formats and writes JSON, also in an update', (t) => {
  const User = z.object({ name: z.string(), nick: z.string().optional() });
  const value = { name: 'Ada', nick: undefined };
  for (const switching of [
    { ...structured(), encode: (one) => codecs.json().encode(one) },
    { ...structured(User), encode: (one: typeof value) => codecs.schema(User).encode(one) },
  ] as Codec<unknown>[])
    for (const one of [switching, switching.forUpdate!()])
      t.is(one.encode(decode(codec.encode(value), one)), '{"name":"Ada"}');
});

test.serial("the dates of fake timers are kept, but not those of an application's subclass", (t) => {
  const RealDate = Date;
  t.teardown(() => void (globalThis.Date = RealDate));
  // As Sinon does. `test/real/packages.test.ts` runs Jest's.
  class ClockDate extends RealDate {
    static readonly isFake = true;
    static override [Symbol.hasInstance] = (value: unknown) => value instanceof RealDate;
  }
  class Stamp extends ClockDate {}
  const text = codec.encode([new Date(5)]);
  for (const Installed of [ClockDate, RealDate]) {
    globalThis.Date = Installed as DateConstructor;
    t.is(codec.encode([new ClockDate(5)]), text);
    t.throws(() => codec.encode([new Stamp(5)]), { message: /an instance of Stamp/ });
  }
});

longTest('the structured codec works in every kind of call', async (t) => {
  const value = { at: new Date(0), ids: new Set([1n]), bytes: new Uint8Array() };
  const Value = z.object({ at: z.date(), ids: z.set(z.bigint()), bytes: z.instanceof(Uint8Array) });
  for (const one of [structured<typeof value>(), structured(Value)] as Codec<typeof value>[]) {
    const kv = (await connect(t)).namespace('v/', { codec: one });
    const { revision } = await kv.set('k/a', value);
    await kv.update('k/a', (old) => old!);
    await kv.transact(async (tx) => void tx.set('k/b', (await tx.get('k/a'))!));
    t.true((await kv.transaction({ compares: [{ key: 'k/b', value }] })).succeeded);
    await using mirror = await kv.mirror('k/');
    const events = kv.watch({ key: 'k/a' }, { fromRevision: revision });
    await using messages = await kv.subscribe('news');
    await kv.publish('news', value);
    const queue = kv.queue('q', { resultCodec: one, keepResultMs: '1m' });
    const { id } = await queue.enqueue(value);
    const worker = queue.work((job) => job.value);
    t.deepEqual([await kv.get('k/b'), mirror.get('k/b'), await queue.result(id)], [value, value, value]);
    await worker.close();
    for (const source of [kv.list({ prefix: 'k/' }), kv.history('k/a'), events, messages])
      t.deepEqual(((await source.next()).value as { value: unknown }).value, value);
  }
});

longTest('a namespace can switch from JSON, and its long numbers keep their digits', async (t) => {
  const kv = await connect(t);
  const Row = z.looseObject({ at: z.date().optional() });
  for (const one of [structured(), structured(Row)] as Codec<object>[]) {
    const rows = kv.namespace('v/', { codec: one });
    await kv.set('v/a', `{"id":${LONG},"meta":1.00000000000000000001}`);
    await rows.update('a', (old) => ({ ...old, at: new Date(0) }));
    await rows.transact(async (tx) => void tx.set('a', { ...(await tx.get('a')), at: new Date(1) }));
    t.true((await kv.get('v/a'))!.includes(`"id":${LONG},"meta":1.00000000000000000001`));
    t.like(await rows.get('a'), { at: new Date(1) });
  }
});

longTest('structured(schema) validates, and refuses to write back what the schema dropped', async (t) => {
  const kv = await connect(t);
  const open = <V, I>(one: Codec<V, I>) => kv.namespace('v/', { codec: one });
  const dated = open(structured(v.object({ at: v.date() })));
  await t.throwsAsync(dated.set('a', { at: 'noon' as never }), { message: /at: Invalid type/ });
  await open(codec).set('a', { at: 1n });
  await t.throwsAsync(dated.get('a'), { code: 'bad-response' });

  const item = z.object({ n: z.bigint() });
  const cases: [z.ZodType, unknown, RegExp][] = [
    [item, { n: 1n, at: new Date(0) }, /field "at"/],
    [z.map(z.string(), item), new Map([['k', { n: 1n, more: 2n }]]), /field "k.more"/],
    [z.set(item), new Set([{ n: 1n, more: 2n }]), /field "0.more"/],
    [z.set(z.string().toLowerCase()), new Set(['a', 'A']), /field "1"/],
    [z.object({ ids: z.set(z.bigint()).catch(new Set([0n])) }), { ids: new Set(['x']) }, /field "ids"/],
    [z.map(z.number(), item.catch({ n: 0n })), new Map([[7, { n: 'x' }]]), /field "7"/],
    [z.set(z.bigint().catch(0n)), new Set([1n, 'x']), /field "1" and returns a fallback/],
    [z.map(z.bigint(), z.date().catch(new Date(0))), new Map([[7n, 'x']]), /field "7" and/],
    [z.map(z.date(), z.bigint().catch(0n)), new Map([[new Date(0), 'x']]), /field "0.1" and/],
  ];
  for (const [schema, stored, message] of cases) {
    await open(codec).set('a', stored);
    const strict = open(structured(schema));
    await t.throwsAsync(
      strict.update('a', (old) => old),
      { message },
    );
    await t.throwsAsync(
      strict.transact(async (tx) => void tx.set('a', await tx.get('a'))),
      { message },
    );
    await open(structured(schema, { allowLoss: true })).update('a', (old) => old);
    t.deepEqual(await open(codec).get('a'), schema.parse(stored));
  }
});

test('an undefined field that the schema drops is no loss', (t) => {
  const users = structured(z.object({ name: z.string() }));
  const stored = users.encode({ name: 'Ada', password: undefined } as { name: string });
  const update = users.forUpdate?.() ?? users;
  t.is(update.encode(update.decode(Buffer.from(stored))), '{"name":"Ada"}');
});

test("the JSON codecs' errors point to the structured codec", (t) => {
  const message = /structured\(.*\) from quorumkv\/structured or quorumkv-client\/structured/;
  for (const json of [codecs.json(), codecs.schema(z.unknown())]) {
    for (const field of [1n, new Set(), new Map(), Uint8Array.of(1)])
      t.throws(() => json.encode({ field }), { message });
    t.throws(() => decode(codec.encode(1n), json), { message });
  }
  t.throws(() => codecs.schema(z.object({ at: z.date() })).encode({ at: new Date(0) }), { message });
});
