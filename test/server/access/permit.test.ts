/** Rights on a follower that lags behind a change of them, on a virtual clock. */

import test from 'ava';
import { pino } from 'pino';
import type { AccessRule } from '../../../api/types.js';
import { Authenticator } from '../../../server/access/authenticator.js';
import { encodeRecord } from '../../../server/access/records.js';
import { UserAdmin } from '../../../server/access/user-admin.js';
import { REFUSED_WAITING_MAX, accessCheck } from '../../../server/access/access-check.js';
import { ServiceError } from '../../../api/service-error.js';
import type { ClientService } from '../../../server/service/service.js';
import { startCluster } from '../cluster.js';
import { CONFIG } from '../http/harness.js';
import { longTest, tableTest } from '../../support/size.js';

const LAG_MS = 40;
const logger = pino({ level: 'silent' });
const config = { ...CONFIG, auth: { clients: [], peerSecret: 'peers-0123456789', open: true } };

const set = (key: string, value = 'v') => ({ op: 'set', key, value: Buffer.from(value) }) as const;
const codeOf = (outcome: Promise<unknown>): Promise<string> =>
  outcome.then(
    () => 'done',
    (error: unknown) => (error instanceof ServiceError ? `${error.code} ${error.outcome}` : String(error)),
  );

/** The users alice and bob may write `a/` and `b/`. The follower has applied that. */
async function start({ isRequired = true } = {}) {
  const stateDelaysMs = new Map<string, number>();
  const cluster = await startCluster({ stateDelaysMs });
  const leader = await cluster.leader();
  const run = <T>(work: Promise<T>): Promise<T> => cluster.clock.until(work, 'a request');
  const follower = cluster.followers()[0]!;
  const admin = new UserAdmin({ users: leader.users, logger, hasPeerAuth: () => true });
  const root = { service: leader.service, by: {} };
  const allow = (name: string, ...prefixes: string[]) => {
    const rules = prefixes.map((prefix): AccessRule => ({ prefix, right: 'write' }));
    return run(admin.changeRole(root, name, { rules }));
  };
  const addUser = async (name: string, role = name): Promise<string> => {
    if (role === name) await allow(name, 'a/', 'b/');
    await run(admin.changeUser(root, name, { roles: [role] }));
    return (await run(admin.createToken(root, name))).token;
  };
  await addUser('root', 'admin');
  const tokens = {
    alice: await addUser('alice'),
    bob: await addUser('bob'),
    eve: await addUser('eve', 'admin'),
  };
  if (isRequired) await run(admin.require(root, true));
  await run(follower.service.catchUp(1000));
  stateDelaysMs.set(follower.id, LAG_MS);
  const admit = accessCheck(follower.service, config, logger, new Authenticator(config, follower.users));
  return {
    ...{ cluster, stateDelaysMs, leader, follower, admin, root, tokens, run, allow, addUser },
    /** Makes a request on the follower. */
    as: async <T>(token: string | undefined, request: (service: ClientService) => Promise<T>): Promise<T> => {
      const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
      return request((await admit({ headers, socket: {} }, 'read')).service);
    },
    valueOf: async (key: string): Promise<string | undefined> => {
      return (await run(leader.service.read([key], 'linearizable'))).entries[0]?.value.toString();
    },
  };
}

const REQUESTS: Readonly<Record<string, (service: ClientService) => Promise<unknown>>> = {
  set: (service) => service.update(set('a/k')),
  get: (service) => service.read(['a/k'], 'linearizable'),
  list: (service) => service.list({ limit: 9, bytesMax: 99, reverse: false, keysOnly: false }, 'lease'),
  'kept changes': (service) => service.keptChanges({ prefix: 'a/', limit: 1 }, 'linearizable'),
  history: (service) => service.keyHistory({ key: 'a/k', limit: 1 }, 'linearizable'),
  missingLease: (service) => service.lease(404),
  watch: (service) => service.openWatch({ key: 'a/k' }, { after: 5, n: 0 }),
  backup: (service) => service.backup('stale'),
  session: (service) => service.openSession(),
  lease: (service) => service.grantLease(1000),
  quota: (service) => service.changeQuota({ op: 'quota', prefix: 'a/', keysMax: 1, bytesMax: 0 }),
  users: (service) => service.changeAuth({ op: 'auth', kind: 'user', name: 'x', ifRevision: 0 }),
  transfer: (service) => service.changeCluster({ type: 'transfer' }),
};

for (const change of ['a deletion', 'the start of authentication'] as const) {
  tableTest(`nothing takes effect or is read on a follower that has yet to apply ${change}`, async (t) => {
    const isDeletion = change === 'a deletion';
    const parts = await start({ isRequired: isDeletion });
    const { follower, leader, admin, root, tokens, run } = parts;
    await run(isDeletion ? admin.deleteUser(root, 'eve') : admin.require(root, true));
    t.true(isDeletion ? follower.users.users.has('eve') : !follower.users.isRequired);
    const outcomes = Object.entries(REQUESTS).map(async ([name, request]) => {
      const code = await codeOf(parts.as(isDeletion ? tokens.eve : undefined, request));
      t.is(code, 'unauthenticated not-applied', name);
    });
    await run(Promise.all(outcomes));
    t.is(await parts.valueOf('a/k'), undefined);
    t.true(leader.service.isLeader());
  });
}

longTest(`a pipeline keeps its order, and loses only what its client has lost`, async (t) => {
  const parts = await start();
  const { tokens, run, allow, valueOf } = parts;
  await allow('alice', 'a/');
  const get = (key: string) => ({ op: 'get', key }) as const;
  const ops = [set('a/k', '1'), set('b/k'), set('a/k', '2'), get('a/k'), get('b/secret'), set('a/k', '3')];
  const { outcomes } = await run(parts.as(tokens.alice, (service) => service.pipeline(ops, 'linearizable')));
  t.deepEqual(
    outcomes.map((one) => (one.op === 'failed' ? one.error.code : one.op)),
    ['set', 'forbidden', 'set', 'get', 'forbidden', 'set'],
  );
  t.like(outcomes[3], { entry: { value: Buffer.from('2') } });
  t.deepEqual([await valueOf('a/k'), await valueOf('b/k')], ['3', undefined]);
});

longTest(
  'a write of a client that keeps its rights is applied once, and its session keeps that result',
  async (t) => {
    const { leader, admin, root, tokens, run, as, valueOf } = await start();
    const session = { clientId: await run(leader.service.openSession()), seq: 0, lowestPending: 0 };
    const increment = (service: ClientService) =>
      service.update({ op: 'increment', key: 'a/n', by: 1, session });
    for (const deleted of ['bob', 'eve']) {
      await run(admin.deleteUser(root, deleted));
      t.like(await run(as(tokens.alice, increment)), { value: 1 });
    }
    t.is(await valueOf('a/n'), '1');
    await run(admin.deleteUser(root, 'alice'));
    t.is(await run(codeOf(as(tokens.alice, increment))), 'unauthenticated not-applied');
  },
);

longTest('of the keep-alives that share an entry, only those of a deleted user fail', async (t) => {
  const { leader, admin, root, tokens, run, as, addUser } = await start();
  const other = await addUser('other', 'admin');
  const { id } = await run(leader.service.grantLease(60_000));
  const keepAlive = (token: string) => codeOf(as(token, (service) => service.keepAlive(id)));
  t.is(await run(keepAlive(other)), 'done');
  await run(admin.deleteUser(root, 'eve'));
  const codes = await run(Promise.all([other, tokens.eve, other].map(keepAlive)));
  t.deepEqual(codes, ['done', 'unauthenticated not-applied', 'done']);
});

longTest('a follower that lags refuses neither a new user nor a new right', async (t) => {
  const { follower, admin, root, tokens, run, as, allow, addUser } = await start();
  const token = await addUser('carol');
  t.false(follower.users.users.get('carol')?.record.tokens.length === 1);
  t.is(await run(codeOf(as(token, (service) => service.read(['a/k'], 'stale')))), 'done');
  await allow('alice', 'c/');
  t.is(await run(codeOf(as(tokens.alice, (service) => service.update(set('c/k'))))), 'done');
  await allow('alice', 'd/');
  const { outcomes } = await run(as(tokens.alice, (service) => service.pipeline([set('d/k')], 'stale')));
  t.like(outcomes, [{ op: 'set' }]);
  await run(admin.require(root, false));
  t.is(await run(codeOf(as(undefined, (service) => service.update(set('e/k'))))), 'done');
});

longTest('a node that is cut off sends a client that it does not know to another one', async (t) => {
  const { cluster, follower, tokens, run, as, addUser } = await start();
  cluster.partition(cluster.nodes.filter((node) => node !== follower));
  const read = (token?: string) => run(codeOf(as(token, (service) => service.read(['a/k'], 'stale'))));
  t.is(await read(await addUser('carol')), 'no-quorum not-applied');
  t.is(await read(undefined), 'unauthenticated not-applied');
  t.is(await read(tokens.alice), 'done');
});

longTest(
  'callers without credentials share one call to the leader, and only so many wait for it',
  async (t) => {
    const { leader, run, as } = await start();
    let rounds = 0;
    const readIndex = leader.node.readIndex.bind(leader.node);
    leader.node.readIndex = (lease) => {
      rounds += 1;
      return readIndex(lease);
    };
    const refuse = () => codeOf(as(undefined, (service) => service.read([], 'stale')));
    const waiting = Array.from({ length: REFUSED_WAITING_MAX }, refuse);
    // The clock stands still, so this one has not waited.
    t.is(await refuse(), 'unauthenticated not-applied');
    t.deepEqual([...new Set(await run(Promise.all(waiting)))], ['unauthenticated not-applied']);
    t.is(rounds, 1);
  },
);

longTest('writes go on while a script changes rights without a pause', async (t) => {
  const { stateDelaysMs, admin, root, tokens, run, as, follower } = await start();
  stateDelaysMs.delete(follower.id);
  let changes = 0;
  const script = Promise.all(
    Array.from({ length: 100 }, (_, at) => admin.changeRole(root, `r${at}`, {}).then(() => (changes += 1))),
  );
  for (let at = 0; at < 10; at += 1) await run(as(tokens.alice, (service) => service.update(set('a/k'))));
  t.true(changes < 30, `${changes} changes came first`);
  await run(script);
});

test('a single node without a peer secret lets nobody in while it applies its log again', async (t) => {
  const stateDelaysMs = new Map<string, number>();
  const cluster = await startCluster({ size: 1, stateDelaysMs });
  const run = <T>(work: Promise<T>): Promise<T> => cluster.clock.until(work, 'a request');
  const { id, service, stateDisk } = await cluster.leader();
  await run(service.update(set('a/k')));
  const before = { rows: [...stateDisk.rows], applied: stateDisk.applied };
  const record = encodeRecord({ value: true });
  await run(service.changeAuth({ op: 'auth', kind: 'setting', name: 'required', ifRevision: 0, record }));
  await cluster.stop(id);
  // As after a crash, since the state is not synced.
  Object.assign(stateDisk, before);
  stateDelaysMs.set(id, LAG_MS);
  const node = await cluster.start(id);
  t.false(node.users.isRequired);
  const admit = accessCheck(node.service, CONFIG, logger, new Authenticator(CONFIG, node.users));
  const anybody = async (rights: 'read' | 'read-all' | 'admin') =>
    admit({ headers: {}, socket: { remoteAddress: '127.0.0.1' } }, rights);
  const staleRead = anybody('read').then((permit) => permit.service.read(['a/k'], 'stale'));
  const codes = await run(Promise.all([staleRead, anybody('read-all'), anybody('admin')].map(codeOf)));
  t.deepEqual([...new Set(codes)], ['unauthenticated not-applied']);
});
