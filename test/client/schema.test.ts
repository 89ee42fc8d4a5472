/** Typed values: codecs from schemas, and namespaces with a codec of their own. */

import test from 'ava';
import { codecs, type Codec, DELETE, type KVClient, type Queue, type StandardSchema } from 'quorumkv-client';
import { z } from 'zod';
import { z as z3 } from 'zod/v3';
import { longTest } from '../support/size.js';
import { startProxiedNode } from './proxied-node.js';
import { clientOf, errorOf } from './helpers.js';

const user = z.object({ name: z.string(), born: z.coerce.date(), tags: z.array(z.string()).default([]) });

test('a namespace has the codec and the type of its schema, and passes them on', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const users = kv.namespace('users/', { codec: codecs.schema(user) });
  await users.namespace('eu/').set('ada', { name: 'Ada', born: new Date(0), tags: [] });
  const born: Date | undefined = (await users.get('eu/ada'))?.born;
  t.deepEqual(born, new Date(0));
  t.regex((await kv.get('users/eu/ada'))!, /^\{"name":"Ada"/);

  // @ts-expect-error The name is a string.
  const refused = await errorOf(t, users.set('bob', { name: 1, born: new Date(0), tags: [] }));
  t.like(refused, { code: 'invalid-argument', field: 'value' });
  t.regex(refused.message, /name: .*string/);
  t.false(await kv.has('users/bob'));

  await kv.set('users/eve', '{"name": "Eve", "born": 0, "tags": [7]}');
  t.regex((await errorOf(t, users.get('eve'))).message, /"eve" can't be decoded: tags\.0: /);
  await users.close();
  t.is((await errorOf(t, users.get('eve'))).code, 'closed');
  t.true(await kv.has('users/eve'));
});

test('a schema codec writes nothing that it could not read', (t) => {
  t.throws(() => codecs.schema(z.date()).encode(new Date(0)), { message: /date/ });
  t.throws(() => codecs.schema(z.string().refine(() => Promise.resolve(true))).encode('a'), {
    message: /asynchronous/,
  });
});

test("a zod transform that throws is reported with its own error, and an asynchronous one isn't", (t) => {
  const fail = (): string => {
    throw new Error('no such currency');
  };
  for (const schema of [z.string().transform(fail), z3.string().transform(fail)]) {
    t.throws(() => codecs.schema(schema).encode('a'), { message: 'no such currency' });
    t.throws(() => codecs.schema(schema).decode(Buffer.from('"a"')), { message: 'no such currency' });
  }
  const later = () => Promise.resolve('');
  for (const schema of [z.string().transform(later), z3.string().transform(later), z3.string().refine(later)])
    t.throws(() => codecs.schema(schema).encode('a'), { message: /^the schema is asynchronous/ });
});

test('a schema may report paths as objects, and a value beside its issues', (t) => {
  const issues = [{ message: 'is wrong', path: [{ key: 'a' }, { key: 0 }] }];
  const schema: StandardSchema<number> = {
    '~standard': { version: 1, validate: () => ({ value: 1, issues }) },
  };
  t.throws(() => codecs.schema(schema).decode(Buffer.from('1')), { message: 'a.0: is wrong' });
});

test('what is no schema or no codec is refused at once', (t) => {
  for (const schema of [undefined, null, {}, 'text'])
    t.like(
      t.throws(() => codecs.schema(schema as never)),
      { field: 'schema' },
    );
  const kv = clientOf(t, 'localhost:1');
  t.like(
    t.throws(() => kv.namespace('a/', { codec: {} as never })),
    { field: 'codec' },
  );
  t.like(
    t.throws(() => kv.namespace('a/', codecs.bytes as never)),
    { code: 'invalid-argument' },
  );
});

const cents = z.number().transform((euros) => euros * 100);
const store = <V>(schema: StandardSchema<V>, value: unknown): unknown =>
  JSON.parse(String(codecs.schema(schema).encode(value as V)));

test('set does not store a field that the schema does not know', (t) => {
  const smuggled = { n: 5, admin: true };
  const plain = z.object({ n: z.number() });
  t.deepEqual(store(plain, smuggled), { n: 5 });
  t.deepEqual(store(z.array(plain), [smuggled]), [{ n: 5 }]);
  t.deepEqual(store(plain.loose(), smuggled), smuggled);
});

test('an output whose content JSON does not show is refused', (t) => {
  class Hidden {
    readonly #n: number | undefined;
    constructor(n?: number) {
      this.#n = n;
    }
    read() {
      return this.#n;
    }
  }
  const wrapped = z.object({ n: z.number().optional() }).transform(({ n }) => new Hidden(n));
  t.throws(() => store(wrapped, { n: 5 }), { message: /wouldn't read back/ });
});

test('a default is drawn once, when the value is written', (t) => {
  let drawn = 0;
  t.deepEqual(store(z.object({ id: z.number().default(() => (drawn += 1)) }), {}), { id: 1 });
});

longTest('update and transact keep a transformed value, or refuse', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const euros = z.number().transform((amount) => Math.round(amount / 100));
  for (const [schema, input, output] of [
    [cents, 5, 500],
    [euros, 500, 5],
  ] as const) {
    const prices = kv.namespace('prices/', { codec: codecs.schema(schema) });
    await kv.set('prices/tea', String(input));
    const refusal = { code: 'invalid-argument', message: /wouldn't read back the same/ };
    await t.throwsAsync(
      prices.update('tea', (value) => value!),
      refusal,
    );
    await t.throwsAsync(
      prices.transact(async (tx) => void tx.set('tea', (await tx.get('tea'))!)),
      refusal,
    );
    t.is(await prices.transact((tx) => tx.get('tea')), output);
    await prices.update('tea', () => DELETE);
  }
  const names = kv.namespace('names/', { codec: codecs.schema(z.string().trim()) });
  await names.set('ada', ' Ada');
  await names.update('ada', (name) => `${name} L. `);
  t.is(await kv.get('names/ada'), '"Ada L."');
});

test('writes take the input type of a schema, and reads have its output type', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const codec = codecs.schema(user);
  const [users, queue] = [kv.namespace('users/', { codec }), kv.queue('users', { codec })];
  const input = { name: 'Ada', born: 0 };
  await users.set('a', input);
  await users.update('b', () => input);
  await queue.enqueue(input);
  await kv.atomic().in(users).set('c', input).enqueue(queue, input).commit();
  await kv.transact((tx) => void tx.in(users).set('d', input));
  const tags: string[][] = (await users.getMany(['a', 'b', 'c', 'd'])).map((one) => one!.tags);
  t.deepEqual(tags, [[], [], [], []]);
  // @ts-expect-error The name is missing.
  t.throws(() => kv.atomic().in(users).set('e', { born: 0 }));
  // @ts-expect-error The name is missing.
  await t.throwsAsync(queue.enqueue({ born: 0 }));

  // Annotations need not name the input.
  type User = z.output<typeof user>;
  const annotated: [KVClient<User>, StandardSchema<User>, Queue<User>, Codec<User>] = [
    users,
    user,
    queue,
    codec,
  ];
  annotated[0].namespace<User>('users/', { codec: codecs.schema<User>(user) });
});

longTest('with onDecodeError, listings go on after a value that they can not decode', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const numbers = kv.namespace('n/', { codec: codecs.schema(z.number()) });
  for (const [id, value] of Object.entries({ a: '1', b: 'broken', c: '3' })) {
    await kv.atomic().set(`n/keys/${id}`, value).set('n/past', value).commit();
    await kv.namespace('n/').queue('q').enqueue(value, { id });
  }
  const skipped: string[] = [];
  const onDecodeError = (_: unknown, key: string) => void skipped.push(key);
  const collect = async (listing: AsyncIterable<object>) => {
    const values: unknown[] = [];
    for await (const item of listing) values.push('value' in item && item.value);
    return values;
  };
  t.deepEqual(await collect(numbers.list({ prefix: 'keys/', limit: 2, onDecodeError })), [1, 3]);
  t.deepEqual(await collect(numbers.history('past', { limit: 2, onDecodeError })), [3, 1]);
  t.deepEqual(await collect(numbers.queue('q').jobs('waiting', { onDecodeError })), [1, 3]);
  t.deepEqual(skipped, ['keys/b', 'past', 'b']);
  await t.throwsAsync(collect(numbers.list()), { code: 'bad-response', message: /"keys\/b"/ });
  await t.throwsAsync(collect(numbers.list({ onDecodeError: true as never })), { code: 'invalid-argument' });
});
