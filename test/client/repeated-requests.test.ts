/** `KV-Session` on the routes whose commands the node builds. */

import type { Method } from '../../api/operations/operation.js';
import { PATHS } from '../../api/paths.js';
import { HEADERS } from '../../api/types.js';
import type { KVClient } from '../../client/client.js';
import { type FaultyNetwork, startFaultyNetwork } from './faulty-network.js';
import { longTest, tableTest } from '../support/size.js';

type Request = readonly [method: Method, path: string, body?: object];

const WITH_USERS = { servesUsers: true } as const;

/** Opens a session. The returned function sends a request with a number of that session. */
async function openSession(network: FaultyNetwork) {
  const transport = network.platform.createTransport({}, network.platform.clock);
  const exchange = async ([method, path, fields]: Request, origin: string, headers = {}) => {
    const { signal } = new AbortController();
    const body = fields && (() => JSON.stringify(fields));
    const request = { method, origin, url: origin + path, headers, body, signal };
    const { value } = await network.run(transport.exchange({ ...request, remainingMs: 5000, phaseMs: 5000 }));
    if (value.kind !== 'response') throw new Error(`${path} got no response`);
    return {
      status: value.status,
      body: JSON.parse(Buffer.from(value.body).toString()) as Record<string, unknown>,
    };
  };
  const { body } = await exchange(['POST', PATHS.openSession], network.leader);
  return (request: Request, number: string, origin = network.leader) =>
    exchange(request, origin, { [HEADERS.session]: `${String(body['clientId'])}/${number}` });
}

const findFollower = ({ endpoints, leader }: FaultyNetwork): string =>
  endpoints.find((one) => one !== leader)!;

type Step = (kv: KVClient) => Promise<unknown>;

interface Case {
  readonly prepare?: Step;
  readonly request: Request;
  /** Another client's call between the two attempts. */
  readonly between: Step;
}

const GRANT: Request = ['POST', PATHS.grantLease, { ttlMs: 600_000, id: '7' }];
const REVOKE: Request = ['DELETE', '/leases/7'];
const PAUSE: Request = ['POST', PATHS.configureQueue, { key: 'queues/q/', paused: true }];
const SCHEDULE: Request = [
  'POST',
  PATHS.putSchedule,
  { key: 'queues/q/', name: 'n', cron: '0 3 * * *', value: 'v' },
];
const grant: Step = (kv) => kv.leases.grant(600_000, { id: '7' });
const keep: Step = (kv) => kv.keepHistory('a/');
const setUser: Step = (kv) => kv.auth.setUser('alice', {});
const setRole: Step = (kv) => kv.auth.setRole('reader', { rules: [] });

async function setTwice(kv: KVClient): Promise<void> {
  for (const value of ['1', '2']) await kv.set('a/k', value);
}

const CASES: Record<string, Case> = {
  'a grant of an id': { request: GRANT, between: (kv) => kv.set('k', 'v', { lease: '7' }) },
  'a grant': { request: ['POST', PATHS.grantLease, { ttlMs: 600_000 }], between: grant },
  'a revocation': { prepare: grant, request: REVOKE, between: grant },
  'a pause': { request: PAUSE, between: (kv) => kv.queue('q').configure({ concurrency: 3 }) },
  'a schedule': { request: SCHEDULE, between: (kv) => kv.queue('q').unschedule('n') },
  'a schedule with the largest value': {
    request: ['POST', PATHS.putSchedule, { ...SCHEDULE[2], value: 'v'.repeat(1024 * 1024) }],
    between: (kv) => kv.queue('q').unschedule('n'),
  },
  'a schedule, when its quota is full': {
    request: SCHEDULE,
    between: (kv) =>
      kv
        .queue('q')
        .unschedule('n')
        .then(() => kv.auth.setQuota('queues/', { keysMax: 1 })),
  },
  'a history rule': {
    request: ['PUT', PATHS.keepHistory, { prefix: 'a/' }],
    between: (kv) => kv.removeHistoryRule('a/'),
  },
  'the removal of a rule': { prepare: keep, request: ['DELETE', '/history/rules?prefix=a/'], between: keep },
  'an erasure': {
    prepare: (kv) => keep(kv).then(() => setTwice(kv)),
    request: ['DELETE', '/history?key=a/k'],
    between: setTwice,
  },
  'a user whose role is then deleted': {
    prepare: setRole,
    request: ['PUT', '/auth/users/alice', { roles: ['reader'] }],
    between: (kv) => kv.auth.deleteUser('alice').then(() => kv.auth.deleteRole('reader')),
  },
  'the deletion of a user': { prepare: setUser, request: ['DELETE', '/auth/users/alice'], between: setUser },
  'the deletion of a missing user': { request: ['DELETE', '/auth/users/alice'], between: setUser },
  'a role': {
    request: ['PUT', '/auth/roles/reader', { rules: [] }],
    between: (kv) => kv.auth.deleteRole('reader'),
  },
  'the deletion of a role': { prepare: setRole, request: ['DELETE', '/auth/roles/reader'], between: setRole },
  'a quota': {
    request: ['PUT', PATHS.setQuota, { prefix: 'a/', keysMax: 1 }],
    between: (kv) => kv.auth.setQuota('a/', { keysMax: 2 }),
  },
};

async function readState(kv: KVClient): Promise<unknown> {
  const keys: unknown[] = [];
  for await (const { key, revision } of kv.list()) keys.push([key, revision]);
  const leases = (await kv.leases.list()).map(({ id }) => id);
  return [keys, leases, await kv.historyRules(), await kv.auth.status(), await kv.auth.quotas()];
}

for (const [name, { prepare, request, between }] of Object.entries(CASES))
  tableTest(`${name}: a repeat on another node gets the first result, and changes nothing`, async (t) => {
    const { network, kv } = await startFaultyNetwork({}, {}, WITH_USERS);
    if (prepare !== undefined) await network.run(prepare(kv));
    const send = await openSession(network);
    const { log } = network.cluster.leader()!.node!.state;
    const before = log.lastIndex;
    const first = await send(request, '0/0');
    t.true(first.status < 300, JSON.stringify(first));
    t.is(log.lastIndex, before + 1, 'the first attempt takes one commit');
    await network.run(between(kv));
    const { value: state } = await network.run(readState(kv));
    t.deepEqual(await send(request, '0/0', findFollower(network)), first);
    t.deepEqual((await network.run(readState(kv))).value, state);
  });

longTest('a late copy of a refused change is refused too, after the cause is gone', async (t) => {
  const { network, kv } = await startFaultyNetwork({}, {}, WITH_USERS);
  const send = await openSession(network);
  const request: Request = ['PUT', '/auth/users/alice', { roles: ['reader'] }];
  const refusal = { body: { code: 'auth-conflict', detail: 'role reader does not exist; create it first' } };
  t.like(await send(request, '0/0'), refusal);
  t.like(await send(request, '0/0'), refusal);
  await network.run(setRole(kv));
  t.like(await send(request, '0/0', findFollower(network)), { body: { code: 'auth-conflict' } });
  t.deepEqual((await network.run(kv.auth.status())).value.users, []);
  t.is((await send(request, '1/0')).status, 200);
});

longTest('the SDK repeats the revocation of a token whose response is lost', async (t) => {
  const { network, kv } = await startFaultyNetwork({}, {}, WITH_USERS);
  await network.run(setUser(kv));
  const { value: token } = await network.run(kv.auth.createToken('alice'));
  network.loseNextResponse();
  await network.run(kv.auth.revokeToken('alice', token.id));
  await t.throwsAsync(network.run(kv.auth.revokeToken('alice', token.id)), { code: 'auth-conflict' });
});

longTest('no session stores a new token', async (t) => {
  const { network, kv } = await startFaultyNetwork({}, {}, WITH_USERS);
  await network.run(setUser(kv));
  const send = await openSession(network);
  const create = async () => (await send(['POST', '/auth/users/alice/tokens'], '0/0')).body['token'];
  t.not(await create(), await create());
});

longTest('a number belongs to one request', async (t) => {
  const { network, kv } = await startFaultyNetwork({}, {}, WITH_USERS);
  const send = await openSession(network);
  const tooOld = await send(GRANT, '0/0;fence');
  t.is(tooOld.status, 400);
  t.regex(String(tooOld.body['detail']), /upgrade any SDK older than 0\.16\.0/);
  const first = await send(GRANT, '0/0');
  t.deepEqual(await send(GRANT, '0/0'), first);
  const others: Request[] = [REVOKE, PAUSE, ['POST', PATHS.grantLease, { ttlMs: 600_000, id: '8' }]];
  for (const request of others) t.like(await send(request, '0/0'), { body: { code: 'session-conflict' } });
  t.is((await network.run(kv.leases.list())).value.length, 1);
});
