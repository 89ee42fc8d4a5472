/** The priority lane on a node, under all three limits, for HTTP and for etcd's API. */

import test from 'ava';
import { pino } from 'pino';
import { decode, encode } from '../../../api/etcd/codec.js';
import type { MethodName } from '../../../api/etcd/methods.js';
import { LaneBudget } from '../../../server/admission/lane-budget.js';
import { accessCheck } from '../../../server/access/access-check.js';
import { Authenticator } from '../../../server/access/authenticator.js';
import { concurrencyHandlers } from '../../../server/etcd/concurrency.js';
import { kvHandlers } from '../../../server/etcd/kv/handlers.js';
import { leaseHandlers } from '../../../server/etcd/lease.js';
import { CallRunner } from '../../../server/etcd/protocol/call-runner.js';
import type { Exchange } from '../../../server/etcd/protocol/exchange.js';
import { methodsOf } from '../../../server/etcd/protocol/methods.js';
import { longTest, tableTest } from '../../support/size.js';
import { start } from './sdk-cluster.js';
import { type SharedClusterOptions, codeOf, set, sets, startSharedCluster } from './shared-cluster.js';

const LEASE = 7;
const REFUSED = 'etcdserver: too many requests';

/** A node on which ann holds the lock `m` of etcd's recipe. */
async function startEtcd(options: SharedClusterOptions) {
  const shared = await startSharedCluster(['ann'], { size: 1, ...options });
  const { leader, config, tokens, run } = shared;
  const { service } = leader;
  const logger = pino({ level: 'silent' });
  const authenticator = new Authenticator(config, leader.users);
  const admit = accessCheck(service, config, logger, authenticator);
  const runner = new CallRunner({ service, admit, authenticator, logger, observe: () => () => undefined });
  const handlers = { ...kvHandlers(service), ...leaseHandlers, ...concurrencyHandlers };
  const methods = methodsOf(
    handlers,
    () => ({}),
    () => 1024 * 1024,
  );

  /** Resolves with `done`, or with the message of the error. */
  async function call(name: MethodName, message: object): Promise<string> {
    const method = methods.find((one) => one.name === name)!;
    const request = decode(method.request, encode(method.request, message));
    let outcome = 'done';
    const exchange = {
      metadata: { token: tokens.get('ann'), requiresLeader: false },
      socket: {},
      request: () => Promise.resolve(request),
      async *requests() {
        yield await Promise.resolve(request);
      },
      send: () => Promise.resolve(),
      refuse: (error: Error) => void (outcome = error.message),
      ...Object.fromEntries(['abortOnClose', 'respond', 'end'].map((one) => [one, () => undefined])),
    };
    await runner.run(method, exchange as unknown as Exchange);
    return outcome;
  }

  await run(service.grantLease(600_000, LEASE));
  await run(service.update({ lease: LEASE, ...set('m/7') }));
  const read = async () => (await run(service.read(['m/7'], 'linearizable'))).entries[0];
  return { ...shared, call, read, rev: (await read())!.version!.etcdCreateRevision };
}

const key = Buffer.from('m/7');

const RELEASES: Readonly<Record<string, (rev: number) => readonly [MethodName, object]>> = {
  Unlock: () => ['v3lockpb.Lock/Unlock', { key }],
  Resign: (rev) => ['v3electionpb.Election/Resign', { leader: { key, rev } }],
  LeaseRevoke: () => ['etcdserverpb.Lease/LeaseRevoke', { ID: LEASE }],
  "a client's own mutex": () => ['etcdserverpb.KV/DeleteRange', { key }],
  "a client's own election": (rev) => [
    'etcdserverpb.KV/Txn',
    { compare: [{ key, target: 1, create_revision: rev }], success: [{ request_delete_range: { key } }] },
  ],
};

for (const limit of ['requestsPerSecond', 'operationsPerSecond', 'bytesPerSecond'])
  tableTest(
    `beyond ${limit}, etcd's clients keep and release their locks, and nothing else passes`,
    async (t) => {
      for (const [name, release] of Object.entries(RELEASES)) {
        const { call, read, rev, run } = await startEtcd({ limits: { [limit]: 0.01 } });
        t.is(await run(call('etcdserverpb.KV/Put', { key: Buffer.from('other') })), 'done');
        t.is(await run(call('v3lockpb.Lock/Unlock', { key: Buffer.from('other') })), REFUSED);
        t.is(await run(call('etcdserverpb.KV/Put', { key, lease: LEASE })), REFUSED);
        t.is(await run(call('etcdserverpb.Lease/LeaseKeepAlive', { ID: LEASE })), 'done');
        t.is(await run(call(...release(rev))), 'done', name);
        t.is(await read(), undefined, name);
      }
    },
  );

longTest('the lane is no way around the rate of requests', async (t) => {
  const { call, run } = await startEtcd({ limits: { requestsPerSecond: 1 } });
  const revoke = () => call('etcdserverpb.Lease/LeaseRevoke', { ID: 1 });
  const outcomes = await run(Promise.all(Array.from({ length: 1100 }, revoke)));
  t.is(outcomes.filter((one) => one !== REFUSED).length, 1021);
});

test("a malformed write of etcd's API counts against the rate of requests", async (t) => {
  const { call, run } = await startEtcd({ limits: { requestsPerSecond: 0.01 } });
  t.is(await run(call('etcdserverpb.KV/Put', {})), 'etcdserver: key is not provided');
  t.is(await run(call('etcdserverpb.KV/Put', {})), REFUSED);
});

test('the lane neither allows a release without the right, nor shows that the key is a lock', async (t) => {
  const { admin, root, call, read, run } = await startEtcd({ limits: { requestsPerSecond: 0.01 } });
  await run(admin.changeRole(root, 'all', { rules: [{ prefix: 'other', right: 'write' }] }));
  t.is(await run(call('v3lockpb.Lock/Unlock', { key })), 'etcdserver: permission denied');
  t.is(await run(call('v3lockpb.Lock/Unlock', { key })), REFUSED);
  t.is(await run(call('etcdserverpb.Lease/LeaseRevoke', { ID: LEASE })), 'etcdserver: permission denied');
  t.truthy(await read());
});

longTest('without any limit, a release passes the pipelines of its own user', async (t) => {
  for (const release of Object.values(RELEASES)) {
    const { call, connect, rev, run } = await startEtcd({ pendingMax: 400 });
    const ann = connect('ann');
    let doneCount = 0;
    const bulk = Array.from({ length: 40 }, (_, at) =>
      ann
        .request()
        .pipeline(sets(`${at}/`, 200), 'linearizable')
        .then(() => (doneCount += 1)),
    );
    await run(bulk[0]!);
    const pending = ann.request().update({ op: 'unlock', key: 'lock', id: 'id' });
    await run(Promise.all([call(...release(rev)), codeOf(pending)]));
    t.true(doneCount < 8, `${doneCount} pipelines came first`);
    await run(Promise.all(bulk));
  }
});

longTest(
  'a script that polls beyond the rate of its user does not cost that user a lock or a lease',
  async (t) => {
    const { clientOf, clock, run } = await start(t, { limits: { requestsPerSecond: 10 }, sweeping: true });
    const kv = clientOf('ann');
    const [lock, lease] = [await run(kv.lock('lock', { ttlMs: 1000 })), await run(kv.lease({ ttlMs: 1000 }))];
    const polls: Promise<unknown>[] = [];
    for (let at = 0; at < 200; at += 1) {
      polls.push(codeOf(clientOf('ann').get('k', { timeoutMs: 50 })));
      await clock.run(20);
    }
    t.true((await run(Promise.all(polls))).filter((code) => code === 'done').length <= 51);
    t.deepEqual([lock.isHeld(), lease.isAlive()], [true, true]);
    await run(lock.release());
    t.is(await run(clientOf('bob').get('lock')), undefined);
  },
);

test('large results leave room for renewals in the budget of the lane', (t) => {
  const budget = new LaneBudget();
  const limits = { requestsPerSecond: 0, operationsPerSecond: 0, bytesPerSecond: 1 };
  const spend = (bytes: number) => budget.trySpend({ requests: 1, operations: 1, bytes }, limits, 0);
  // Forty of them would leave 20 bytes.
  while (spend(256 * 1024));
  t.true(spend(10_000));
});
