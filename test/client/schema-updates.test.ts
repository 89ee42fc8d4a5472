/** Old code updates what new code has stored, with the schemas of zod, valibot and arktype. */

import { type } from 'arktype';
import test from 'ava';
import fc from 'fast-check';
import { codecs, type StandardSchema } from 'quorumkv-client';
import * as v from 'valibot';
import { z } from 'zod';
import { bySize } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { collectWarnings } from './warnings.js';

interface User {
  visits: number;
  prefs: { theme?: string | undefined };
  items: { id: number; count?: number | undefined }[];
}

const toCents = (euros: number) => euros * 100;
const rename = ({ n }: { n: number }) => ({ renamed: n });
const zodPrefs = z.object({ theme: z.string().optional() });
const valibotPrefs = v.object({ theme: v.optional(v.string()) });
const arkPrefs = type({ '+': 'delete', 'theme?': 'string' });
const LIBRARIES: Record<
  string,
  Record<'price' | 'renaming', StandardSchema<unknown>> & { user: StandardSchema<User> }
> = {
  zod: {
    user: z.object({
      visits: z.number(),
      prefs: zodPrefs,
      items: z.array(z.object({ id: z.number(), count: z.number().optional() })),
    }),
    price: z.object({ n: z.number().transform(toCents), prefs: zodPrefs }),
    renaming: z.object({ n: z.number() }).transform(rename),
  },
  valibot: {
    user: v.object({
      visits: v.number(),
      prefs: valibotPrefs,
      items: v.array(v.object({ id: v.number(), count: v.optional(v.number()) })),
    }),
    price: v.object({ n: v.pipe(v.number(), v.transform(toCents)), prefs: valibotPrefs }),
    renaming: v.pipe(v.object({ n: v.number() }), v.transform(rename)),
  },
  arktype: {
    user: type({
      '+': 'delete',
      visits: 'number',
      prefs: arkPrefs,
      items: type({ '+': 'delete', id: 'number', 'count?': 'number' }).array(),
    }),
    price: type({ '+': 'delete', n: type('number').pipe(toCents), prefs: arkPrefs }),
    renaming: type({ '+': 'delete', n: 'number' }).pipe(rename),
  },
};

/** What `update` would store. */
function update<V>(schema: StandardSchema<V>, stored: unknown, change: (value: V) => V): unknown {
  const codec = codecs.schema(schema).forUpdate!();
  const bytes = Buffer.from(JSON.stringify(stored));
  return JSON.parse(String(codec.replacing!(bytes).encode(change(codec.decode(bytes)))));
}

const EDITS: readonly ((user: User) => User)[] = [
  (user) => ({ ...user, visits: user.visits + 1 }),
  (user) => ({ ...user, prefs: { ...user.prefs, theme: 'dark' } }),
  (user) => (delete user.prefs.theme, user),
  (user) => ({ ...user, items: user.items.toReversed() }),
  (user) => ({ ...user, items: user.items.slice(1) }),
  (user) => ({ ...user, items: [{ id: Math.min(0, ...user.items.map(({ id }) => id)) - 1 }, ...user.items] }),
  (user) => (user.items.forEach((item) => (item.count = 7)), user),
  (user) => structuredClone(user),
  (user) => ({ ...user, items: user.items.map((item) => ({ ...item, count: (item.count ?? 0) + 1 })) }),
];

for (const [name, { user, price, renaming }] of Object.entries(LIBRARIES)) {
  test(`${name}: update and transact keep unknown stored fields, and take none from the caller`, async (t) => {
    const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
    const users = kv.namespace('u/', { codec: codecs.schema(user) });
    const json = kv.namespace('u/', { codec: codecs.json() });
    const bob = { visits: 1, prefs: {}, items: [] };
    const ada = { visits: 1, banned: true, prefs: { lang: 'en' }, items: [{ id: 1, gift: true }] };
    await json.atomic().set('ada', ada).set('bob', bob).commit();
    const visit = (one: User | undefined) => ({
      ...one!,
      visits: one!.visits + 1,
      banned: false,
      admin: true,
    });
    await users.update('ada', visit);
    await users.transact(async (tx) => {
      const [first, second] = await tx.getMany(['ada', 'bob']);
      tx.set('ada', visit(first)).set('bob', visit(second)).set('copy', first!);
      tx.set('ada', visit(await tx.get('ada')));
    });
    t.deepEqual(await json.getMany(['ada', 'bob', 'copy']), [
      { ...ada, visits: 4 },
      { ...bob, visits: 2 },
      { ...ada, visits: 2 },
    ]);
    await users.set('ada', bob);
    t.deepEqual(await json.get('ada'), bob);
  });

  test(`${name}: edits give what they would give without the schema`, (t) => {
    const extra = fc.dictionary(fc.constantFrom('a', 'b'), fc.constantFrom(1, null, [2], { c: 3 }));
    const users = fc.tuple(extra, extra, fc.array(extra, { maxLength: 4 })).map(([top, prefs, items]) => ({
      ...top,
      visits: 0,
      prefs: { ...prefs, theme: 'light' },
      items: items.map((item, id) => ({ ...item, id })),
    }));
    fc.assert(
      fc.property(users, fc.array(fc.constantFrom(...EDITS), { maxLength: 4 }), (stored, edits) => {
        const change = (value: User) => edits.reduce((edited, edit) => edit(edited), value);
        t.deepEqual(update(user, stored, change), change(structuredClone(stored)));
      }),
      { seed: 1, numRuns: bySize({ short: 40, long: 200 }) },
    );
  });

  test(`${name}: a transform lets no unknown field through`, (t) => {
    const given = { n: 5, admin: true, prefs: { admin: true } };
    t.is(codecs.schema(price).encode(given), '{"n":5,"prefs":{}}');
    t.is(codecs.schema(renaming).encode(given), '{"n":5}');
  });
}

test('an update keeps a value for which the schema has shown a fallback', (t) => {
  const schema = z.object({ n: z.number(), role: z.enum(['user']).catch('user') });
  t.deepEqual(
    update(schema, { n: 1, role: 'banned' }, (value) => ({ ...value, n: 2 })),
    { n: 2, role: 'banned' },
  );
});

const isKnownRole = (role: string): boolean => role !== 'banned';
const addEditor = (roles: string[]) => [...roles, 'editor'];

test('an update keeps the items of a list that the schema filters out', (t) => {
  const schema = z.array(z.string()).transform((all) => all.filter(isKnownRole));
  t.deepEqual(
    update(schema, ['banned', 'user'], (roles) => roles),
    ['banned', 'user'],
  );
  t.deepEqual(update(schema, ['banned', 'user'], addEditor), ['user', 'editor', 'banned']);
});

test('an update keeps a list that was shown as a fallback, or warns if it changes that', async (t) => {
  const warnings = collectWarnings(t, /list items that the schema filters out/);
  const schema = z.array(z.string().refine(isKnownRole)).catch(() => []);
  t.deepEqual(
    [update(schema, ['user', 'banned'], (roles) => roles), await warnings()],
    [['user', 'banned'], []],
  );
  t.deepEqual([update(schema, ['user', 'banned'], addEditor), (await warnings()).length], [['editor'], 1]);
});

test('a copy of an item keeps a field that was dropped from the schema, and a new item gets none', (t) => {
  collectWarnings(t, /stored field "gift"/);
  const schema = z.array(z.object({ count: z.number(), sku: z.string(), note: z.string() }));
  const [tea, milk] = [
    { count: 1, sku: 'tea', note: '', gift: true },
    { count: 1, sku: 'milk', note: '', cold: true },
  ];
  t.deepEqual(
    update(schema, [tea, milk], (items) =>
      items.map((item) => ({ ...item, count: 2, note: 'new' })).reverse(),
    ),
    [milk, tea].map((item) => ({ ...item, count: 2, note: 'new' })),
  );
  const rice = { count: 1, sku: 'rice', note: '' };
  t.deepEqual(
    update(schema, [tea], () => [rice]),
    [rice],
  );
  t.deepEqual(
    update(schema, [tea, milk], (items) => [rice, ...items.slice(1)]),
    [rice, milk],
  );
});

test('a text that passes from one item to another takes no stored field along', (t) => {
  const schema = z.array(z.object({ status: z.string(), sku: z.string() }));
  const advance = <T extends { status: string }>(items: T[]) =>
    items.map((item) => ({ ...item, status: item.status === 'new' ? 'paid' : 'sent' }));
  const stored = [
    { status: 'new', sku: 'tea', to: 'Anna' },
    { status: 'paid', sku: 'milk', to: 'Ben' },
  ];
  t.deepEqual(update(schema, stored, advance), advance(stored));
  t.deepEqual(
    update(schema, stored, (items) => advance(items).reverse()),
    advance(stored).reverse(),
  );
});

test('if two keys pair the items differently and equally well, the first decides, with a warning', async (t) => {
  const warnings = collectWarnings(t, /guess which list item owns the stored field "phone"/);
  const schema = z.array(z.object({ name: z.string(), shift: z.string() }));
  const swap = <T extends { shift: string }>(items: T[]) =>
    items.map((item) => ({ ...item, shift: item.shift === 'day' ? 'night' : 'day' }));
  const stored = [
    { name: 'Anna', shift: 'day', phone: 1 },
    { name: 'Ben', shift: 'night', phone: 2 },
  ];
  t.deepEqual([update(schema, stored, swap), (await warnings()).length], [swap(stored), 1]);
});

test('an item without a key keeps its fields if it is changed in place, and a copy warns', async (t) => {
  const warnings = collectWarnings(t, /stored field "label"/);
  const [schema, stored] = [z.array(z.object({ x: z.number() })), [{ x: 1, label: 'a' }]];
  t.deepEqual(
    update(schema, stored, (points) => points.map((point) => Object.assign(point, { x: 2 }))),
    [{ x: 2, label: 'a' }],
  );
  t.deepEqual(await warnings(), []);
  t.deepEqual(
    update(schema, stored, (points) => points.map((point) => ({ ...point, x: 2 }))),
    [{ x: 2 }],
  );
  t.is((await warnings()).length, 1);
});

test('an update keeps a value of another type, for which the schema has shown an object', (t) => {
  const schema = z.object({ n: z.number(), plan: z.object({ seats: z.number() }).catch({ seats: 1 }) });
  t.deepEqual(
    update(schema, { n: 1, plan: 'unlimited' }, (value) => ({ ...value, n: 2 })),
    { n: 2, plan: 'unlimited' },
  );
});

test('an update changes a list from which the schema removes duplicates', (t) => {
  const schema = z.array(z.string()).transform((all) => [...new Set(all)]);
  t.deepEqual(
    update(schema, ['a', 'a'], (all) => [...all, 'b']),
    ['a', 'b'],
  );
});

test('an update drops an old field that the schema converts', (t) => {
  const convert = (old: { name?: string }) => ('name' in old ? { ...old, title: old.name } : old);
  const schema = z.preprocess(convert, z.object({ title: z.string() }));
  t.deepEqual(
    update(schema, { name: 'a', banned: true }, () => ({ title: 'b' })),
    { title: 'b', banned: true },
  );
});

test('a schema that sorts a list gives no item the fields of another', (t) => {
  const schema = z.array(z.object({ id: z.number() })).transform((all) => all.sort((a, b) => a.id - b.id));
  t.deepEqual(
    update(schema, [{ id: 2, gift: true }, { id: 1 }], (all) => all),
    [{ id: 1 }, { id: 2, gift: true }],
  );
  t.deepEqual(
    update(schema, [{ id: 2 }, { id: 1 }], (all) => all),
    [{ id: 1 }, { id: 2 }],
  );
  const sorted = [{ id: 1, gift: true }, { id: 2 }];
  t.deepEqual(
    update(schema, sorted, (all) => all.reverse()),
    sorted,
  );
});

test('JSON refuses a Set and a Map, at any depth', (t) => {
  for (const codec of [codecs.json(), codecs.schema(z.unknown())]) {
    t.throws(() => codec.encode(new Map([[1, 2]])), { message: /a Map as \{\}.*Object.fromEntries/ });
    t.throws(() => codec.encode([{ tags: new Set([1]) }]), { message: /the Set in "tags"/ });
    t.is(codec.encode([{}, Object.assign(new Set([1]), { toJSON: () => [1] })]), '[{},[1]]');
  }
});
