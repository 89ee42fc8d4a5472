/** A call that needs only a key's revision or existence works on a value that its codec rejects. */

import test, { type ExecutionContext } from 'ava';
import { codecs, type KVClient } from 'quorumkv-client';
import { KeyvQuorum } from 'quorumkv-client/keyv';
import { z } from 'zod';
import { tableTest } from '../support/size.js';
import { waitFor } from '../support/wait-for.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

const Leader = z.object({ url: z.string(), region: z.string() });
const OLD = '{"url":"a"}';
const NEW = { url: 'b', region: 'eu' };

type Client = KVClient<typeof NEW>;

async function start(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  const server = await node.serve();
  const connect = () => clientOf(t, server.address).namespace('app/');
  return { node, server, older: connect(), kv: connect().namespace('', { codec: codecs.schema(Leader) }) };
}

test("a new version takes over from a leader whose value its schema doesn't accept", async (t) => {
  const { node, older, kv } = await start(t);
  const first = await older.election('chief').campaign(OLD);
  await t.throwsAsync(kv.election('chief').campaign(NEW, { waitMs: 0 }), { name: 'ConflictError' });
  const led = kv.election('chief').lead(NEW, async () => t.deepEqual(await kv.get('chief'), NEW));
  await waitFor('the watches of the leader and of the candidate', () => node.watches.length === 2);
  await first.resign();
  await led;
  t.plan(2);
});

test('observe skips a value that was replaced before it has read the leader', async (t) => {
  const { node, server, older, kv } = await start(t);
  const other = clientOf(t, (await node.serve()).address);
  await older.set('chief', OLD);
  server.script(
    node.step,
    (...request) =>
      void other
        .set('app/chief', OLD)
        .then(() => other.set('app/chief', JSON.stringify(NEW)))
        .then(() => node.step(...request)),
    node.step,
  );
  const leaders = kv.election('chief').observe();
  t.like((await leaders.next()).value, { value: NEW });
  await other.delete('app/chief');
  t.deepEqual(await leaders.next(), { done: false, value: undefined });
  await other.set('app/chief', OLD);
  await t.throwsAsync(leaders.next(), { code: 'bad-response', message: /"chief" can't be decoded/ });
});

const isConflict = (error: unknown) => (error as Error).name === 'ConflictError';
const isFirst = async (keys: AsyncIterator<unknown>) => (await keys.next()).done === false;

/** Each resolves with a truthy result if it has worked on the key `k/a`. */
const CALLS: Record<string, Record<string, (kv: Client, revision: string) => Promise<unknown>>> = {
  reads: {
    has: (kv) => kv.has('k/a'),
    count: (kv) => kv.count({ prefix: 'k/' }),
    list: (kv) => isFirst(kv.list({ prefix: 'k/', keysOnly: true })),
    listPages: (kv) => isFirst(kv.listPages({ prefix: 'k/', keysOnly: true })),
    listPage: async (kv) => (await kv.listPage({ prefix: 'k/', keysOnly: true })).entries.length,
    folders: async (kv) => (await kv.listPage({ delimiter: '/' })).folders.length,
    watch: async (kv) => {
      const changes = kv.watch({ key: 'k/a' });
      await changes.ready();
      await kv.delete('k/a');
      for await (const { type } of changes) return type === 'delete';
      return false;
    },
  },
  writes: {
    set: (kv, ifRevision) => kv.set('k/a', NEW, { ifRevision, keepTtl: true }),
    ifAbsent: (kv) => kv.set('k/a', NEW, { ifAbsent: true }).catch(isConflict),
    expire: (kv) => kv.expire('k/a', '1h'),
    delete: (kv, ifRevision) => kv.delete('k/a', { ifRevision }),
    deletePrefix: (kv) => kv.deletePrefix('k/'),
    revert: (kv) => kv.delete('k/a').then(() => kv.revert('k/a')),
  },
  transactions: {
    check: async (kv, revision) => (await kv.atomic().check('k/a', revision).delete('k/a').commit()).ok,
    'failed check': async (kv) => !(await kv.atomic().check('k/a', null).delete('k/a').commit()).ok,
    compare: async (kv, revision) => {
      const then = [{ op: 'delete', key: 'k/a' } as const];
      return (await kv.transaction({ compares: [{ key: 'k/a', revision }], then })).succeeded;
    },
    'tx.has': (kv) => kv.transact(async (tx) => (await tx.has('k/a')) && tx.set('k/a', NEW)),
    'tx.count': (kv) => kv.transact((tx) => tx.count({ prefix: 'k/' })),
    'tx.list': (kv) => kv.transact((tx) => isFirst(tx.list({ prefix: 'k/', keysOnly: true }))),
  },
  holds: {
    lock: (kv) => kv.lock('k/a', { waitMs: 0 }).catch(isConflict),
    register: async (kv) => {
      await (await kv.register('k/a', NEW)).close();
      return !(await kv.has('k/a'));
    },
    lease: async (kv) => {
      const lease = await kv.lease();
      await lease.set('k/a', NEW, { ifExists: true });
      await lease.revoke();
      return !(await kv.has('k/a'));
    },
  },
};

for (const [kind, calls] of Object.entries(CALLS))
  tableTest(`${kind} that need no value don't decode it`, async (t) => {
    const { older, kv } = await start(t);
    for (const [name, call] of Object.entries(calls))
      t.truthy(await call(kv, (await older.set('k/a', OLD)).revision), name);
  });

test("Keyv's store finds an entry that isn't text", async (t) => {
  const { older } = await start(t);
  await older.namespace('keyv/', { codec: codecs.bytes }).set('a', Uint8Array.of(0xff));
  const store = new KeyvQuorum(older);
  t.true(await store.has('a'));
  t.deepEqual(await store.hasMany(['missing', 'a']), [false, true]);
});
