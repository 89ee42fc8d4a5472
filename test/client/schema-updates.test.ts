/** Old code updates what new code has stored, with the schemas of zod, valibot and arktype. */

import { type } from 'arktype';
import test from 'ava';
import fc from 'fast-check';
import { codecs, type StandardSchema } from 'quorumkv-client';
import * as v from 'valibot';
import { z } from 'zod';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

interface User {
  visits: number;
  prefs: { theme?: string | undefined };
  items: { id: number }[];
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
    user: z.object({ visits: z.number(), prefs: zodPrefs, items: z.array(z.object({ id: z.number() })) }),
    price: z.object({ n: z.number().transform(toCents), prefs: zodPrefs }),
    renaming: z.object({ n: z.number() }).transform(rename),
  },
  valibot: {
    user: v.object({ visits: v.number(), prefs: valibotPrefs, items: v.array(v.object({ id: v.number() })) }),
    price: v.object({ n: v.pipe(v.number(), v.transform(toCents)), prefs: valibotPrefs }),
    renaming: v.pipe(v.object({ n: v.number() }), v.transform(rename)),
  },
  arktype: {
    user: type({
      '+': 'delete',
      visits: 'number',
      prefs: arkPrefs,
      items: type({ '+': 'delete', id: 'number' }).array(),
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
  (user) => ({ ...user, items: [{ id: -1000 }, ...user.items] }),
  (user) => (user.items.forEach((item) => (item.id += 100)), user),
  (user) => structuredClone(user),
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

  test(`${name}: edits give what they would give without the schema, or are refused`, (t) => {
    const extra = fc.dictionary(fc.constantFrom('a', 'b'), fc.constantFrom(1, null, [2], { c: 3 }));
    const users = fc.tuple(extra, extra, fc.array(extra, { maxLength: 4 })).map(([top, prefs, items]) => ({
      ...top,
      visits: 0,
      prefs: { ...prefs, theme: 'light' },
      items: items.map((item, id) => ({ ...item, id })),
    }));
    let refused = 0;
    fc.assert(
      fc.property(users, fc.array(fc.constantFrom(...EDITS), { maxLength: 4 }), (stored, edits) => {
        const change = (value: User) => edits.reduce((edited, edit) => edit(edited), value);
        try {
          t.deepEqual(update(user, stored, change), change(structuredClone(stored)));
        } catch (error) {
          if (!String(error).includes('would lose its stored field')) throw error;
          refused += 1;
        }
      }),
      { seed: 1, numRuns: 200 },
    );
    t.true(refused > 0 && refused < 30, `${refused} refused`);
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
for (const [name, roles] of Object.entries({
  'falls back': z.array(z.string().refine(isKnownRole)).catch(() => []),
  filters: z.array(z.string()).transform((all) => all.filter(isKnownRole)),
}))
  test(`an update loses no item of a list whose schema ${name}`, (t) => {
    const schema = z.object({ n: z.number(), roles });
    const stored = { n: 1, roles: ['user', 'banned'] };
    t.deepEqual(
      update(schema, stored, (value) => ({ ...value, n: 2 })),
      { ...stored, n: 2 },
    );
    t.throws(() => update(schema, stored, (value) => ({ ...value, roles: [...value.roles, 'editor'] })), {
      message: /items that the schema does not show/,
    });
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
  t.throws(() => update(schema, [{ id: 2, gift: true }, { id: 1 }], (all) => all), { message: /"gift"/ });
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
