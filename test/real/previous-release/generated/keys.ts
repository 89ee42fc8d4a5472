/** Calls on a few keys, one by one or at once, with a watch, a mirror and a subscription. */

import type { SetOptions } from 'quorumkv';
import type { Random } from '../../../../apps/testing/random.js';
import { collect, HOUR_MS, type SceneContext } from './scene.js';

const KEYS = ['a', 'b', 'n', 'dir/a', 'dir/b'];
const ROUNDS = 12;

function drawSetOptions(random: Random): SetOptions {
  const valid = [{}, {}, { ifAbsent: true }, { ifExists: true }, { ttlMs: HOUR_MS }, { keepTtl: true }];
  const refused = [{ ifRevision: '1' }, { ttlMs: -1 }, { lease: '7' }, { signal: AbortSignal.abort() }];
  return random.pick<SetOptions>(random.chance(0.8) ? valid : refused);
}

function listCalls({ kv, random, seen }: SceneContext, label: string): Record<string, () => unknown> {
  const [key, other] = [random.pick(KEYS), random.pick(KEYS)];
  const value = random.pick(['1', '20', 'text', '', 'é'.repeat(300)]);
  const options = drawSetOptions(random);
  const range = {
    prefix: random.pick(['', 'dir/']),
    reverse: random.chance(0.3),
    limit: random.pick([1, 9]),
  };
  const [max, fails] = [random.chance(0.5) ? 2 : undefined, random.chance(0.2)];
  const change = (olds: unknown[]) => (old: string | undefined) => {
    olds.push(old);
    if (fails) throw new RangeError('the program refuses');
    return max === undefined ? `${old ?? ''}+` : undefined;
  };
  return {
    set: () => kv.set(key, value, options),
    overwrite: () => kv.set(key, value),
    setBadKey: () => kv.set(fails ? '' : 'x'.repeat(5000), value),
    get: () => kv.get(key),
    getEntry: () => kv.getEntry(key, { verbose: true }),
    getMany: () => kv.getMany([key, other]),
    has: () => kv.has(key),
    increment: () => kv.increment(key, 2, { max }),
    expire: () => kv.expire(key, fails ? null : HOUR_MS),
    delete: () => kv.delete(key),
    deletePrefix: () => kv.deletePrefix('dir/'),
    list: () => collect(kv.list(range)),
    listPages: () => collect(kv.listPages({ ...range, pageSize: 2, delimiter: '/' })),
    count: () => kv.count({ prefix: range.prefix }),
    history: () => collect(kv.history(key, { limit: 3 })),
    update: () => kv.update(key, change(seen.list(`${label} shows update`))),
    atomic: () => kv.atomic().check(other, null).set(key, value).increment('n').commit(),
    transact() {
      const next = change(seen.list(`${label} shows transact`));
      return kv.transact(async (tx) => void tx.set(other, next(await tx.get(key)) ?? value).delete('b'));
    },
  };
}

export async function keys(context: SceneContext): Promise<void> {
  const { kv: outer, random, seen, sleep } = context;
  const kv = outer.namespace('data/');
  const watch = outer.watch({ prefix: '' }, { previous: true });
  const mirror = await kv.mirror('');
  const subscription = await kv.subscribe('news');
  const messages = seen.list('keys: messages');
  const listening = (async () => {
    for await (const { value } of subscription) if (messages.push(value) === ROUNDS) break;
  })();
  for (let round = 0; round < ROUNDS; round += 1) {
    const calls = Array.from({ length: random.pick([1, 1, 4]) }, (_, at) => {
      const label = `keys: ${round}.${at}`;
      const [name, call] = random.pick(Object.entries(listCalls({ ...context, kv }, label)));
      return seen.call(`${label} ${name}`, call);
    });
    await Promise.all(calls);
    await kv.publish('news', String(round));
  }
  await kv.set('brief', '', { ttlMs: 100 });
  await sleep(2000);
  await seen.call('keys: sync', () => mirror.sync());
  seen.note('keys: mirror', [...mirror].map(String).sort());
  await Promise.all([mirror.close(), listening, outer.set('end', '')]);
  // Only the events of one key have a certain order.
  const events = new Map(
    [...KEYS, 'brief'].map((key) => [`data/${key}`, seen.list(`keys: events of ${key}`)]),
  );
  for await (const event of watch) {
    if (event.key === 'end') break;
    events.get(event.key)?.push([event.type === 'put' ? event.value : event.reason, event.previous?.value]);
  }
}
