/** The store under Keyv 6, which can't be a dependency, since it refuses Node.js 20. */

import type { KeyvQuorum } from 'quorumkv-client/keyv';
import { setUp, testKeyvContract, type Keyv } from '../client/keyv-contract.js';
import { needs } from '../support/needs.js';

/** The exports of Keyv 6 that the tests use. */
interface Package6 {
  readonly Keyv: new (options: { store: unknown; namespace?: string }) => Keyv;
  readonly KeyvBridgeAdapter: new (store: KeyvQuorum, options: { namespaceSeparator: string }) => object;
}

/** A `string`, so that the compiler does not ask for its types. */
const name6: string = 'keyv6';
const keyv6 = (await import(name6).catch(() => undefined)) as Package6 | undefined;

const test6 = needs({
  name: 'Keyv 6: npm install --no-save keyv6@npm:keyv@6',
  isMet: () => keyv6 !== undefined,
});

testKeyvContract('Keyv 6', test6, (options) => new keyv6!.Keyv(options));

test6('Keyv 6: two namespaces on one store are cleared one by one', async (t) => {
  const { adapter } = await setUp(t);
  const store = adapter();
  const [a, b] = ['a', 'b'].map((namespace) => new keyv6!.Keyv({ store, namespace }));
  for (const keyv of [a!, b!]) await keyv.set('k', 'v');
  await a!.clear();
  t.deepEqual([await a!.get('k'), await b!.get('k')], [undefined, 'v']);
});

test6('Keyv 6: entries of version 0.1.0 are found', async (t) => {
  const { adapter, store: stored } = await setUp(t);
  for (const key of ['keyv/a:k', 'keyv/k']) await stored.put(key, `{"value":"${key}","expires":null}`);
  t.is(await new keyv6!.Keyv({ store: adapter() }).get('k'), 'keyv/k');
  const store = new keyv6!.KeyvBridgeAdapter(adapter(), { namespaceSeparator: ':' });
  t.is(await new keyv6!.Keyv({ store, namespace: 'a' }).get('k'), 'keyv/a:k');
});

test6("Keyv 6: through the manual's bridge, deleteMany answers for each key", async (t) => {
  const { adapter } = await setUp(t);
  const store = new keyv6!.KeyvBridgeAdapter(adapter(), { namespaceSeparator: ':' });
  const keyv = new keyv6!.Keyv({ store, namespace: 'a' });
  await keyv.set('present', 'v');
  t.deepEqual(await keyv.deleteMany(['present', 'missing']), [true, false]);
});
