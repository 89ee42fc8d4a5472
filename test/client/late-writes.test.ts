/** A request that its sender has given up arrives after the client's next call. */

import { PATHS } from '../../api/paths.js';
import { REAL_LIMITS } from '../../apps/testing/cluster/settings.js';
import type { KVClient } from '../../client/client.js';
import { USER_AGENT } from '../../client/transport/http-transport.js';
import { createGateway } from '../robustness/simulation/swarm/servers/gateway.js';
import { longTest, tableTest } from '../support/size.js';
import { startFaultyNetwork } from './faulty-network.js';

type Step = (kv: KVClient) => Promise<unknown>;

interface Case {
  readonly prepare?: Step;
  /** The first request of this call arrives late. */
  readonly first: Step;
  readonly second: Step;
  /** The result of this read must not change when the late request arrives. */
  readonly read: Step;
}

/** Calls that have failed together are then retried together. */
const WITHOUT_BACKOFF = { random: () => 0 };

const pause: Step = (kv) => kv.queue('q').pause();
const resume: Step = (kv) => kv.queue('q').resume();
const isPaused: Step = async (kv) => (await kv.queue('q').stats()).paused;
const schedule: Step = (kv) => kv.queue('q').schedule('nightly', '0 3 * * *', 'v');
const unschedule: Step = (kv) => kv.queue('q').unschedule('nightly');
const grant: Step = (kv) => kv.leases.grant(600_000, { id: '7' });
const revoke: Step = (kv) => kv.leases.revoke('7');
const setUser: Step = (kv) => kv.auth.setUser('alice', { roles: ['admin'] });
const deleteUser: Step = (kv) => kv.auth.deleteUser('alice');
const listLeases: Step = async (kv) => (await kv.leases.list()).map(({ id }) => id);

async function listSchedules(kv: KVClient): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of kv.queue('q').schedules()) names.push(name);
  return names;
}

const CASES: Record<string, Case> = {
  'pause, resume': { first: pause, second: resume, read: isPaused },
  'resume, pause': { prepare: pause, first: resume, second: pause, read: isPaused },
  'a resume that changes nothing, pause': { first: resume, second: pause, read: isPaused },
  'unschedule, schedule': { prepare: schedule, first: unschedule, second: schedule, read: listSchedules },
  'schedule, unschedule': { first: schedule, second: unschedule, read: listSchedules },
  'schedule, delete': { first: schedule, second: (kv) => kv.queue('q').delete(), read: listSchedules },
  'grant, revoke': { first: grant, second: revoke, read: listLeases },
  'revoke, grant': { prepare: grant, first: revoke, second: grant, read: listLeases },
  'keepHistory, removeHistoryRule': {
    first: (kv) => kv.keepHistory('config/'),
    second: (kv) => kv.removeHistoryRule('config/'),
    read: (kv) => kv.historyRules(),
  },
  'removeHistoryRule, keepHistory': {
    first: (kv) => kv.removeHistoryRule('config/'),
    second: (kv) => kv.keepHistory('config/'),
    read: (kv) => kv.historyRules(),
  },
  'setUser, deleteUser': { first: setUser, second: deleteUser, read: (kv) => kv.auth.status() },
  'a deleteUser that finds none, setUser': {
    first: deleteUser,
    second: setUser,
    read: (kv) => kv.auth.status(),
  },
  'setQuota, setQuota': {
    first: (kv) => kv.auth.setQuota('a/', { keysMax: 1 }),
    second: (kv) => kv.auth.setQuota('a/', { keysMax: 2 }),
    read: (kv) => kv.auth.quotas(),
  },
};

for (const [name, { prepare, first, second, read }] of Object.entries(CASES))
  tableTest(`${name}: a late attempt of the first call changes nothing`, async (t) => {
    const { network, kv } = await startFaultyNetwork({}, {}, { servesUsers: true });
    if (prepare !== undefined) await network.run(prepare(kv));
    const deliver = network.holdNextWrite();
    await network.run(first(kv));
    await network.run(second(kv));
    const { value } = await network.run(read(kv));
    t.is(await deliver(), 409);
    t.deepEqual((await network.run(read(kv))).value, value);
  });

longTest("a suspended leader's revocation can't end the lease that was granted again", async (t) => {
  const MOMENTS = 40;
  const { network, kv } = await startFaultyNetwork();
  await network.run(grant(kv));
  const { ms } = await network.run(revoke(kv));
  const lost: number[] = [];
  for (let moment = 0; moment < MOMENTS; moment += 1) {
    const { network, kv } = await startFaultyNetwork();
    await network.run(grant(kv));
    const leader = network.cluster.leader()!;
    network.cluster.world.after((ms * moment) / MOMENTS, () => leader.pause(900));
    await network.run(revoke(kv));
    await network.run(grant(kv));
    await network.run(kv.set('attached', 'v', { lease: '7' }));
    await network.idle(2000);
    if ((await network.run(kv.get('attached'))).value !== 'v') lost.push(moment);
  }
  t.deepEqual(lost, []);
});

longTest('a late attempt of the gateway does not pause a queue again', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const gateway = createGateway({ endpoints: network.endpoints }, network.platform);
  const configure = async (paused: boolean) => {
    const request = {
      method: 'POST',
      url: PATHS.configureQueue,
      headers: { 'content-type': 'application/json' },
      socket: {},
      body: Buffer.from(JSON.stringify({ key: 'queues/q/', paused })),
    };
    t.is((await network.run(gateway(request, new AbortController().signal))).value?.status, 200);
  };
  await configure(false);
  const deliver = network.holdNextWrite();
  await configure(true);
  t.true((await network.run(isPaused(kv))).value);
  await configure(false);
  await deliver();
  t.falsy((await network.run(isPaused(kv))).value);
  network.loseNextResponse();
  await configure(true);
  t.true((await network.run(isPaused(kv))).value);
});

longTest('a resume that changes nothing still rules out a pause that has timed out', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const deliver = network.holdNextWrite();
  await t.throwsAsync(network.run(kv.queue('q').pause({ timeoutMs: 100 })), { code: 'timeout' });
  await network.run(resume(kv));
  await deliver();
  t.falsy((await network.run(isPaused(kv))).value);
});

longTest(
  "a new client's revocation that has timed out can't end the lease that it grants next",
  async (t) => {
    const { network, kv } = await startFaultyNetwork();
    await network.run(grant(kv));
    await network.run(revoke(kv));
    const client = network.connect({});
    let deliver: (() => Promise<number | undefined>) | undefined;
    // The write to hold back is the one after the request that opens a session.
    network.delayMs = ({ url }) => {
      if (url.endsWith(PATHS.openSession)) deliver ??= network.holdNextWrite();
      return 0;
    };
    await t.throwsAsync(network.run(client.leases.revoke('7', { timeoutMs: 100 })), { code: 'timeout' });
    await network.run(grant(client));
    t.is(await deliver?.(), 409);
    t.deepEqual((await network.run(listLeases(kv))).value, ['7']);
  },
);

for (const autoPipeline of [true, false])
  for (const end of ['times out', 'is aborted'])
    longTest(
      `a write that ${end} behind a pending one can't undo the next (autoPipeline: ${autoPipeline})`,
      async (t) => {
        const { network, kv } = await startFaultyNetwork({ autoPipeline }, WITHOUT_BACKOFF);
        const deliveries = [network.holdNextWrite(), ...(autoPipeline ? [] : [network.holdNextWrite()])];
        const abort = new AbortController();
        network.platform.clock.after(100, () => abort.abort());
        const other = kv.set('other', 'x');
        const older = kv.set(
          'k',
          'older',
          end === 'times out' ? { timeoutMs: 100 } : { signal: abort.signal },
        );
        const failed = t.throwsAsync(older);
        const setNewer = () => kv.set('k', 'newer');
        await network.run(Promise.all([other, failed, autoPipeline ? setNewer() : failed.then(setNewer)]));
        for (const deliver of deliveries) await deliver();
        t.is((await network.run(kv.get('k'))).value, 'newer');
      },
    );

longTest("a registration's update that has timed out can't undo a return to the old value", async (t) => {
  const { network, kv } = await startFaultyNetwork({}, WITHOUT_BACKOFF);
  const registration = (await network.run(kv.register('service', 'a', { ttlMs: '1h' }))).value;
  const deliver = network.holdNextWrite();
  await network.run(t.throwsAsync(registration.update('b', { timeoutMs: 100 })));
  await network.run(registration.update('a'));
  await deliver();
  t.is((await network.run(kv.get('service'))).value, 'a');
});

longTest('a write that times out while its retry waits for a token stays ahead of the next', async (t) => {
  let tokenMs = 0;
  const token = () =>
    new Promise<string>((resolve) => network.platform.clock.after(tokenMs, () => resolve('t')));
  const { network, kv } = await startFaultyNetwork({}, WITHOUT_BACKOFF);
  const client = network.connect({ auth: { token }, retry: { attemptTimeoutMs: 500 } });
  await network.run(client.set('k', 'v'));
  const deliver = network.holdNextWrite();
  network.platform.clock.after(400, () => (tokenMs = 300));
  const other = client.set('other', 'x');
  const older = t.throwsAsync(client.set('k', 'older', { timeoutMs: 700 }));
  await network.run(Promise.all([other, older, client.set('k', 'newer')]));
  await deliver();
  t.is((await network.run(kv.get('k'))).value, 'newer');
});

longTest('a write that has timed out holds up only later writes of its key', async (t) => {
  const { network, kv } = await startFaultyNetwork({
    autoPipeline: false,
    retry: { attemptTimeoutMs: 3000 },
  });
  network.holdNextWrite();
  // It begins before the lock, whose release would otherwise wait for it.
  const other = kv.set('other', 'x');
  await network.idle(1);
  const { value: lock } = await network.run(kv.lock('lock'));
  network.holdNextWrite();
  await t.throwsAsync(network.run(kv.set('k', 'older', { timeoutMs: 100 })));
  const { ms } = await network.run(Promise.all([kv.get('k'), kv.set('third', 'x'), lock.release()]));
  t.true(ms < 100, `${ms} ms`);
  const error = await t.throwsAsync(network.run(kv.set('k', 'newer', { timeoutMs: 100 })));
  t.like(error, { code: 'timeout', outcome: 'not-applied' });
  t.regex(error.message, /earlier write/);
  await network.run(other);
});

const HOLDS: Record<string, (kv: KVClient) => Promise<AsyncDisposable>> = {
  lock: (kv) => kv.lock('held'),
  leadership: (kv) => kv.election('held').campaign('me'),
  lease: (kv) => kv.lease(),
};

for (const [kind, acquire] of Object.entries(HOLDS))
  longTest(`a write that was given up under a ${kind} can't arrive after its release`, async (t) => {
    const { network } = await startFaultyNetwork();
    const [kv, next] = [network.connect({}), network.connect({})];
    // As the first write, this opens the session of renewals and releases.
    await network.run(grant(kv));
    const { value: held } = await network.run(acquire(kv));
    const deliver = network.holdNextWrite();
    await t.throwsAsync(network.run(kv.set('k', 'older', { timeoutMs: 100 })), { code: 'timeout' });
    await network.run(Promise.resolve(held[Symbol.asyncDispose]()));
    await network.run(next.lock('held', { waitMs: 0 }));
    await network.run(next.set('k', 'newer'));
    await deliver();
    t.is((await network.run(next.get('k'))).value, 'newer');
  });

longTest('a revocation whose first response is lost returns its count', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const { value: lease } = await network.run(kv.lease({ ttlMs: 60_000 }));
  await network.run(lease.set('a', '1'));
  await network.run(grant(kv));
  await network.run(kv.set('b', '1', { lease: '7' }));
  for (const call of [() => lease.revoke(), () => revoke(kv)]) {
    network.loseNextResponse();
    t.is((await network.run(call())).value, 1);
  }
  t.is((await network.run(kv.get('a'))).value, undefined);
  await t.throwsAsync(network.run(revoke(kv)), { code: 'lease-not-found' });
});

longTest('calls on a schedule keep their order without an await, and survive lost responses', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  network.loseNextResponse();
  const { value } = await network.run(Promise.all([schedule(kv), unschedule(kv)]));
  t.true(value[1]);
  await network.run(schedule(kv));
  network.loseNextResponse();
  t.true((await network.run(unschedule(kv))).value);
  t.deepEqual((await network.run(listSchedules(kv))).value, []);
});

longTest('many clients configure one queue at once, even with a single attempt', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const clients = Array.from({ length: 12 }, () =>
    network.connect({ endpoints: [network.leader], retry: { attemptsMax: 1 } }),
  );
  const calls = clients.flatMap((client, at) => [
    at === 0 ? pause(client) : client.queue('q').configure({ concurrency: 3 }),
    schedule(client),
  ]);
  await network.run(Promise.all(calls));
  t.like((await network.run(kv.queue('q').stats())).value, { paused: true, concurrency: 3 });
});

longTest('a grant whose first response is lost returns the same lease', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const ids: string[] = [];
  for (const options of [{ id: '7' }, {}]) {
    network.loseNextResponse();
    ids.push((await network.run(kv.leases.grant(600_000, options))).value);
  }
  t.deepEqual((await network.run(listLeases(kv))).value, ids);
});

longTest('a lease that has expired before the retry of its grant is replaced', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  network.loseNextResponse();
  const { value: lease, ms } = await network.run(kv.lease({ ttlMs: 1000 }));
  t.true(ms > 1000, `${ms} ms`);
  t.true(lease.isAlive());
  t.deepEqual((await network.run(listLeases(kv))).value, [lease.id]);
});

longTest('a lease is revoked even if the session has expired, and a response is lost', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const { value: lease } = await network.run(kv.lease({ ttlMs: 600_000 }));
  await network.idle(REAL_LIMITS.sessions.ttlMs + 5000);
  network.loseNextResponse();
  await network.run(lease.revoke());
  t.deepEqual((await network.run(listLeases(kv))).value, []);
});

longTest("the gateway adds no session to the SDK's background revocations", async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const gateway = createGateway({ endpoints: network.endpoints }, network.platform);
  await network.run(grant(kv));
  const headers = { 'user-agent': USER_AGENT };
  const request = { method: 'DELETE', url: '/leases/7', headers, socket: {}, body: Buffer.alloc(0) };
  t.is((await network.run(gateway(request, new AbortController().signal))).value?.status, 200);
  t.deepEqual(network.receivers(PATHS.openSession), []);
});

longTest('an enqueue that is aborted between attempts does not double the jobs sent with it', async (t) => {
  // The first call is retried at once, and the others after about a second.
  const backoffs: number[] = [];
  const retry = { backoffBaseMs: 1000, backoffMaxMs: 1000 };
  const { network, kv } = await startFaultyNetwork({ retry }, { random: () => backoffs.shift() ?? 0 });
  const queue = kv.queue('q');
  const aborter = new AbortController();
  network.connectErrors.set(network.leader, new Error('refused'));
  backoffs.push(0, 0.99, 0.99);
  const first = queue.enqueue('first');
  const aborted = t.throwsAsync(queue.enqueue('aborted', { signal: aborter.signal }));
  const last = queue.enqueue('last');
  await network.run(first);
  network.connectErrors.clear();
  aborter.abort();
  await network.run(last);
  t.like((await network.run(queue.stats())).value, { waiting: 3 });
  t.like(await aborted, { outcome: 'unknown' });
});

longTest(
  'an abandoned lock is released although its number is refused just before the deadline',
  async (t) => {
    const { network, kv } = await startFaultyNetwork({ timeoutMs: 200 });
    const { clock } = network.platform;
    const aborter = new AbortController();
    network.loseNextResponse();
    const aborted = t.throwsAsync(kv.lock('pool', { ttlMs: 60_000, signal: aborter.signal }));
    await network.idle(100);
    t.not((await network.run(kv.get('pool'))).value, undefined);
    const refusalMs = clock.nowMs() + 195;
    network.delayMs = () => Math.max(0, refusalMs - clock.nowMs());
    aborter.abort();
    await network.run(aborted);
    await network.idle(10_000);
    t.is((await network.run(kv.get('pool'))).value, undefined);
  },
);
