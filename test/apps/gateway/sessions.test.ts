/** The gateway's own sessions, in front of simulated nodes. */

import test from 'ava';
import { PATHS } from '../../../api/paths.js';
import { REAL_LIMITS } from '../../../apps/testing/cluster/settings.js';
import { type FaultyNetwork, startFaultyNetwork } from '../../client/faulty-network.js';
import { createGateway } from '../../robustness/simulation/swarm/servers/gateway.js';
import { longTest } from '../../support/size.js';

type Request = readonly [method: string, url: string, fields?: object];

function openGateway({ endpoints, platform }: FaultyNetwork) {
  const gateway = createGateway({ endpoints, retry: { attemptTimeoutMs: 3000 } }, platform);
  return ([method, url, fields]: Request, signal = new AbortController().signal) => {
    const body = Buffer.from(fields === undefined ? '' : JSON.stringify(fields));
    const headers = { 'content-type': 'application/json' };
    return gateway({ method, url, headers, socket: {}, body }, signal);
  };
}

const set = (key: string, value: string): Request => ['POST', PATHS.set, { key, value }];

/** While a write of another key is pending, the client of `older` gives up. */
async function abandon(older: Request) {
  const { network, kv } = await startFaultyNetwork();
  const send = openGateway(network);
  await network.run(send(set('a/k', 'first')));
  network.holdNextWrite();
  const other = send(set('other', 'x'));
  await network.idle(5);
  const deliver = network.holdNextWrite();
  const abort = new AbortController();
  void send(older, abort.signal);
  await network.idle(5);
  abort.abort();
  await network.idle(5);
  return { network, kv, send, other, deliver };
}

const OLDER: Record<string, Request> = {
  set: set('a/k', 'older'),
  'set by path': ['PUT', '/kv/a%2Fk', { value: 'older' }],
  delete: ['DELETE', '/delete?key=a/k'],
  'prefix delete': ['DELETE', '/kv?prefix=a/'],
  transaction: ['POST', PATHS.txn, { ops: [{ op: 'set', key: 'a/k', value: 'older' }] }],
};

for (const [name, older] of Object.entries(OLDER))
  longTest(`a ${name} that was given up behind a pending write can't undo the next write`, async (t) => {
    const { network, kv, send, other, deliver } = await abandon(older);
    t.is((await network.run(send(set('a/k', 'newer')))).value?.status, 200);
    await deliver();
    await network.run(other);
    t.is((await network.run(kv.get('a/k'))).value, 'newer');
  });

test('a write that was given up does not hold up other keys', async (t) => {
  const { network, send } = await abandon(set('a/k', 'older'));
  const { value, ms } = await network.run(send(set('a/j', 'v')));
  t.is(value?.status, 200);
  t.true(ms < 100, `${ms} ms`);
});

longTest('a gateway says so when the sessions have run out', async (t) => {
  const sessions = { ...REAL_LIMITS.sessions, max: 1 };
  const { network } = await startFaultyNetwork({}, {}, { sessions });
  const { value } = await network.run(openGateway(network)(set('k', 'v')));
  t.like(JSON.parse(String(value?.body)), { code: 'overloaded', outcome: 'not-applied' });
  t.regex(String(value?.body), /can't open a session: .*sessions\.max/);
});
