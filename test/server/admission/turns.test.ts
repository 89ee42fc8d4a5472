/** Tenants take turns at writes and scans. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { LEASES_MAX } from '../../../api/limits.js';
import { SHARED_FOR_MS } from '../../../server/admission/contention.js';
import type { ListQuery } from '../../../store/queries.js';
import { longTest } from '../../support/size.js';
import { codeOf, failuresOf, renewal, set, sets, startSharedCluster } from './shared-cluster.js';

const PAGE: ListQuery = { prefix: 'k', limit: 1000, bytesMax: Infinity, reverse: false, keysOnly: false };
const COUNT = {
  op: 'compare-txn',
  compares: [],
  then: [{ op: 'get', start: 'k', end: 'l', limit: 0 }],
  else: [],
} as const;

for (const [bulkAt, quietAt] of [
  ['leader', 'leader'],
  ['follower', 'follower'],
  ['follower', 'leader'],
  ['leader', 'follower'],
] as const)
  for (const users of [['bulk', 'quiet'], []])
    longTest(
      `beside 40 pipelines on a ${bulkAt}, a quiet ${users.length > 0 ? 'user' : 'client'} on a ${quietAt} is not refused, and is not last`,
      async (t) => {
        const shared = await startSharedCluster(users, { pendingMax: 400 });
        let doneCount = 0;
        const bulk = Array.from({ length: 40 }, async (_, at) => {
          const service = shared.connect(users[0], shared[bulkAt]).request();
          const result = await service.pipeline(sets(`bulk/${at}/`, 20), 'linearizable');
          doneCount += 1;
          return failuresOf(result);
        });
        const quiet = shared.connect(users[1], shared[quietAt]).request();
        t.is(await shared.run(codeOf(quiet.update(set('quiet')))), 'done');
        t.true(doneCount < 20, `${doneCount} pipelines came first`);
        t.deepEqual((await shared.run(Promise.all(bulk))).flat(), []);
      },
    );

longTest('a renewal passes the pipelines of its own user', async (t) => {
  const { connect, run } = await startSharedCluster(['ann'], { pendingMax: 400 });
  const ann = connect('ann');
  const taken = await run(ann.request().update(renewal('lock', 0)));
  let doneCount = 0;
  const bulk = Array.from({ length: 40 }, (_, at) =>
    ann
      .request()
      .pipeline(sets(`bulk/${at}/`, 20), 'linearizable')
      .then(() => (doneCount += 1)),
  );
  t.like(await run(ann.request().update(renewal('lock', 'revision' in taken ? taken.revision : 0))), {
    status: 'set',
  });
  t.true(doneCount < 10, `${doneCount} pipelines came first`);
  await run(Promise.all(bulk));
});

test('large requests run one at a time, small ones pass them, and a stop lets those that wait finish', async (t) => {
  const { leader, connect, run } = await startSharedCluster(['ann', 'bob'], {
    size: 1,
    raft: { uncommittedBytesMax: 64 * 1024 * 1024 },
  });
  const large = (key: string) =>
    connect('ann')
      .request()
      .update({ op: 'txn', checks: [], ops: [set(key, Buffer.alloc(2 * 1024 * 1024))] });
  const writes: Promise<unknown>[] = [connect('bob').request().update(set('a')), large('b'), large('c')];
  writes.push(connect('bob').request().update(set('d')));
  await nextTurn();
  t.is(leader.node.pendingProposals, 3);
  leader.service.leave();
  leader.service.stop();
  t.deepEqual(await run(Promise.all(writes.map(codeOf))), ['done', 'done', 'done', 'done']);
});

longTest(
  'on an overloaded node, a write that has waited for half of its time is refused, and never applied',
  async (t) => {
    const stateDelaysMs = new Map<string, number>();
    const { leader, connect, run } = await startSharedCluster(['ann'], { stateDelaysMs });
    stateDelaysMs.set(leader.id, 150);
    const ann = connect('ann');
    const all = Array.from({ length: 40 }, (_, at) =>
      ann.request().pipeline(sets(`${at}/`, 200), 'linearizable'),
    );
    const late = (await run(Promise.all(all)))[30]!;
    t.like(late.outcomes[0], { error: { code: 'overloaded', outcome: 'not-applied' } });
    stateDelaysMs.clear();
    t.deepEqual((await run(leader.service.read(['30/0'], 'linearizable'))).entries, [undefined]);
  },
);

longTest('a write whose user is deleted while it waits is refused', async (t) => {
  const { leader, admin, root, connect, run } = await startSharedCluster(['eve']);
  const eve = connect('eve');
  const all = Array.from({ length: 8 }, (_, at) =>
    eve.request().pipeline(sets(`${at}/`, 200), 'linearizable'),
  );
  await run(admin.deleteUser(root, 'eve'));
  t.is((await run(Promise.all(all.map(codeOf)))).at(-1), 'unauthenticated');
  t.deepEqual((await run(leader.service.read(['7/0'], 'linearizable'))).entries, [undefined]);
});

/** One node with 3,000 keys, whose state takes a millisecond for each read. */
async function startWithKeys() {
  const stateDelaysMs = new Map<string, number>();
  const shared = await startSharedCluster(['lister', 'quiet'], { size: 1, stateDelaysMs });
  const { leader, run } = shared;
  for (const part of 'abc')
    await run(leader.service.update({ op: 'txn', checks: [], ops: sets(`k${part}`, 1000) }));
  stateDelaysMs.set(leader.id, 1);
  const scans = { count: 0 };
  const scan = leader.stateStore.scan.bind(leader.stateStore);
  Object.assign(leader.stateStore, {
    scan(...args: Parameters<typeof scan>) {
      scans.count += 1;
      scan(...args);
    },
  });
  return { ...shared, scans };
}

longTest('beside 32 listers, a get and a listing of another user wait for few of their pages', async (t) => {
  const { connect, run, scans } = await startWithKeys();
  const lists = Array.from({ length: 32 }, () => connect('lister').request().list(PAGE, 'stale'));
  // Until then, the lister is alone.
  await run(connect('quiet').request().list(PAGE, 'stale'));
  const before = scans.count;
  await run(connect('quiet').request().read(['ka1'], 'stale'));
  await run(connect('quiet').request().list(PAGE, 'stale'));
  t.true(before <= 6 && scans.count - before <= 6, `${before} and then ${scans.count} scans have begun`);
  t.is((await run(Promise.all(lists))).filter(({ entries }) => entries.length === 1000).length, 32);
});

longTest('a count in a transaction ends when its caller has gone', async (t) => {
  const { connect, clock, run, scans } = await startWithKeys();
  t.like(await run(connect('lister').request().readTxn(COUNT, 'stale')), { results: [{ count: 3000 }] });
  const scansPerCount = scans.count;
  const lister = connect('lister');
  const counts = Array.from({ length: 10 }, () => codeOf(lister.request().readTxn(COUNT, 'stale')));
  await clock.when(() => scans.count > scansPerCount, 'a scan');
  lister.isClosed = true;
  t.deepEqual(new Set(await run(Promise.all(counts))), new Set(['timeout']));
  t.true(scans.count - scansPerCount <= 4, `${scans.count - scansPerCount} further scans`);
});

longTest('the short listings of a tenant run side by side, whatever their limit', async (t) => {
  const { connect, leader, run } = await startWithKeys();
  const list = (user: string) =>
    connect(user)
      .request()
      .list({ ...PAGE, prefix: 'ka99' }, 'stale');
  await run(Promise.all([list('quiet'), list('lister')]));
  const scan = leader.stateStore.scan.bind(leader.stateStore);
  let [running, most] = [0, 0];
  const countRunning: typeof scan = (range, done) => {
    most = Math.max(most, (running += 1));
    scan(range, (found) => {
      running -= 1;
      done(found);
    });
  };
  Object.assign(leader.stateStore, { scan: countRunning });
  await run(Promise.all(Array.from({ length: 20 }, () => list('lister'))));
  t.is(most, 5);
});

test('the events of watches count as bytes of their tenant', async (t) => {
  const { connect, leader, run } = await startSharedCluster(['ann'], { size: 1 });
  const open = () => connect('ann').request().openWatch({ key: 'key' }, undefined);
  const watches = await run(Promise.all([open(), open(), open()]));
  await run(leader.service.update(set('key', 'x'.repeat(97))));
  await run(Promise.all(watches.map((watch) => watch.read())));
  t.like(leader.service.admission().report(1).tenants, [{ name: 'ann', total: { bytes: 300 } }]);
});

test('a write pays for the ranges that it reads, and the write behind it does not', async (t) => {
  const { leader, connect, run } = await startWithKeys();
  const counts = { ...COUNT, then: [set('x'), ...COUNT.then, ...COUNT.then] };
  await run(
    Promise.all([
      connect('lister').request().update(counts),
      connect('quiet').request().update({ op: 'delete-prefix', prefix: 'none/' }),
    ]),
  );
  const { tenants } = leader.service.admission().report(2);
  t.deepEqual(
    tenants.map(({ name, total }) => [name, total.operations]),
    [
      ['lister', 63],
      ['quiet', 1],
    ],
  );
});

function compareKeys(start: string) {
  const compares = [{ start, end: 'l', target: 'version', operator: '>', operand: 0 }] as const;
  return { op: 'compare-txn', compares, then: [set('x')], else: [] } as const;
}

longTest(
  'beside 30 writes that compare a large range, the writes of another user wait for one each',
  async (t) => {
    const { connect, run } = await startWithKeys();
    const quiet = connect('quiet');
    await run(quiet.request().update(set('first')));
    let doneCount = 0;
    const compares = Array.from({ length: 30 }, () =>
      codeOf(connect('lister').request().update(compareKeys('k'))).finally(() => (doneCount += 1)),
    );
    await run(quiet.request().update(set('small')));
    t.true(doneCount <= 1, `${doneCount} came before a small write`);
    await run(quiet.request().pipeline(sets('bulk', 50), 'linearizable'));
    t.true(doneCount <= 3, `${doneCount} came before a pipeline`);
    t.deepEqual(new Set(await run(Promise.all(compares))), new Set(['done']));
  },
);

longTest('writes that compare small ranges run side by side, and so do all of a lone user', async (t) => {
  for (const [users, start] of [
    [['quiet', 'lister'], 'kc99'],
    [['lister'], 'k'],
  ] as const) {
    const { connect, leader, run } = await startWithKeys();
    for (const user of users) await run(connect(user).request().update(compareKeys(start)));
    const compares = Array.from({ length: 30 }, () => connect('lister').request().update(compareKeys(start)));
    await run(Promise.race(compares));
    t.false(leader.service.admission().writes.hasWaiters);
    await run(Promise.all(compares));
  }
});

longTest('scans and payloads that wait for their turn leave when their caller has gone', async (t) => {
  const { connect, clock, leader, run } = await startWithKeys();
  const admission = leader.service.admission();
  const queues = [admission.scans, admission.payloads];
  const endless = () => new Promise(() => undefined);
  for (const queue of queues)
    void queue.run({ flow: {}, connection: {}, cost: 1e9, start: endless, refuse: endless });
  const lister = connect('lister');
  const lists = Array.from({ length: 10 }, () => codeOf(lister.request().list(PAGE, 'stale')));
  const limits = () => ({ requestsPerSecond: 0, operationsPerSecond: 0, bytesPerSecond: 0 });
  const admitter = admission.admitterFor({
    user: 'lister',
    connection: {},
    limits,
    isGone: () => lister.isClosed,
  });
  lists.push(codeOf(admitter.compute(t.fail, (work) => work())));
  await clock.run(1000);
  t.true(queues.every((queue) => queue.hasWaiters));
  lister.isClosed = true;
  t.deepEqual(new Set(await run(Promise.all(lists))), new Set(['timeout']));
  t.false(queues.some((queue) => queue.hasWaiters));
});

longTest('on a shared node a pipeline takes several turns, and keeps the order on each key', async (t) => {
  const { leader, connect, run } = await startSharedCluster(['ann', 'bob'], { size: 1 });
  const ops = [set('0', 'first'), ...sets('', 200), ...sets('later/', 799)];
  const countEntries = async (): Promise<number> => {
    const { outcomes } = await run(connect('ann').request().pipeline(ops, 'linearizable'));
    return new Set(
      outcomes.map((one) => ('result' in one && 'revision' in one.result ? one.result.revision : NaN)),
    ).size;
  };
  const alone = await countEntries();
  await run(Promise.all(['ann', 'bob'].map((user) => connect(user).request().update(set(user)))));
  t.true((await countEntries()) > alone + 3);
  t.is(String((await run(leader.service.read(['0'], 'stale'))).entries[0]?.value), 'v');
});

longTest('a follower knows that its only tenant is not alone, and so does its leader', async (t) => {
  const { leader, follower, clock, connect, run } = await startSharedCluster(['ann', 'bob']);
  const areShared = async (...users: [onLeader: string, onFollower: string]): Promise<boolean[]> => {
    for (let round = 0; round < 2; round += 1) {
      await run(connect(users[1], follower).request().update(set('k')));
      await run(connect(users[0], leader).request().update(set('k')));
      await clock.run(200);
    }
    return [leader, follower].map(({ service }) => service.admission().contention.isShared);
  };
  t.deepEqual(await areShared('ann', 'ann'), [false, false]);
  t.deepEqual(await areShared('bob', 'ann'), [true, true]);
  await areShared('ann', 'ann');
  await clock.run(2 * SHARED_FOR_MS);
  t.deepEqual(await areShared('ann', 'ann'), [false, false]);
});

test('a user that takes all the sessions it can leaves some for others', async (t) => {
  const { connect, run } = await startSharedCluster(['greedy', 'quiet'], { size: 1, sessionsMax: 100 });
  const opened = await run(
    Promise.all(Array.from({ length: 120 }, () => codeOf(connect('greedy').request().openSession()))),
  );
  t.is(await run(codeOf(connect('greedy').request().openSession())), 'overloaded');
  t.true(opened.filter((code) => code === 'done').length >= 89);
  for (const user of ['quiet', 'root'])
    t.is(await run(codeOf(connect(user).request().openSession())), 'done');
});

longTest('a user that takes all the sessions it can leaves more, the more tenants a node has', async (t) => {
  const names = Array.from({ length: 20 }, (_, at) => `quiet${at}`);
  const { connect, run } = await startSharedCluster(['greedy', ...names], { size: 1, sessionsMax: 100 });
  const open = (user: string) => run(codeOf(connect(user).request().openSession()));
  for (const name of names) await run(connect(name).request().read(['k'], 'stale'));
  let held = 0;
  while ((await open('greedy')) === 'done') held += 1;
  t.is(held, 50);
  for (const name of [...names, ...names]) t.is(await open(name), 'done');
});

longTest('no sessions are left for tenants that have gone', async (t) => {
  const names = Array.from({ length: 20 }, (_, at) => `gone${at}`);
  const { clock, connect, run } = await startSharedCluster(['ann', ...names], { size: 1, sessionsMax: 100 });
  for (const name of names) await run(connect(name).request().read(['k'], 'stale'));
  await clock.run(61_000);
  let held = 0;
  while ((await run(codeOf(connect('ann').request().openSession()))) === 'done') held += 1;
  t.is(held, 90);
});

longTest(
  'a user that takes all the leases it can leaves some for others, and gets back those it revokes',
  async (t) => {
    const { leader, connect, run } = await startSharedCluster(['greedy', 'quiet'], { size: 1 });
    const { leases } = leader.node.store;
    const count = leases.count.bind(leases);
    Object.assign(leases, { count: async () => LEASES_MAX - 100 + (await count()) });
    const grant = (user: string, id: number) => run(codeOf(connect(user).request().grantLease(60_000, id)));
    t.is(await grant('quiet', 1000), 'done');
    let held = 0;
    while (held < 100 && (await grant('greedy', held + 1)) === 'done') held += 1;
    t.is(held, 90);
    t.is(await grant('quiet', 1001), 'done');
    for (const id of [1, 2]) await run(connect('greedy').request().revokeLease(id));
    t.is(await grant('greedy', 1), 'done');
  },
);

test('users that take all the watches they can leave some for others', async (t) => {
  const { admin, root, connect, run } = await startSharedCluster(['ann', 'bob', 'quiet'], { size: 1 });
  await run(admin.changeRole(root, 'all', { rules: [{ prefix: 'k', right: 'write' }] }));
  const watch = (user: string) => codeOf(connect(user).request().openWatch({ key: 'k' }, undefined));
  for (const user of ['ann', 'bob']) await run(Promise.all(Array.from({ length: 500 }, () => watch(user))));
  t.deepEqual(await run(Promise.all(['bob', 'quiet', 'root'].map(watch))), ['overloaded', 'done', 'done']);
});
