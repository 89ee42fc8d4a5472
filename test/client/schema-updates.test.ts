/** `update` and `transact` refuse to write back a value of which a schema has dropped a part. */

import { randomUUID } from 'node:crypto';
import { type } from 'arktype';
import test, { type ExecutionContext } from 'ava';
import { type Codec, codecs, DELETE, KVClient, type StandardSchema, type Tx } from 'quorumkv-client';
import * as v from 'valibot';
import { z } from 'zod';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { longTest } from '../support/size.js';

const ADA = '{"user":"ada","phone":"555"}';
const User = z.object({ user: z.string() });
const REFUSAL = { code: 'invalid-argument', message: /"phone".*z\.looseObject.*allowLoss: true/ };

async function connect(t: ExecutionContext) {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  await kv.set('u/ada', ADA);
  return { kv, users: kv.namespace('u/', { codec: codecs.schema(User) }) };
}

/** What an `update` that changes nothing would store. */
function writeBack(schema: StandardSchema<unknown>, stored: unknown, allowLoss = false): unknown {
  const codec = codecs.schema(schema, { allowLoss }).forUpdate!();
  return JSON.parse(String(codec.encode(codec.decode(Buffer.from(JSON.stringify(stored))))));
}

const LIBRARIES: Record<string, Record<'strict' | 'loose', StandardSchema<unknown>>> = {
  zod: { strict: z.array(z.object({ n: z.number() })), loose: z.array(z.looseObject({ n: z.number() })) },
  valibot: { strict: v.array(v.object({ n: v.number() })), loose: v.array(v.looseObject({ n: v.number() })) },
  arktype: { strict: type({ '+': 'delete', n: 'number' }).array(), loose: type({ n: 'number' }).array() },
};

for (const [name, { strict, loose }] of Object.entries(LIBRARIES))
  test(`${name}: a dropped field is refused, a loose schema keeps it, and allowLoss drops it`, (t) => {
    const stored = [{ n: 1 }, { n: 2, gift: null }];
    t.throws(() => writeBack(strict, stored), { message: /drops the stored field "1.gift"/ });
    t.deepEqual(writeBack(loose, stored), stored);
    t.deepEqual(writeBack(strict, stored, true), [{ n: 1 }, { n: 2 }]);
  });

longTest('overwriting a key whose field was dropped is refused, whatever the new value', async (t) => {
  const { kv, users } = await connect(t);
  const bob = { user: 'bob' };
  await t.throwsAsync(
    users.update('ada', () => bob),
    REFUSAL,
  );
  type Step = (tx: Tx<typeof bob>) => unknown;
  const reads: Step[] = [(tx) => tx.get('ada'), (tx) => tx.getMany(['ada']), (tx) => tx.list().next()];
  const writes: Step[] = [
    (tx) => tx.set('ada', bob),
    (tx) => tx.delete('ada').set('ada', bob),
    (tx) => tx.in(kv).set('u/ada', '{}'),
    (tx) => tx.delete('ada').set('renamed', bob),
    (tx) => tx.set('renamed', bob).delete('ada'),
    (tx) =>
      tx
        .delete('ada')
        .in(kv.namespace('archive/', { codec: codecs.schema(User) }))
        .set('ada', bob),
  ];
  for (const read of reads)
    for (const write of writes)
      await t.throwsAsync(
        users.transact(async (tx) => (await read(tx), write(tx))),
        REFUSAL,
      );
  t.deepEqual([await kv.count(), await kv.get('u/ada')], [1, ADA]);
});

longTest('other writes pass, and get no field that the schema has hidden', async (t) => {
  const { kv, users } = await connect(t);
  await users.transact(async (tx) => tx.set('public', (await tx.get('ada'))!).delete('other'));
  t.is(await kv.get('u/public'), '{"user":"ada"}');
  const whole = kv.namespace('u/', { codec: codecs.json<object>() });
  await users.transact(async (tx) => {
    const old = await tx.in(whole).get('ada');
    tx.in(whole).set('ada', { ...old, name: (await tx.get('ada'))!.user });
  });
  t.is(await kv.get('u/ada'), '{"user":"ada","phone":"555","name":"ada"}');

  for (const write of [
    () => users.set('ada', { user: 'bob' }),
    () => users.update('ada', () => DELETE),
    () => users.transact(async (tx) => (await tx.has('ada')) && tx.set('ada', { user: 'bob' })),
    () => users.transact(async (tx) => (await tx.get('ada')) && tx.delete('ada').in(kv).set('log', 'left')),
  ]) {
    await kv.set('u/ada', ADA);
    await write();
    t.not(await kv.get('u/ada'), ADA);
  }
});

longTest(
  'a rename keeps every field with a loose schema, and drops the unknown ones with allowLoss',
  async (t) => {
    const { kv } = await connect(t);
    for (const [codec, expected] of [
      [codecs.schema(User.loose()), ADA],
      [codecs.schema(User, { allowLoss: true }), '{"user":"ada"}'],
    ] as [Codec<unknown>, string][]) {
      await kv.set('u/ada', ADA);
      await kv
        .namespace('u/', { codec })
        .transact(async (tx) => tx.set('new', await tx.get('ada')).delete('ada'));
      t.deepEqual(await kv.getMany(['u/ada', 'u/new']), [undefined, expected]);
    }
  },
);

test('a normalized value is written as the schema returns it, even if that equals a fallback', (t) => {
  const plan = z.enum(['free', 'pro']).catch('free');
  const cases: [z.ZodType, stored: unknown, written: unknown][] = [
    [z.coerce.date(), '2026-01-02T03:04:05Z', '2026-01-02T03:04:05.000Z'],
    [z.coerce.date().catch(new Date(0)), '2026-01-02', '2026-01-02T00:00:00.000Z'],
    [z.number().transform((n) => Math.min(n, 5)), 9, 5],
    [z.number().default(1), undefined, 1],
    [z.object({ n: z.number().default(1) }), {}, { n: 1 }],
    [z.object({ name: z.string().trim() }).catch({ name: '' }), { name: ' Ada' }, { name: 'Ada' }],
    [plan, ' FREE', 'free'],
    [z.coerce.number().catch(1), '1.0', 1],
    [z.coerce.boolean(), 'true', true],
    [z.email().optional().catch(undefined), '', undefined],
  ];
  for (const [field, stored, written] of cases) {
    const expected = written === undefined ? {} : { field: written };
    t.deepEqual(writeBack(z.object({ field }), { field: stored }), expected);
  }
});

const FALLBACKS: Record<string, Record<'alone' | 'field' | 'list', StandardSchema<unknown>>> = {};
for (const [name, plan] of Object.entries({
  catch: z.enum(['free', 'pro']).catch('free'),
  'catch of undefined': z.enum(['free', 'pro']).optional().catch(undefined),
  transform: z.string().transform((text) => (text === 'pro' ? text : 'free')),
  'limit of length': z.string().max(4).nullable().catch(null),
}))
  FALLBACKS[`zod's ${name}`] = { alone: plan, field: z.looseObject({ plan }), list: z.array(plan) };
const picked = v.fallback(v.picklist(['free', 'pro']), 'free');
FALLBACKS['valibot'] = { alone: picked, field: v.looseObject({ plan: picked }), list: v.array(picked) };
const piped = type('string').pipe((text) => (text === 'pro' ? text : 'free'));
FALLBACKS['arktype'] = { alone: piped, field: type({ plan: piped }), list: piped.array() };

for (const [name, { alone, field, list }] of Object.entries(FALLBACKS))
  test(`a fallback for a single value is refused: ${name}`, (t) => {
    const message = /field "plan" and returns a fallback; make the schema accept.* set and keepTtl: true;/;
    t.throws(() => writeBack(field, { plan: 'enterprise' }), { message });
    t.throws(() => writeBack(list, ['pro', 'enterprise']), { message: /field "1"|same \(1: / });
    t.throws(() => writeBack(alone, 'enterprise'), { message: /stored value|read back the same/ });
    t.deepEqual(writeBack(field, { plan: 'pro' }), { plan: 'pro' });
    t.notThrows(() => writeBack(field, { plan: 'enterprise' }, true));
  });

test('a fallback is found beside values that are only normalized', (t) => {
  const day = z.coerce.date();
  const cases: [StandardSchema<unknown>, unknown, RegExp][] = [
    [z.array(day.catch(new Date(0))), ['2026-01-02', 'soon'], /field "1"/],
    [z.tuple([day, z.number().catch(0)]), ['2026-01-02', 'many'], /field "1"/],
    [
      z.object({ day, tags: z.array(z.string()).min(1).catch(['all']) }),
      { day: '2026-01-02', tags: [] },
      /"tags"/,
    ],
  ];
  for (const [schema, stored, message] of cases) t.throws(() => writeBack(schema, stored), { message });
});

test('a stored null is refused if a fallback or a coercion replaces it', (t) => {
  const fields: z.ZodType[] = [
    z.number().catch(5),
    z.number().catch(0),
    z.enum(['free', 'pro']).catch('free'),
    z.boolean().catch(true),
    z.array(z.string()).catch(['all']),
    z.coerce.date(),
    z.coerce.number(),
    z.coerce.string(),
  ];
  const message = /drops the stored field "seats" and returns a fallback; .*\.nullable\(\).* keepTtl: true;/;
  for (const seats of fields) {
    t.throws(() => writeBack(z.object({ seats }), { seats: null }), { message });
    t.deepEqual(writeBack(z.object({ seats: seats.nullable() }), { seats: null }), { seats: null });
    t.notThrows(() => writeBack(z.object({ seats }), { seats: null }, true));
  }
  t.throws(() => writeBack(v.object({ seats: v.fallback(v.number(), 5) }), { seats: null }), { message });
  t.throws(() => writeBack(z.number().catch(5), null), { message: /drops the stored value/ });
  const orZero = z
    .number()
    .nullable()
    .transform((n) => n ?? 0);
  t.throws(() => writeBack(z.tuple([orZero, z.number().catch(5)]), [null, null]), { message: /"1"/ });
});

test('the refusal of a null has a remedy for a recomputed field', (t) => {
  const tags = z.array(z.string());
  const addFirst = <Post extends { tags: string[] }>(post: Post) => ({ ...post, first: post.tags[0] });
  const stored = { tags: ['news'], first: null };
  t.throws(() => writeBack(z.looseObject({ tags }).transform(addFirst), stored), {
    message: /"first".* if the schema recomputes the field, declare it in its input with a narrow type/,
  });
  const declared = z.looseObject({ tags, first: z.string().nullable() }).transform(addFirst);
  t.deepEqual(writeBack(declared, stored), { tags: ['news'], first: 'news' });
});

test('a stored null may become an empty value, or whatever a schema for null makes of it', (t) => {
  const cases: [z.ZodType, written: unknown][] = [
    [z.string().optional().catch(undefined), undefined],
    [z.string().catch(''), ''],
    [z.array(z.string()).catch([]), []],
    [z.looseObject({}).catch({}), {}],
    [z.coerce.boolean(), false],
    [
      z
        .number()
        .nullable()
        .transform((n) => n ?? 5),
      5,
    ],
    [
      z
        .boolean()
        .nullable()
        .transform((flag) => flag ?? true),
      true,
    ],
    [z.preprocess((name) => name ?? 'nobody', z.string()), 'nobody'],
  ];
  for (const [field, written] of cases)
    t.deepEqual(
      writeBack(z.object({ field }), { field: null }),
      written === undefined ? {} : { field: written },
    );
});

test('a fallback to the current time or a random id is refused', (t) => {
  let nowMs = 0;
  const at = z.coerce.date().catch(() => new Date((nowMs += 1)));
  const id = z.uuid().catch(() => randomUUID());
  const message = /drops the stored field "(at|id|1)" and returns a fallback/;
  t.throws(() => writeBack(z.object({ at }), { at: 'soon' }), { message });
  t.throws(() => writeBack(z.object({ id }), { id: 'user-7' }), { message });
  t.throws(() => writeBack(z.array(id), [randomUUID(), 7]), { message });
  const picked = v.fallback(v.string(), () => randomUUID());
  t.throws(() => writeBack(v.object({ id: picked }), { id: 7 }), { message });

  const Row = z.object({ at, n: z.coerce.number().catch(0), id: z.uuid().default(() => randomUUID()) });
  t.like(writeBack(Row, { at: '2026-01-02', n: '3' }), { at: '2026-01-02T00:00:00.000Z', n: 3 });
});

test('a fallback to the current time is refused whenever the clock ticks', (t) => {
  for (let tickAt = 1; tickAt < 10; tickAt += 1) {
    let calls = 0;
    const at = z.coerce.date().catch(() => new Date((calls += 1) > tickAt ? 2 : 1));
    t.throws(() => writeBack(z.object({ at }), { at: 'soon' }), { message: /fallback/ }, String(tickAt));
  }
});

test('a Date of the stored instant is no change, even if it equals the fallback', (t) => {
  const schema = z.object({ at: z.coerce.date().catch(new Date(0)) });
  for (const at of [0, '1970-01-01', '1970-01-01T01:00:00+01:00'])
    t.deepEqual(writeBack(schema, { at }), { at: '1970-01-01T00:00:00.000Z' });
  for (const at of [null, false, 'never']) t.throws(() => writeBack(schema, { at }), { message: /fallback/ });
});

test('a recomputed field passes once it has the narrow type that the error advises', (t) => {
  const write = (declared: z.ZodRawShape) => {
    const Task = z.object({ days: z.number(), ...declared });
    const schema = Task.transform((task) => ({ ...task, isOverdue: task.days < 0 }));
    return writeBack(schema, { days: -1, isOverdue: false });
  };
  for (const declared of [{}, { isOverdue: z.unknown() }])
    t.throws(() => write(declared), {
      message: /"isOverdue".* narrow type, such as a boolean, number or enum/,
    });
  t.deepEqual(write({ isOverdue: z.boolean().optional() }), { days: -1, isOverdue: true });
});

test('a field that the schema recomputes is refused once it differs, and the error names allowLoss', (t) => {
  const Order = z.object({ net: z.number() }).transform(({ net }) => ({ net, gross: net * 2 }));
  t.deepEqual(writeBack(Order, { net: 1, gross: 2 }), { net: 1, gross: 2 });
  t.throws(() => writeBack(Order, { net: 1, gross: 3 }), { message: /"gross".* recomputes .*allowLoss/ });
  t.deepEqual(writeBack(Order, { net: 1, gross: 3 }, true), { net: 1, gross: 2 });
});

test("older code can't reset a newer plan by updating another field, but set replaces it", async (t) => {
  const { kv } = await connect(t);
  const stored = '{"user":"ada","plan":"enterprise"}';
  await kv.set('u/ada', stored);
  const codec = codecs.schema(User.extend({ plan: z.enum(['free', 'pro']).catch('free') }));
  const users = kv.namespace('u/', { codec });
  const refusal = { code: 'invalid-argument', message: /"plan" and returns a fallback/ };
  await t.throwsAsync(
    users.update('ada', (old) => ({ ...old!, user: 'Ada' })),
    refusal,
  );
  await t.throwsAsync(
    users.transact(async (tx) => tx.set('ada', (await tx.get('ada'))!)),
    refusal,
  );
  t.is(await kv.get('u/ada'), stored);
  await users.set('ada', { user: 'ada', plan: 'pro' });
  t.like(await users.update('ada', (old) => ({ ...old!, user: 'Ada' })), { plan: 'pro' });
});

test("older code can't limit an unlimited account by updating its name", async (t) => {
  const { kv } = await connect(t);
  const stored = '{"user":"ada","seats":null}';
  await kv.set('u/ada', stored);
  const users = kv.namespace('u/', { codec: codecs.schema(User.extend({ seats: z.number().catch(5) })) });
  await t.throwsAsync(
    users.update('ada', (old) => ({ ...old!, user: 'Ada' })),
    { code: 'invalid-argument', message: /"seats" and returns a fallback/ },
  );
  t.is(await kv.get('u/ada'), stored);
});

test('a dropped list item, or a fallback for an object or a list, is refused', (t) => {
  const prefs = z.object({ theme: z.enum(['light']), size: z.number() });
  const [fallback, newer] = [
    { theme: 'light' as const, size: 12 },
    { theme: 'neon', size: 20 },
  ];
  const roles = z.array(z.enum(['user']));
  const cases: [StandardSchema<unknown>, unknown, RegExp][] = [
    [z.array(z.number()).transform((all) => all.filter((n) => n > 0)), [1, 0], /field "1"/],
    [z.object({ roles: roles.catch([]) }), { roles: ['admin'] }, /field "roles.0"/],
    [z.object({ roles: roles.catch(['user']) }), { roles: ['admin'] }, /field "roles"/],
    [z.object({ prefs: prefs.nullable().catch(null) }), { prefs: newer }, /field "prefs.theme"/],
    [z.array(prefs.catch(fallback)), [fallback, newer], /field "1"/],
    [prefs.catch(fallback), newer, /stored value/],
    [z.object({ prefs }).catch({ prefs: fallback }), { prefs: newer }, /drops the stored/],
  ];
  for (const [schema, stored, message] of cases) {
    t.throws(() => writeBack(schema, stored), { message });
    t.notThrows(() => writeBack(schema, stored, true));
  }
});

test('a migration needs allowLoss', (t) => {
  const V1 = z.object({ name: z.string() }).transform(({ name }) => ({ names: [name] }));
  const schema = z.union([z.object({ names: z.array(z.string()) }), V1]);
  t.throws(() => writeBack(schema, { name: 'Ada' }), { message: /"name".*allowLoss/ });
  t.deepEqual(writeBack(schema, { name: 'Ada' }, true), { names: ['Ada'] });
  for (const options of [{ allowLoss: 'yes' }, { alowLoss: true }])
    t.throws(() => codecs.schema(schema, options as object), { code: 'invalid-argument' });
});

longTest('the schema runs no more often for a long list than for a short one', (t) => {
  const countRuns = (length: number) => {
    let runs = 0;
    const schema = z.preprocess(
      (all) => ((runs += 1), all),
      z.array(z.object({ name: z.string().trim(), at: z.coerce.date() })),
    );
    writeBack(
      schema,
      Array.from({ length }, () => ({ name: ' Ada', at: '2026-01-02' })),
    );
    return runs;
  };
  t.is(countRuns(1000), countRuns(2));
});

test('a record of normalized dates takes few runs of the schema, and hides no fallback after it', (t) => {
  let runs = 0;
  const Row = z.object({ days: z.record(z.string(), z.coerce.date()), seats: z.number().catch(1) });
  const schema = z.preprocess((row) => ((runs += 1), row), Row);
  const days = Object.fromEntries(Array.from({ length: 400 }, (_, at) => [`day${at}`, '2026-01-02']));
  writeBack(schema, { days, seats: 2 });
  t.true(runs < 15, String(runs));
  t.throws(() => writeBack(schema, { days, seats: 'many' }), { message: /"seats" and returns a fallback/ });
});

test('a record of nulls with defaults takes few runs of the schema, and hides no fallback', (t) => {
  let runs = 0;
  const flag = z
    .boolean()
    .nullable()
    .transform((isOn) => isOn ?? true);
  const Row = z.object({ flags: z.record(z.string(), flag), seats: z.number().catch(1) });
  const schema = z.preprocess((row) => ((runs += 1), row), Row);
  const flags = Object.fromEntries(Array.from({ length: 150 }, (_, at) => [`flag${at}`, null]));
  writeBack(schema, { flags, seats: 2 });
  t.true(runs < 15, String(runs));
  t.throws(() => writeBack(schema, { flags, seats: null }), { message: /"seats" and returns a fallback/ });
});

test('a codec with a method named replacing is refused', async (t) => {
  const { kv } = await connect(t);
  const codec = { ...codecs.string, replacing: () => codecs.string };
  const refusal = { code: 'invalid-argument', message: /replacing is not supported/ };
  t.throws(() => new KVClient('localhost:1', { codec }), refusal);
  t.throws(() => kv.namespace('u/', { codec }), refusal);
  const users = kv.namespace('u/', { codec: { ...codecs.string, forUpdate: () => codec } });
  await t.throwsAsync(users.update('ada', String), refusal);
  await t.throwsAsync(
    users.transact((tx) => tx.get('ada')),
    refusal,
  );
});

test('JSON refuses a Set and a Map, at any depth', (t) => {
  for (const codec of [codecs.json(), codecs.schema(z.unknown())]) {
    t.throws(() => codec.encode(new Map([[1, 2]])), { message: /a Map; .*Object.fromEntries/ });
    t.throws(() => codec.encode([{ tags: new Set([1]) }]), { message: /a Set in "tags"/ });
    t.is(codec.encode([{}, Object.assign(new Set([1]), { toJSON: () => [1] })]), '[{},[1]]');
  }
});
