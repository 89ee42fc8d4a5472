/** What the store does under both major versions of Keyv. */

import { type ExecutionContext } from 'ava';
import { KeyvQuorum } from 'quorumkv-client/keyv';
import { shareClock, startProxiedNode, VALUE_BYTES_MAX } from './proxied-node.js';
import { problem, scripted } from './scripted-server.js';
import { type Test } from '../support/needs.js';

/** The tested methods that both major versions have in common. */
export interface Keyv {
  get(key: string): Promise<unknown>;
  getMany(keys: string[]): Promise<unknown[]>;
  set(key: string, value: unknown, ttl?: number): Promise<boolean>;
  setMany(entries: { key: string; value: unknown; ttl?: number }[]): Promise<boolean[]>;
  has(key: string): Promise<boolean>;
  hasMany(keys: string[]): Promise<boolean[]>;
  delete(key: string): Promise<boolean>;
  deleteMany(keys: string[]): Promise<boolean | boolean[]>;
  clear(): Promise<void>;
  on(event: 'error', listener: (error: Error) => void): unknown;
  iterator?: unknown;
}

interface Options {
  readonly store: KeyvQuorum;
  readonly namespace?: string;
  readonly useKeyPrefix?: boolean;
}

export async function setUp(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const adapter = () => {
    const made = new KeyvQuorum(node.address);
    t.teardown(() => made.disconnect());
    return made;
  };
  return { store, node, adapter, keys: async () => [...(await store.entries()).keys()] };
}

export async function entriesOf(keyv: Keyv): Promise<Record<string, unknown>> {
  const found: Record<string, unknown> = {};
  const { iterator } = keyv as { iterator?: () => AsyncIterable<[string, unknown]> };
  for await (const [key, value] of iterator?.call(keyv) ?? []) found[key] = value;
  return found;
}

export function testKeyvContract(major: string, test: Test, create: (options: Options) => Keyv): void {
  test(`${major}: get, set, has, delete`, async (t) => {
    const { adapter } = await setUp(t);
    const keyv = create({ store: adapter(), namespace: 'a' });
    t.is(await keyv.get('k'), undefined);
    t.true(await keyv.set('k', { n: [1, null, 'x'] }));
    t.deepEqual(await keyv.get('k'), { n: [1, null, 'x'] });
    t.true(await keyv.has('k'));
    t.false(await keyv.has('missing'));
    t.true(await keyv.delete('k'));
    t.false(await keyv.delete('k'));
    t.is(await keyv.get('k'), undefined);
  });

  test(`${major}: several at once`, async (t) => {
    const { adapter, node } = await setUp(t);
    const keyv = create({ store: adapter(), namespace: 'a' });
    const entries = [
      { key: 'a', value: 1 },
      { key: 'b', value: 2, ttl: 60_000 },
    ];
    t.deepEqual(await keyv.setMany(entries), [true, true]);
    const before = node.seen.length;
    t.deepEqual(await keyv.getMany(['a', 'missing', 'b']), [1, undefined, 2]);
    t.is(node.seen.length, before + 1);
    t.deepEqual(await keyv.hasMany(['a', 'missing']), [true, false]);
    const [all, some] = major === 'Keyv 5' ? [true, false] : [[true], [false, true]];
    t.deepEqual(await keyv.deleteMany(['a']), all);
    t.deepEqual(await keyv.deleteMany(['a', 'b']), some);
  });

  test(`${major}: each failure of several keys is reported`, async (t) => {
    const { adapter } = await setUp(t);
    const keyv = create({ store: adapter() });
    const errors: string[] = [];
    keyv.on('error', ({ name }) => errors.push(name));
    await keyv.set('b', 1);
    const entries = Object.entries({ a: 2, b: 'x'.repeat(VALUE_BYTES_MAX), c: 2 });
    t.deepEqual(await keyv.setMany(entries.map(([key, value]) => ({ key, value }))), [true, false, true]);
    t.deepEqual(errors, ['TooLargeError']);
    t.deepEqual(await keyv.getMany(['a', 'b', 'c']), [2, 1, 2]);
  });

  test.serial(`${major}: the ttl is that of the entry in the store`, async (t) => {
    const { adapter, store, keys } = await setUp(t);
    await shareClock(t, store);
    const keyv = create({ store: adapter() });
    await keyv.set('k', 'v', 60_000.2);
    const [key = ''] = await keys();
    const { ttlMs = 0 } = (await store.entries()).get(key) ?? {};
    t.true(Number.isInteger(ttlMs) && ttlMs > 50_000 && ttlMs <= 60_001);
    await store.pass(61_000);
    t.is(await keyv.get('k'), undefined);
    await keyv.set('k', 'v');
    t.is((await store.entries()).get(key)?.ttlMs, undefined);
  });

  test(`${major}: namespaces are separate, also in the same store`, async (t) => {
    const { adapter, keys } = await setUp(t);
    const shared = adapter();
    for (const stores of [[adapter(), adapter()] as const, [shared, shared] as const]) {
      const [a, b] = [
        create({ store: stores[0], namespace: 'a' }),
        create({ store: stores[1], namespace: 'b' }),
      ];
      await a.set('k', 'of a');
      await b.set('k', 'of b');
      t.deepEqual([await a.get('k'), await b.get('k')], ['of a', 'of b']);
      t.deepEqual(await entriesOf(b), { k: 'of b' });
      t.is((await keys()).length, 2);
    }
  });

  test(`${major}: clear deletes one namespace`, async (t) => {
    const { adapter } = await setUp(t);
    const [a, b] = [
      create({ store: adapter(), namespace: 'a' }),
      create({ store: adapter(), namespace: 'b' }),
    ];
    for (const keyv of [a, b]) await keyv.set('k', 'v');
    await a.clear();
    t.deepEqual([await a.get('k'), await b.get('k')], [undefined, 'v']);
  });

  test(`${major}: the iterator`, async (t) => {
    const { adapter } = await setUp(t);
    const [a, b] = [
      create({ store: adapter(), namespace: 'a' }),
      create({ store: adapter(), namespace: 'b' }),
    ];
    const expected = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`k:${i}`, i]));
    for (const [key, value] of Object.entries(expected)) await a.set(key, value);
    await b.set('other', 'x');
    t.deepEqual(await entriesOf(a), expected);
  });

  test(`${major}: an error is emitted as an event of Keyv`, async (t) => {
    const node = await scripted(t, problem('forbidden'));
    const adapter = new KeyvQuorum(node.address);
    t.teardown(() => adapter.disconnect());
    const keyv = create({ store: adapter });
    const errors: string[] = [];
    keyv.on('error', ({ name }) => errors.push(name));
    t.is(await keyv.get('k'), undefined);
    t.false(await keyv.set('k', 'v'));
    t.deepEqual(errors, ['ForbiddenError', 'ForbiddenError']);
  });
}
