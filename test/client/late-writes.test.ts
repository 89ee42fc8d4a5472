/** A request that its sender has given up arrives after the client's next call. */

import test from 'ava';
import { OPERATIONS } from '../../api/operations/table.js';
import { PATHS } from '../../api/paths.js';
import { REAL_LIMITS } from '../../apps/testing/cluster/settings.js';
import type { Server } from '../../apps/testing/http/server.js';
import type { KVClient } from '../../client/client.js';
import { USER_AGENT } from '../../client/transport/http-transport.js';
import { createGateway } from '../robustness/simulation/swarm/servers/gateway.js';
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
};

for (const [name, { prepare, first, second, read }] of Object.entries(CASES))
  test(`${name}: a late attempt of the first call changes nothing`, async (t) => {
    const { network, kv } = await startFaultyNetwork();
    if (prepare !== undefined) await network.run(prepare(kv));
    const deliver = network.holdNextWrite();
    await network.run(first(kv));
    await network.run(second(kv));
    const { value } = await network.run(read(kv));
    t.is(await deliver(), 409);
    t.deepEqual((await network.run(read(kv))).value, value);
  });

test('a late attempt of the gateway does not pause a queue again', async (t) => {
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
  // The retry after a lost response finds its number used, and takes another.
  network.loseNextResponse();
  await configure(true);
  t.true((await network.run(isPaused(kv))).value);
});

test('a resume that changes nothing still rules out a pause that has timed out', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const deliver = network.holdNextWrite();
  await t.throwsAsync(network.run(kv.queue('q').pause({ timeoutMs: 100 })), { code: 'timeout' });
  await network.run(resume(kv));
  await deliver();
  t.falsy((await network.run(isPaused(kv))).value);
});

test("a new client's revocation that has timed out can't end the lease that it grants next", async (t) => {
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
});

for (const autoPipeline of [true, false])
  for (const end of ['times out', 'is aborted'])
    test(`a write that ${end} behind a pending one can't undo the next (autoPipeline: ${autoPipeline})`, async (t) => {
      const { network, kv } = await startFaultyNetwork({ autoPipeline }, WITHOUT_BACKOFF);
      const deliveries = [network.holdNextWrite(), ...(autoPipeline ? [] : [network.holdNextWrite()])];
      const abort = new AbortController();
      network.platform.clock.after(100, () => abort.abort());
      const other = kv.set('other', 'x');
      const older = kv.set('k', 'older', end === 'times out' ? { timeoutMs: 100 } : { signal: abort.signal });
      const failed = t.throwsAsync(older);
      const setNewer = () => kv.set('k', 'newer');
      await network.run(Promise.all([other, failed, autoPipeline ? setNewer() : failed.then(setNewer)]));
      for (const deliver of deliveries) await deliver();
      t.is((await network.run(kv.get('k'))).value, 'newer');
    });

test('a write that times out while its retry waits for a token stays ahead of the next', async (t) => {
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

test('a write that has timed out holds up only later writes of its key', async (t) => {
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

test('a revocation whose first response is lost succeeds', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const { value: lease } = await network.run(kv.lease({ ttlMs: 60_000 }));
  await network.run(lease.set('a', '1'));
  await network.run(grant(kv));
  for (const call of [() => lease.revoke(), () => revoke(kv)]) {
    network.loseNextResponse();
    await network.run(call());
  }
  t.is((await network.run(kv.get('a'))).value, undefined);
  await t.throwsAsync(network.run(revoke(kv)), { code: 'lease-not-found' });
});

test('calls on a schedule keep their order without an await, and survive lost responses', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  network.loseNextResponse();
  const { value } = await network.run(Promise.all([schedule(kv), unschedule(kv)]));
  t.true(value[1]);
  await network.run(schedule(kv));
  network.loseNextResponse();
  t.true((await network.run(unschedule(kv))).value);
  t.deepEqual((await network.run(listSchedules(kv))).value, []);
});

test('many clients configure one queue at once, even with a single attempt', async (t) => {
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

test('a pause is retried in a new session, even if its outcome is unknown', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  await network.idle(REAL_LIMITS.sessions.ttlMs + 5000);
  network.loseNextResponse();
  await network.run(pause(kv));
  t.true((await network.run(isPaused(kv))).value);
});

async function revokeThrough(gateway: Server, id: string, headers = {}): Promise<number | undefined> {
  const request = { method: 'DELETE', url: `/leases/${id}`, headers, socket: {}, body: Buffer.alloc(0) };
  return (await gateway(request, new AbortController().signal))?.status;
}

test('an HTTP client that sends KV-Session with every write can resend each one unchanged', async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const gateway = createGateway({ endpoints: network.endpoints }, network.platform);
  const send = async (method: string, url: string, fields?: object, session?: string) => {
    const headers = { 'content-type': 'application/json', ...(session && { 'kv-session': session }) };
    const body = Buffer.from(fields === undefined ? '' : JSON.stringify(fields));
    const request = { method, url, headers, socket: {}, body };
    return (await network.run(gateway(request, new AbortController().signal))).value;
  };
  const opened = await send('POST', PATHS.openSession);
  const { clientId } = JSON.parse(String(opened?.body)) as { clientId: string };
  const writes = [
    ['POST', PATHS.configureQueue, { key: 'queues/q/', paused: true }],
    [
      OPERATIONS.putSchedule.method,
      PATHS.putSchedule,
      { key: 'queues/q/', name: 'n', cron: '0 3 * * *', value: 'v' },
    ],
    [OPERATIONS.keepHistory.method, PATHS.keepHistory, { prefix: 'config/' }],
    ['POST', PATHS.grantLease, { ttlMs: 60_000 }],
  ] as const;
  for (const [seq, [method, url, fields]] of writes.entries())
    for (const attempt of [1, 2]) {
      const response = await send(method, url, fields, `${clientId}/${seq}/${seq}`);
      t.true([200, 201].includes(response?.status ?? 0), `${url}, attempt ${attempt}: ${response?.status}`);
    }
  await network.run(grant(kv));
  const revokeAs = async (session: string) => (await send('DELETE', '/leases/7', undefined, session))?.status;
  t.deepEqual([await revokeAs(`${clientId}/4/4`), await revokeAs(`${clientId}/4/4`)], [200, 404]);

  await network.run(grant(kv));
  t.is(await revokeAs(`${clientId}/5/5;fence`), 200);
  await network.run(grant(kv));
  t.is(await revokeAs(`${clientId}/5/5;fence`), 409);
});

test('a call that needs two commits succeeds on disks where a plain write does', async (t) => {
  const timeouts = { slowNodeTimeoutMs: 'auto', diskStallTimeoutMs: 2000, requestTimeoutMs: 5000 } as const;
  const { network, kv } = await startFaultyNetwork({}, {}, { timeouts });
  const gateway = createGateway({ endpoints: network.endpoints }, network.platform);
  for (const id of ['7', '8', '9']) await network.run(kv.leases.grant(600_000, { id }));
  await network.run(revokeThrough(gateway, '7'));
  // Behind another write, a commit takes up to two syncs.
  for (const { disk } of network.cluster.hostList) disk.quality = { delayMs: [1400, 1400] };
  for (const [call, result] of [
    [() => kv.leases.revoke('8'), 0],
    [() => revokeThrough(gateway, '9'), 200],
  ] as const) {
    void kv.set('k', 'v');
    await network.idle(100);
    const { value, ms } = await network.run(call());
    t.is(value, result);
    t.true(ms > 3000, `${ms} ms is within one attempt`);
  }
});

test("the gateway adds no session, and so no second commit, to the SDK's lease.revoke()", async (t) => {
  const { network, kv } = await startFaultyNetwork();
  const gateway = createGateway({ endpoints: network.endpoints }, network.platform);
  await network.run(grant(kv));
  t.is((await network.run(revokeThrough(gateway, '7', { 'user-agent': USER_AGENT }))).value, 200);
  t.deepEqual(network.receivers(PATHS.openSession), []);
});
