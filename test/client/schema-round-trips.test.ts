/** A write stores what every reader gets back, or is refused. */

import { randomUUID } from 'node:crypto';
import { type } from 'arktype';
import test from 'ava';
import { codecs, type StandardSchema } from 'quorumkv-client';
import * as v from 'valibot';
import { z } from 'zod';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

type Case = readonly [schema: StandardSchema<unknown>, value: unknown];

let offsetMs = 0;
const now = () => new Date(Date.now() + offsetMs);
const uuid = (): string => randomUUID();
const toCents = (euros: number) => euros * 100;
const toDate = (time: string) => new Date(time);
const id = z.string().default(uuid);
const time = z.coerce.date().default(now);

const STORED: Record<string, Case> = {
  'defaults of zod': [z.array(z.object({ id, time })), [{}, {}]],
  'defaults of valibot': [v.object({ id: v.optional(v.string(), uuid) }), {}],
  'defaults of arktype': [type({ at: [type('string').pipe(toDate), '=', () => now().toISOString()] }), {}],
  'a default inside another': [z.object({ meta: z.object({ id, time }).prefault({}) }), {}],
  'a fallback for an invalid value': [
    z.object({ id: id.catch(uuid), at: time.catch(now) }),
    { id: 1, at: 'x' },
  ],
  'a field derived from a default': [
    z.object({ id }).transform((old) => ({ url: `/${old.id}`, ...old })),
    {},
  ],
  'a default in a filtered list': [
    z.array(z.object({ id, n: z.number() })).transform((all) => all.filter(({ n }) => n > 0)),
    [{ n: 0 }, { n: 1 }],
  ],
};

for (const [name, [schema, value]] of Object.entries(STORED))
  test(`two reads are equal with ${name}`, (t) => {
    const codec = codecs.schema(schema);
    for (const writer of [codec, codec.forUpdate!()]) {
      const bytes = Buffer.from(String(writer.encode(value)));
      const first = codec.decode(bytes);
      offsetMs += 1000;
      t.deepEqual(codec.decode(bytes), first);
    }
  });

const REFUSED: Record<string, Case> = {
  'a one-way transform of zod': [z.object({ n: z.number().transform(toCents) }), { n: 5 }],
  'a one-way transform of valibot': [v.object({ n: v.pipe(v.number(), v.transform(toCents)) }), { n: 5 }],
  'a one-way transform of arktype': [type({ n: type('number').pipe(toCents) }), { n: 5 }],
  'a renamed field': [z.object({ n: z.number() }).transform(({ n }) => ({ renamed: n })), { n: 5 }],
  'a default that is invalid as JSON': [z.object({ n: z.date().default(now) }), {}],
  'a field that differs in each read': [z.object({}).transform(() => ({ n: uuid() })), {}],
  'an output that JSON lacks': [
    z.object({ n: z.string().transform((text) => new RegExp(text)) }),
    { n: 'a' },
  ],
};

for (const [name, [schema, value]] of Object.entries(REFUSED))
  test(`a write is refused with ${name}`, (t) => {
    const codec = codecs.schema(schema);
    for (const writer of [codec, codec.forUpdate!()])
      t.throws(() => writer.encode(value), { message: /wouldn't read back the same \((n: |.*"n")/ });
  });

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

test('an invalid Date does not become 1970, and NaN does not become 0', (t) => {
  for (const [field, when] of [
    [z.coerce.date(), new Date(NaN)],
    [z.coerce.date().nullable(), new Date(NaN)],
    [z.coerce.number(), NaN],
    [z.number().catch(7), Infinity],
  ] as const) {
    const codec = codecs.schema<unknown>(z.object({ when: field }));
    for (const writer of [codec, codec.forUpdate!()])
      t.throws(() => writer.encode({ when }), { message: /can't represent .* in "when"/ });
  }
});
