/** The `Lock` and `Election` services on a cluster in one process. */

import test, { type ExecutionContext } from 'ava';
import type { LeaseId } from '../../../state-machine/kv/codec/integers.js';
import { ServiceError } from '../../../api/service-error.js';
import { restrictTo } from '../access/restrict.js';
import type { AccessRule } from '../../../api/types.js';
import { KeyRights } from '../../../server/access/key-rights.js';
import { concurrencyHandlers } from '../../../server/etcd/concurrency.js';
import { decode, encode } from '../../../api/etcd/codec.js';
import { etcdErrorOf } from '../../../server/etcd/protocol/status.js';
import { watchHandlers } from '../../../server/etcd/watch/handlers.js';
import { EtcdCall } from '../../../server/etcd/protocol/etcd-call.js';
import type { Message } from '../../../api/etcd/messages.js';
import type { ClientService } from '../../../server/service/service.js';
import { startCluster, type Cluster, type TestNode } from '../cluster.js';

const name = Buffer.from('l');
let cluster: Cluster;
let clock: Cluster['clock'];

test.before(async () => {
  cluster = await startCluster();
  ({ clock } = cluster);
  await cluster.leader();
});

interface PendingCall<T> {
  readonly call: EtcdCall;
  readonly answer: Promise<T>;
  readonly isAnswered: () => boolean;
}

function clientOf({ service }: TestNode, guarded: ClientService = service) {
  const handlers = concurrencyHandlers;
  const begin = <T>(handler: (call: EtcdCall) => T | Promise<T>): PendingCall<T> => {
    const call = new EtcdCall(guarded);
    let done = false;
    const answer = Promise.resolve(handler(call)).finally(() => (done = true));
    answer.catch(() => undefined);
    return { call, answer, isAnswered: () => done };
  };
  return {
    lock: (lease: LeaseId = 0) => begin((call) => handlers['v3lockpb.Lock/Lock']!({ name, lease }, call)),
    unlock: (key: Uint8Array) =>
      begin(async (call) => {
        await handlers['v3lockpb.Lock/Unlock']!({ key }, call);
      }),
    campaign: (value: string, lease: LeaseId = 0) =>
      begin((call) =>
        handlers['v3electionpb.Election/Campaign']!({ name, lease, value: Buffer.from(value) }, call),
      ),
    proclaim: ({ key, rev, lease }: Message<'LeaderKey'>, value: string) =>
      begin(async (call) => {
        const leader = { name, key: key!, rev: rev!, lease: lease! };
        await handlers['v3electionpb.Election/Proclaim']!({ leader, value: Buffer.from(value) }, call);
      }),
    resign: ({ key, rev, lease }: Message<'LeaderKey'>) =>
      begin(async (call) => {
        const leader = { name, key: key!, rev: rev!, lease: lease! };
        await handlers['v3electionpb.Election/Resign']!({ leader }, call);
      }),
    leader: () => begin((call) => handlers['v3electionpb.Election/Leader']!({ name }, call)),
    observe: (seen: string[]) =>
      begin((call) => {
        const requests = (async function* () {
          yield await Promise.resolve({ name });
        })();
        const send = ({ kv }: Message<'LeaderResponse'>): Promise<void> => {
          seen.push(String(kv?.value));
          return Promise.resolve();
        };
        return handlers['v3electionpb.Election/Observe']!(requests, send, call);
      }),
  };
}

async function keysOf({ service }: TestNode): Promise<number> {
  const query = { limit: 100, bytesMax: 1000, reverse: false, keysOnly: true };
  return (await clock.until(service.list(query, 'linearizable'), 'the keys')).entries.length;
}

test.serial('a lock has one holder, also among clients without a lease', async (t) => {
  const [one, two] = cluster.nodes.map((node) => clientOf(node));
  const first = one!.lock();
  const { key } = await clock.until(first.answer, 'the lock');
  const second = two!.lock();
  await clock.run(1000);
  t.false(second.isAnswered());
  // Each has its own lease, which expires.
  const leases = await clock.until(cluster.nodes[0]!.service.leases(), 'the leases');
  t.deepEqual(
    leases.map(({ ttlMs, keyCount }) => [ttlMs, keyCount]),
    [
      [60_000, 1],
      [60_000, 1],
    ],
  );
  await clock.until(one!.unlock(key!).answer, 'the release');
  const { key: next } = await clock.until(second.answer, 'the lock');
  await clock.until(two!.unlock(next!).answer, 'the release');
  for (const { id } of leases)
    await clock.until(cluster.nodes[0]!.service.revokeLease(id), 'the end of the lease');
});

test.serial('a client that disconnects loses its position, unless it has retried', async (t) => {
  const node = await cluster.leader();
  const client = clientOf(node);
  const leases = [];
  for (let at = 0; at < 3; at += 1)
    leases.push((await clock.until(node.service.grantLease(600_000), 'a lease')).id);
  const [a, b, c] = leases;
  const { key } = await clock.until(client.lock(a).answer, 'the lock');
  const given = client.lock();
  const before = client.lock(b);
  await clock.run(100);
  const last = client.lock(c);
  await clock.run(100);
  const again = clientOf(cluster.followers()[0]!).lock(b);
  await clock.run(100);
  t.is(await keysOf(node), 4);
  given.call.abort();
  before.call.abort();
  await clock.run(100);
  await t.throwsAsync(given.answer, { message: /client disconnected/ });
  await t.throwsAsync(before.answer, { message: /client disconnected/ });
  t.is(await keysOf(node), 3);
  t.is((await clock.until(node.service.leases(), 'the leases')).length, 3, 'it had one of its own');
  await clock.until(client.unlock(key!).answer, 'the release');
  await clock.until(again.answer, 'the lock');
  t.false(last.isAnswered());
  await clock.until(node.service.revokeLease(b!), 'the end of the lease');
  await clock.until(last.answer, 'the lock');
  await clock.until(node.service.revokeLease(c!), 'the end of the lease');
  await t.throwsAsync(clock.until(client.lock(1).answer, 'a refusal'), { code: 'lease-not-found' });
});

/** Three leases, which are revoked after the test. */
async function grantLeases(t: ExecutionContext): Promise<[LeaseId, LeaseId, LeaseId]> {
  const { service } = await cluster.leader();
  const grant = async (): Promise<LeaseId> => {
    const { id } = await clock.until(service.grantLease(600_000), 'a lease');
    t.teardown(async () => {
      await clock.until(service.revokeLease(id), 'the end of the lease');
    });
    return id;
  };
  return [await grant(), await grant(), await grant()];
}

/** A follower whose calls of one method wait, as in a paused process, until `resume`. */
function pausedAt(method: 'update' | 'list') {
  const node = cluster.followers()[0]!;
  let resume: () => void;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  const service = new Proxy(node.service, {
    get(target, property) {
      const called = (Reflect.get(target, property) as (...args: unknown[]) => unknown).bind(target);
      return property === method ? (...args: unknown[]) => resumed.then(() => called(...args)) : called;
    },
  });
  return { ...clientOf(node, service), resume: resume! };
}

async function cancel(t: ExecutionContext, { call, answer }: PendingCall<unknown>): Promise<void> {
  call.abort();
  await t.throwsAsync(clock.until(answer, 'the end of the call'), { message: /client disconnected/ });
}

for (const [method, order] of [
  ['update', 'after'],
  ['list', 'before'],
] as const) {
  test.serial(`a cancelled Lock that writes ${order} its retry does not release the lock`, async (t) => {
    const [a, b] = await grantLeases(t);
    const [client, paused] = [clientOf(await cluster.leader()), pausedAt(method)];
    const cancelled = paused.lock(a);
    await clock.run(100);
    cancelled.call.abort();
    const { key } = await clock.until(client.lock(a).answer, 'the lock');
    const waiting = client.lock(b);
    await clock.run(100);
    paused.resume();
    await cancel(t, cancelled);
    await clock.run(100);
    t.false(waiting.isAnswered());
    await clock.until(client.unlock(key!).answer, 'the release');
    await clock.until(waiting.answer, 'the lock');
  });

  test.serial(`a cancelled Campaign that writes ${order} its retry leaves leader and value`, async (t) => {
    const [a, b] = await grantLeases(t);
    const [client, paused] = [clientOf(await cluster.leader()), pausedAt(method)];
    const cancelled = paused.campaign('cancelled', a);
    await clock.run(100);
    cancelled.call.abort();
    await clock.until(client.campaign('retried', a).answer, 'the election');
    const waiting = client.campaign('other', b);
    await clock.run(100);
    paused.resume();
    await cancel(t, cancelled);
    t.is(String((await clock.until(client.leader().answer, 'the leader')).kv?.value), 'retried');
    t.false(waiting.isAnswered());
    await cancel(t, waiting);
  });
}

test.serial(
  'of two waiting calls with one lease, a cancelled one leaves the place and value of the other',
  async (t) => {
    const [a, b, c] = await grantLeases(t);
    const client = clientOf(await cluster.leader());
    const { leader } = await clock.until(client.campaign('a', a).answer, 'the election');
    const calls = [];
    for (const [value, lease] of [
      ['b', b],
      ['c', c],
      ['b again', b],
    ] as const) {
      calls.push(client.campaign(value, lease));
      await clock.run(100);
    }
    const [earlier, other, later] = calls;
    await cancel(t, later!);
    await clock.until(client.resign(leader!).answer, 'the resignation');
    await clock.until(earlier!.answer, 'the election');
    t.is(String((await clock.until(client.leader().answer, 'the leader')).kv?.value), 'b');
    await cancel(t, other!);
  },
);

test.serial('two cancelled calls with one lease leave no key behind, in any order', async (t) => {
  const [a, b] = await grantLeases(t);
  const node = await cluster.leader();
  const client = clientOf(node);
  await clock.until(client.lock(a).answer, 'the lock');
  for (const turns of [[[0], [1]], [[1], [0]], [[0, 1]]]) {
    const calls = [client.lock(b)];
    await clock.run(100);
    calls.push(client.lock(b));
    await clock.run(100);
    for (const turn of turns) {
      t.is(await keysOf(node), 2);
      await Promise.all(turn.map((at) => cancel(t, calls[at]!)));
    }
    t.is(await keysOf(node), 1);
  }
});

test.serial('a call whose key was deleted does not get the lock with the key of a later call', async (t) => {
  const [a] = await grantLeases(t);
  const [client, paused, later] = [clientOf(await cluster.leader()), pausedAt('list'), pausedAt('list')];
  const earlier = paused.lock(a);
  await clock.run(100);
  await clock.until(client.unlock(Buffer.from(`l/${a.toString(16)}`)).answer, 'the release');
  const cancelled = later.lock(a);
  await clock.run(100);
  paused.resume();
  await t.throwsAsync(clock.until(earlier.answer, 'a refusal'), { message: /session is expired/ });
  later.resume();
  await cancel(t, cancelled);
});

test.serial('a client that may not read all contenders gets no lock, and leaves no key behind', async (t) => {
  const node = await cluster.leader();
  const refusal = (): ServiceError => new ServiceError('forbidden', 'too few rights');
  const as = (...rules: AccessRule[]) =>
    clientOf(
      node,
      restrictTo(node.service, { name: 'app', keys: new KeyRights(rules), isAdmin: false }, refusal),
    );
  const partly = as({ prefix: 'l/', right: 'write' }, { prefix: 'l/secret', right: 'deny' });
  for (const client of [partly, as({ prefix: 'm/', right: 'write' }), as({ prefix: 'l/', right: 'read' })])
    await t.throwsAsync(clock.until(client.lock().answer, 'a refusal'), { code: 'forbidden' });
  t.is(await keysOf(node), 0);
  const allowed = as({ prefix: 'l/', right: 'write' });
  const { key } = await clock.until(allowed.lock().answer, 'the lock');
  await clock.until(allowed.unlock(key!).answer, 'the release');
});

test.serial('an election has one leader at a time, and observers are notified', async (t) => {
  const node = await cluster.leader();
  const client = clientOf(node);
  const leaderValue = async (): Promise<string> =>
    String((await clock.until(client.leader().answer, 'the leader')).kv?.value);
  await t.throwsAsync(leaderValue, { message: 'election: no leader' });
  const seen: string[] = [];
  const observer = clientOf(cluster.followers()[0]!).observe(seen);
  await clock.run(100);
  const one = (await clock.until(client.campaign('one').answer, 'the election')).leader!;
  const other = client.campaign('two');
  await clock.run(100);
  t.is(await leaderValue(), 'one');
  await clock.until(client.proclaim(one, 'one again').answer, 'the proclamation');
  await clock.run(100);
  t.false(other.isAnswered());
  await clock.until(client.resign(one).answer, 'the resignation');
  await clock.until(other.answer, 'the election');
  t.is(await leaderValue(), 'two');
  await t.throwsAsync(clock.until(client.proclaim(one, 'still one').answer, 'a refusal'), {
    message: 'election: not leader',
  });
  await clock.until(client.resign(one).answer, 'nothing happens');
  await clock.run(100);
  t.deepEqual(seen, ['one', 'one again', 'two']);
  observer.call.abort();
  await clock.run(100);
  t.true(observer.isAnswered());
});

test.serial(
  'a watch that begins without a leader is not cancelled: its stream fails, so that clients resume it',
  async (t) => {
    const [alone] = cluster.followers();
    const { service } = alone!;
    const handler = watchHandlers(service, 5000)['etcdserverpb.Watch/Watch']!;
    const request = encode('WatchRequest', { create_request: { key: name } });
    const requests = (async function* () {
      yield await Promise.resolve(decode('WatchRequest', request) as never);
    })();
    const sent: object[] = [];
    const send = (response: object): Promise<void> => Promise.resolve(void sent.push(response));
    cluster.partition([alone!]);
    const ended = handler(requests, send, new EtcdCall(service));
    const error = await t.throwsAsync(clock.until(ended, 'the end of the stream', 60_000));
    t.is(etcdErrorOf(error)?.httpStatus, 503);
    t.deepEqual(sent, []);
    cluster.heal();
  },
);
