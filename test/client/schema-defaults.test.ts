/** Two reads of one write are equal, whatever defaults the schema has. */

import { randomUUID } from 'node:crypto';
import { type } from 'arktype';
import test from 'ava';
import fc from 'fast-check';
import { type Codec, codecs, type StandardSchema } from 'quorumkv-client';
import * as v from 'valibot';
import { z } from 'zod';
import { bySize } from '../support/size.js';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { collectWarnings } from './warnings.js';

type Schema = StandardSchema<unknown>;

let offsetMs = 0;
const now = () => new Date(Date.now() + offsetMs);
const tomorrow = () => new Date(now().getTime() + 86_400_000);
const epoch = () => new Date(0);
const uuid = (): string => randomUUID();
const toCents = (euros: number) => euros * 100;
const toDate = (time: string | number) => new Date(time);

/** Writes the value, and reads it at two different times. */
function writeAndRead(codec: Codec<unknown>, value: unknown) {
  const text = String(codec.encode(value));
  const first = codec.decode(Buffer.from(text));
  offsetMs += 1000;
  return { text, first, second: codec.decode(Buffer.from(text)) };
}

/** The name of a field says whether its default is stored, is left to readers, or is refused. */
const FIELDS = {
  storedId: [z.string().default(uuid), v.optional(v.string(), uuid), ['string', '=', uuid]],
  storedRole: [z.string().default('user'), v.optional(v.string(), 'user'), ['string', '=', 'user']],
  storedTime: [
    z.coerce.date().default(now),
    v.optional(v.pipe(v.number(), v.transform<number, Date>(toDate)), () => now().getTime()),
    [type('string').pipe(toDate), '=', () => now().toISOString()],
  ],
  constantDate: [z.date().default(epoch), v.optional(v.date(), epoch), ['Date', '=', epoch]],
  constantBigint: [z.bigint().default(1n), v.optional(v.bigint(), 1n), ['bigint', '=', 1n]],
  constantSet: [
    z.set(z.string()).default(() => new Set<string>()),
    v.optional(v.set(v.string()), () => new Set<string>()),
    ['Set', '=', () => new Set()],
  ],
  givenPrice: [
    z.number().transform(toCents),
    v.pipe(v.number(), v.transform(toCents)),
    type('number').pipe(toCents),
  ],
  refusedTime: [z.date().default(now), v.optional(v.date(), tomorrow), ['Date', '=', now]],
  refusedPrice: [
    z.number().default(Math.random).transform(toCents),
    v.optional(v.pipe(v.number(), v.transform(toCents)), Math.random),
    [type('number').pipe(toCents), '=', Math.random],
  ],
};
type Field = keyof typeof FIELDS;

/** In the order of the schemas of each field. */
const LIBRARIES: Record<string, Record<'object' | 'list' | 'record', (inner: never) => Schema>> = {
  zod: { object: z.object, list: z.array, record: (item) => z.record(z.string(), item) },
  valibot: {
    object: (fields) => v.object(fields),
    list: (item) => v.array(item),
    record: (item) => v.record(v.string(), item),
  },
  arktype: {
    object: (fields) => type.raw(fields),
    list: (item) => type.raw([item, '[]']),
    record: (item) => type.raw({ '[string]': item }),
  },
};

const names = Object.keys(FIELDS) as Field[];
const accepted = fc.shuffledSubarray(names.filter((name) => !name.startsWith('refused')));
/** Nested objects, from the innermost one. */
const levels = fc.array(
  fc.record({
    fields: fc.oneof(accepted, accepted, accepted, fc.shuffledSubarray(names)),
    container: fc.constantFrom(undefined, 'list', 'record'),
  }),
  { minLength: 1, maxLength: 3 },
);

for (const [index, [name, library]] of Object.entries(LIBRARIES).entries())
  test(`${name}: a default is stored or constant, or else the write is refused`, (t) => {
    const property = fc.property(levels, (all) => {
      let schema: Schema | undefined;
      let value: unknown;
      for (const { fields, container } of all) {
        const shape = Object.fromEntries(fields.map((field) => [field, FIELDS[field][index]]));
        schema = library.object({ ...shape, ...(schema && { inner: schema }) } as never);
        value = { inner: value, ...(fields.includes('givenPrice') && { givenPrice: 5 }) };
        if (container === undefined) continue;
        schema = library[container](schema as never);
        value = container === 'list' ? [value, value] : { a: value, b: value };
      }
      const codec = codecs.schema(schema!);
      if (all.some(({ fields }) => fields.some((field) => field.startsWith('refused')))) {
        for (const writer of [codec, codec, codec.forUpdate!()])
          t.throws(() => writer.encode(value), { message: /refused\w+: its default/ });
        return;
      }
      const { text, first, second } = writeAndRead(codec, value);
      t.deepEqual(first, second);
      const shown = JSON.stringify(first, (_, part: unknown) => (typeof part === 'bigint' ? 1 : part));
      t.is(text.split('"stored').length, shown.split('"stored').length, text);
      t.notRegex(shown, /"givenPrice":(?!500\b)/);
    });
    fc.assert(property, { numRuns: bySize({ short: 15, long: 100 }) });
  });

const id = z.string().default(uuid);
const price = z.number().transform(toCents);

test('a write whose default would be lost names the field and the remedy, and stores nothing', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const codec = codecs.schema(z.object({ id, createdAt: z.date().default(now) }));
  const users = kv.namespace('users/', { codec });
  for (const write of [
    () => users.set('k', {}),
    () => users.update('k', () => ({})),
    () => kv.queue('q', { codec }).enqueue({}),
  ]) {
    const { code, message } = await errorOf(t, write());
    t.is(code, 'invalid-argument');
    t.regex(message, /createdAt: .*z\.coerce\.date\(\)/);
  }
  t.is(await kv.count(), 0);
});

const time = z.coerce.date().default(now);
const constant = z.date().default(epoch);
const CASES: Record<string, [Schema, unknown]> = {
  'inside another default': [z.object({ meta: z.object({ id, time, constant }).prefault({}) }), {}],
  'beside an instance without fields': [
    z.object({ id, pattern: z.instanceof(RegExp).default(() => /a/) }),
    {},
  ],
  'that is a bigint': [z.object({ n: z.coerce.bigint().default(() => process.hrtime.bigint()) }), {}],
  'in place of null': [z.object({ price, at: z.null().transform(now).or(time) }), { price: 5, at: null }],
  'in place of an invalid value': [
    z.object({ price, id: id.catch(uuid), at: time.catch(now) }),
    { price: 5, id: 1, at: 'x' },
  ],
  'in place of a date that is out of range': [
    z.object({ price, at: z.coerce.date().min(epoch()).catch(tomorrow) }),
    { price: 5, at: '1960-01-01' },
  ],
  'in place of 0': [
    z.object({ price, at: z.number().transform((ms) => ms || now().getTime() + 1500) }),
    { price: 5, at: 0 },
  ],
  'in whole seconds in place of 0': [
    z.object({ price, at: z.number().transform((ms) => ms || now().setMilliseconds(0)) }),
    { price: 5, at: 0 },
  ],
  'in whole seconds in place of a delay': [
    z.object({ price, at: z.number().transform((ms) => (ms < 1e12 ? now().setMilliseconds(0) + ms : ms)) }),
    { price: 5, at: 30_000 },
  ],
  'in place of a delay': [
    z.object({ price, at: z.number().transform((ms) => (ms < 1e12 ? now().getTime() + ms : ms)) }),
    { price: 5, at: 1500 },
  ],
  'that a transform renames': [
    z.object({ id, time }).transform((old) => ({ key: old.id, at: old.time })),
    {},
  ],
  'that is a renamed time': [z.object({ time }).transform((old) => ({ at: old.time })), {}],
  'from which a field is derived': [
    z.strictObject({ id }).transform((old) => ({ url: `/${old.id}`, ...old })),
    {},
  ],
  'of a schema that clones its input': [z.preprocess((old) => structuredClone(old), z.object({ time })), {}],
  'in a tuple': [z.object({ price, pair: z.tuple([z.number(), id]) }), { price: 5, pair: [1] }],
  'in a filtered list': [
    z.object({
      price,
      all: z.array(z.object({ id, n: z.number() })).transform((all) => all.filter(({ n }) => n > 0)),
    }),
    { price: 5, all: [{ n: 0 }, { n: 1 }] },
  ],
  'in one member of a union': [
    z.array(z.union([z.object({ n: z.literal(1), at: time }), z.object({ n: z.literal(2), at: constant })])),
    [{ n: 1 }, { n: 2 }],
  ],
};

for (const [name, [schema, value]] of Object.entries(CASES))
  test(`a default ${name} is the same in each read`, (t) => {
    const codec = codecs.schema(schema);
    // Later writes are fast enough to end within one millisecond.
    for (let count = 0; count < 20; count += 1) {
      const { first, second } = writeAndRead(codec, value);
      t.deepEqual(first, second);
    }
  });

test('a default is not stored if that would change another field', (t) => {
  const schema = z
    .object({ n: z.number().optional() })
    .transform(({ n }) => ({ n: n ?? 1, isSet: n !== undefined }));
  t.deepEqual(writeAndRead(codecs.schema(schema), {}).first, { n: 1, isSet: false });
});

test('a field that a transform makes anew in each read gives only a warning', async (t) => {
  const warnings = collectWarnings(t, /readId/);
  const schema = z.object({ id }).transform((old) => ({ readId: uuid(), ...old }));
  t.regex(writeAndRead(codecs.schema(schema), {}).text, /^\{"id":"[^"]+"\}$/);
  t.is((await warnings()).length, 1);
});

test('the current time is refused as a default also while the clock stands still', (t) => {
  const [original, frozenMs] = [Date.now, Date.now()];
  Date.now = () => frozenMs;
  try {
    const schema = z.object({ constant, at: z.date().default(() => new Date(Date.now())) });
    t.throws(() => codecs.schema(schema).encode({}), { message: /^at: its default/ });
  } finally {
    Date.now = original;
  }
});

test('the schema runs no more often for a long list than for a short one', (t) => {
  const countRuns = (length: number) => {
    let runs = 0;
    const schema = z.preprocess((all) => ((runs += 1), all), z.array(z.object({ id, constant })));
    codecs.schema(schema).encode(Array.from({ length }, () => ({})));
    return runs;
  };
  t.is(countRuns(100), countRuns(2));
});

const RECORDS: Record<string, [z.ZodType, unknown]> = {
  dates: [z.number().transform(toDate), 1_700_000_000_000],
  'dates in seconds': [z.number().transform((seconds) => toDate(seconds * 1000)), 1_700_000_000],
  'nulls that become dates': [z.null().transform(epoch), null],
  'random fallbacks': [z.string().catch(uuid), 1],
  'objects with defaults': [z.object({ id, constant }), {}],
};

for (const [name, [item, value]] of Object.entries(RECORDS))
  test(`the schema runs no more often for a large record of ${name} than for a small one`, (t) => {
    const countRuns = (length: number) => {
      let runs = 0;
      const schema = z.preprocess(
        (all) => ((runs += 1), all),
        z.object({ price, all: z.record(z.string(), item) }),
      );
      const all = Object.fromEntries(Array.from({ length }, (_, at) => [`key${at}`, value]));
      const { first, second } = writeAndRead(codecs.schema(schema), { price: 5, all });
      t.deepEqual(first, second);
      return runs;
    };
    t.true(countRuns(100) <= countRuns(2));
  });

test('beside a one-way transform, a time is stored as the caller gave it', (t) => {
  const codec = codecs.schema(z.object({ price, at: z.coerce.date() }));
  for (const at of ['2026-03-01T10:00:00+02:00', '2026-03-01', Date.now()])
    t.is(codec.encode({ price: 5, at }), JSON.stringify({ price: 5, at }));
});

test('the times of a list are stored as given, although the schema rounds them', (t) => {
  const day = z.coerce.date().transform((date) => new Date(new Date(date).setUTCHours(0, 0, 0, 0)));
  const value = { price: 5, at: ['2026-03-04T10:20:30Z'] };
  t.is(codecs.schema(z.object({ price, at: z.array(day) })).encode(value), JSON.stringify(value));
});

test('an optional field that a transform computes from the clock is no default', (t) => {
  collectWarnings(t, /computed/);
  const tick = () => ((offsetMs += 1000), now());
  for (const clock of [now, tick])
    for (const schema of [
      z.object({ id, computed: z.date().optional() }).transform((old) => ({ ...old, computed: clock() })),
      z
        .object({ id, computed: z.number().optional() })
        .transform((old) => ({ ...old, computed: clock().getTime() - 1e12 })),
      z.object({
        id,
        computed: z
          .number()
          .optional()
          .transform((ms = 5000) => toDate(clock().getTime() + ms)),
      }),
    ] as Schema[]) {
      const { first, second } = writeAndRead(codecs.schema(schema), {});
      t.like(second, { id: (first as { id: string }).id });
      t.notDeepEqual(first, second);
    }
});

test('NaN and an invalid Date get the fallback that the schema has for null', (t) => {
  collectWarnings(t, /"(mean|since)"/);
  const mean = z
    .number()
    .nullable()
    .transform((x) => x ?? 0);
  const since = z.coerce
    .date()
    .nullable()
    .transform((x) => x ?? toDate('2020-01-01'));
  const value = { mean: NaN, since: new Date(NaN) };
  const codec = codecs.schema(z.object({ mean, since }));
  for (const writer of [codec, codec.forUpdate!()])
    t.is(writer.encode(value), '{"mean":0,"since":"2020-01-01T00:00:00.000Z"}');
  t.throws(() => codecs.schema(z.object({ mean, since: z.coerce.date() })).encode(value), {
    message: /^since: /,
  });
});

test('an invalid Date does not become 1970, and NaN does not become 0', (t) => {
  collectWarnings(t, /"when"/);
  const invalid = new Date(NaN);
  const dated = z.object({ when: z.coerce.date() });
  const refused: [Schema, unknown][] = [
    [dated, invalid],
    [dated, { toJSON: () => null }],
    [dated.transform(({ when }) => ({ renamed: when })), invalid],
    [v.object({ when: v.pipe(v.any(), v.transform(toDate)) }), invalid],
    [z.object({ when: z.coerce.number() }), NaN],
    [z.object({ when: z.coerce.number() }), Infinity],
  ];
  for (const [schema, when] of refused)
    for (const codec of [codecs.schema(schema), codecs.schema(schema).forUpdate!()])
      t.throws(() => codec.encode({ when }), { message: /^when: .*valid/ });
  const store = (schema: Schema) => codecs.schema(schema).encode({ when: invalid });
  t.is(store(z.object({ when: z.coerce.date().nullable() })), '{"when":null}');
  t.is(store(z.object({ when: z.number().catch(7) })), '{"when":7}');
  t.is(store(z.object({})), '{}');
});

test('an invalid date does not become 1970 behind a check of its type', (t) => {
  const codec = codecs.schema(z.object({ at: z.string().nullable().pipe(z.coerce.date()) }));
  t.throws(() => codec.encode({ at: new Date(NaN) }), { message: /^at: an invalid date becomes null/ });
});
