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

interface User {
  visits: number;
  prefs: { theme?: string | undefined };
  items: { id: number; count?: number | undefined }[];
}

const toHash = ({ secret }: { secret: string }) => ({ hash: `#${secret.length}` });
const zodPrefs = z.object({ theme: z.string().optional() });
const valibotPrefs = v.object({ theme: v.optional(v.string()) });
const arkPrefs = type({ '+': 'delete', 'theme?': 'string' });
const LIBRARIES: Record<string, { user: StandardSchema<User>; migrating: StandardSchema<unknown> }> = {
  zod: {
    user: z.object({
      visits: z.number(),
      prefs: zodPrefs,
      items: z.array(z.object({ id: z.number(), count: z.number().optional() })),
    }),
    migrating: z.union([z.object({ hash: z.string() }), z.object({ secret: z.string() }).transform(toHash)]),
  },
  valibot: {
    user: v.object({
      visits: v.number(),
      prefs: valibotPrefs,
      items: v.array(v.object({ id: v.number(), count: v.optional(v.number()) })),
    }),
    migrating: v.union([
      v.object({ hash: v.string() }),
      v.pipe(v.object({ secret: v.string() }), v.transform(toHash)),
    ]),
  },
  arktype: {
    user: type({
      '+': 'delete',
      visits: 'number',
      prefs: arkPrefs,
      items: type({ '+': 'delete', id: 'number', 'count?': 'number' }).array(),
    }),
    migrating: type({ '+': 'delete', 'hash?': 'string', 'secret?': 'string' }).pipe(({ hash, secret = '' }) =>
      hash === undefined ? toHash({ secret }) : { hash },
    ),
  },
};

/** What `update` would store. */
function update<V>(schema: StandardSchema<V>, stored: unknown, change: (value: V) => V): unknown {
  const codec = codecs.schema(schema).forUpdate!();
  const bytes = Buffer.from(JSON.stringify(stored));
  return JSON.parse(String(codec.replacing!(bytes).encode(change(codec.decode(bytes)))));
}

const same = <V>(value: V): V => value;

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

for (const [name, { user, migrating }] of Object.entries(LIBRARIES)) {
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

  test(`${name}: a migration drops the fields that it has converted, and is refused if it hides others`, (t) => {
    t.deepEqual(update(migrating, { secret: 'abc' }, same), { hash: '#3' });
    t.deepEqual(update(migrating, { hash: '#3', banned: true }, same), { hash: '#3', banned: true });
    t.throws(() => update(migrating, { secret: 'abc', banned: true }, same), { message: /lose .* "banned"/ });
  });
}

test('update and transact store a migrated value as the callback returned it', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const V1 = z.object({ v: z.literal(1), secret: z.string() });
  const V2 = z.object({ v: z.literal(2), hash: z.string() });
  const toV2 = (old: z.output<typeof V1>) => ({ v: 2 as const, ...toHash(old) });
  const users = kv.namespace('u/', { codec: codecs.schema(z.union([V2, V1.transform(toV2)])) });
  for (const key of ['u/a', 'u/b', 'u/c']) await kv.set(key, '{"v":1,"secret":"abc"}');
  await users.update('a', (user) => user!);
  await users.update('b', () => ({ v: 2, hash: '#3' }));
  await users.transact(async (tx) => void tx.set('c', (await tx.get('c'))!));
  t.deepEqual(new Set(await kv.getMany(['u/a', 'u/b', 'u/c'])), new Set(['{"v":2,"hash":"#3"}']));

  await kv.set('u/d', '{"v":1,"secret":"abc","banned":true}');
  const move = users.transact(async (tx) => void tx.set('e', (await tx.get('d'))!).delete('d'));
  await t.throwsAsync(move, { code: 'invalid-argument', message: /"banned"/ });
});

test('a migration drops old fields that it reads, even if they make no difference in this value', (t) => {
  const V1 = z.object({ remember: z.boolean().optional(), home: z.object({ city: z.string() }) });
  const schema = z.union([
    z.object({ city: z.string(), persistent: z.boolean() }),
    V1.transform(({ remember = false, home }) => ({ ...home, persistent: remember })),
  ]);
  t.deepEqual(update(schema, { remember: false, home: { city: 'a' } }, same), {
    city: 'a',
    persistent: false,
  });
  t.throws(() => update(schema, { home: { city: 'a', floor: 3 } }, same), { message: /"home.floor"/ });
});

test('a migration that copies its input tells converted fields from unknown ones', (t) => {
  const convert = (old: { name?: string }) => ('name' in old ? { ...old, title: old.name } : old);
  const schema = z.preprocess(convert, z.object({ title: z.string() }));
  t.deepEqual(
    update(schema, { name: 'a' }, () => ({ title: 'b' })),
    { title: 'b' },
  );
  t.throws(() => update(schema, { name: 'a', banned: true }, same), { message: /"banned"/ });
});

test('a default that varies is no migration', (t) => {
  let drawn = 0;
  for (const draw of [() => (drawn += 1), () => Math.round(Math.random())])
    for (let round = 0; round < 50; round += 1) {
      const schema = z.object({ bucket: z.number().default(draw) });
      t.like(update(schema, { banned: true }, same), { banned: true });
    }
});

test('an update is refused if a fallback hides a stored value', (t) => {
  const role = z.enum(['user', 'guest']).catch('guest');
  const cases: [StandardSchema<unknown>, unknown][] = [
    [role, 'admin'],
    [z.object({ role }), { role: 'admin' }],
    [v.object({ role: v.fallback(v.picklist(['guest']), 'guest') }), { role: 'admin' }],
    [z.object({ roles: z.array(role) }), { roles: ['user', 'admin'] }],
    [z.object({ role: z.enum(['guest']) }).catch({ role: 'guest' }), { role: 'admin' }],
  ];
  for (const [schema, stored] of cases)
    t.throws(() => update(schema, stored, same), { message: /fallback for the stored value.*"admin"/ });
  t.deepEqual(update(z.object({ role }), { role: null }, same), { role: 'guest' });
});

test('an update stores converted values, and a list without its duplicates', (t) => {
  const V2 = z.object({ v: z.literal(2), isOn: z.coerce.boolean() });
  const toV2 = (old: { v: number; on: number }) => (old.v === 2 ? old : { v: 2, isOn: old.on });
  t.deepEqual(update(z.preprocess(toV2, V2), { v: 1, on: 1 }, same), { v: 2, isOn: true });
  t.deepEqual(update(V2, { v: 2, isOn: 1 }, same), { v: 2, isOn: true });
  const distinct = z.array(z.string()).transform((all) => [...new Set(all)]);
  t.deepEqual(
    update(distinct, ['a', 'a'], (all) => [...all, 'b']),
    ['a', 'b'],
  );
});

test('an update is refused if the schema hides items of a list', (t) => {
  const isKnown = (role: string): boolean => role !== 'banned';
  for (const roles of [
    z.array(z.string()).transform((all) => all.filter(isKnown)),
    z.array(z.string().refine(isKnown)).catch(() => []),
  ])
    t.throws(() => update(z.object({ roles }), { roles: ['banned', 'user'] }, same), {
      message: /hides items of the stored list "roles"/,
    });
});

test('an item without an id keeps its fields if it is changed in place, and a changed copy is refused', (t) => {
  const schema = z.array(z.object({ x: z.number() }));
  const stored = [{ x: 1 }, { x: 2, label: 'a' }];
  t.deepEqual(
    update(schema, stored, (points) => points.map((point) => Object.assign(point, { x: 3 }))),
    [{ x: 3 }, { x: 3, label: 'a' }],
  );
  t.deepEqual(
    update(schema, stored, (points) => structuredClone(points).reverse()),
    stored.toReversed(),
  );
  t.deepEqual(
    update(schema, stored, (points) => [...points, { x: 3 }]),
    [...stored, { x: 3 }],
  );
  t.deepEqual(
    update(schema, stored, (points) => points.slice(0, 1)),
    [{ x: 1 }],
  );
  t.deepEqual(
    update(schema, stored, (points) => points.with(0, { x: 0 })),
    [{ x: 0 }, stored[1]],
  );
  t.throws(() => update(schema, stored, (points) => points.map(({ x }) => ({ x: x + 1 }))), {
    message: /"label" is not in the schema/,
  });
});

test('an object that moves keeps its fields, and a copy in another place is refused', (t) => {
  const list = z.array(z.object({ id: z.number() }));
  const schema = z.object({ todo: list, done: list });
  const stored = { todo: [{ id: 1, label: 'a' }], done: [] };
  t.deepEqual(
    update(schema, stored, ({ todo }) => ({ todo: [], done: todo })),
    { todo: [], done: stored.todo },
  );
  t.deepEqual(
    update(schema, stored, () => ({ todo: [{ id: 2 }], done: [] })),
    { todo: [{ id: 2 }], done: [] },
  );
  t.throws(() => update(schema, stored, ({ todo }) => ({ todo: [], done: structuredClone(todo) })), {
    message: /"label" is not in the schema/,
  });
});

test('a schema that sorts a list gives no item the fields of another', (t) => {
  const schema = z.array(z.object({ id: z.number() })).transform((all) => all.sort((a, b) => a.id - b.id));
  t.throws(() => update(schema, [{ id: 2, gift: true }, { id: 1 }], same), { message: /"gift"/ });
  t.deepEqual(update(schema, [{ id: 2 }, { id: 1 }], same), [{ id: 1 }, { id: 2 }]);
  const sorted = [{ id: 1, gift: true }, { id: 2 }];
  t.deepEqual(
    update(schema, sorted, (all) => all.reverse()),
    sorted,
  );
});

test('an update is refused if a hidden field would change the new value', (t) => {
  const schema = z.union([
    z.object({ kind: z.literal('a') }),
    z.object({ kind: z.literal('b'), n: z.number().optional() }),
  ]);
  t.throws(() => update(schema, { kind: 'a', n: 1 }, () => ({ kind: 'b' as const })), {
    message: /wouldn't read back the same \(n: /,
  });
});

test('the schema runs no more often for a long list than for a short one', (t) => {
  const countRuns = (length: number) => {
    let runs = 0;
    const schema = z.preprocess((all) => ((runs += 1), all), z.array(z.object({ id: z.number() })));
    const stored = Array.from({ length }, (_, id) => ({ id, gift: true }));
    t.deepEqual(update(schema, stored, structuredClone), stored);
    return runs;
  };
  t.is(countRuns(1000), countRuns(2));
});

test('JSON refuses a Set and a Map, at any depth', (t) => {
  for (const codec of [codecs.json(), codecs.schema(z.unknown())]) {
    t.throws(() => codec.encode(new Map([[1, 2]])), { message: /a Map; .*Object.fromEntries/ });
    t.throws(() => codec.encode([{ tags: new Set([1]) }]), { message: /a Set in "tags"/ });
    t.is(codec.encode([{}, Object.assign(new Set([1]), { toJSON: () => [1] })]), '[{},[1]]');
  }
});
