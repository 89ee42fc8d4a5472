/** One user's wait holds nothing that others need. */

import { Agent, type IncomingMessage, request, type ServerResponse } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { SESSION_WINDOW } from '../../../api/limits.js';
import { BinaryWriter, OP_KINDS } from '../../../api/pipeline-codec.js';
import { encodeLockValue } from '../../../api/types/locks.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';
import { fakeNode, gatewayFor } from './fake-node.js';

function connect(t: ExecutionContext, url: string) {
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  /** Resolves with the status; with 0 if the test ends first. */
  return (user: string, path: string, body: string | Uint8Array, more = {}): Promise<number> =>
    new Promise((resolve) => {
      const headers = { authorization: `Bearer ${user}`, ...more };
      const onResponse = (response: IncomingMessage) => resolve(response.resume().statusCode!);
      request(url + path, { method: 'POST', agent, headers }, onResponse)
        .on('error', () => resolve(0))
        .end(body);
    });
}

function refuse(response: ServerResponse): void {
  const body = { code: 'rate-limited', field: 'limits.operationsPerSecond', outcome: 'not-applied' };
  response.writeHead(429, { 'content-type': 'application/problem+json', 'retry-after': '1' });
  response.end(JSON.stringify(body));
}

const UNLOCK = '{"key":"lock","id":"a"}';

longTest(
  'a write that waits for its limit keeps its number, and stops no other user and no release',
  async (t) => {
    let isLimited = true;
    const node = await fakeNode(t, ({ body }, response) =>
      isLimited && body === '"limited"' ? refuse(response) : response.end('{}'),
    );
    const post = connect(t, await gatewayFor(t, [node.address]));
    const limited = post('ann', '/set', '"limited"');
    await waitFor('the first refusal', () => node.requests.length > 0);
    for (let sent = 0; sent < SESSION_WINDOW + 64; sent += 64) {
      const statuses = await Promise.all(Array.from({ length: 64 }, () => post('bob', '/set', '{}')));
      t.deepEqual(new Set(statuses), new Set([200]));
    }
    t.is(await post('ann', '/unlock', UNLOCK), 200);
    isLimited = false;
    t.is(await limited, 200);
    const attempts = node.requests.filter(({ body }) => body === '"limited"');
    t.deepEqual(new Set(attempts.map(({ headers }) => headers['kv-session'])), new Set(['1/0/0']));
  },
);

longTest(
  "a user's requests that a node holds take no connection from other users, or from its renewals",
  async (t) => {
    const node = await fakeNode(t, ({ body }, response) => body === '"held"' || response.end('{}'));
    const post = connect(t, await gatewayFor(t, [node.address]));
    for (let at = 0; at < 260; at += 1) void post('ann', '/set', '"held"');
    await waitFor('all connections are taken', () => node.requests.length === 256);
    const renewal = { key: 'lock', value: encodeLockValue('a', 'holder'), ifRevision: '3', ttlMs: 1000 };
    const pipeline = new BinaryWriter();
    pipeline.session(7, 0);
    pipeline.op(OP_KINDS.json, 0, 'lock', '{"op":"unlock","id":"a"}');
    const statuses = await Promise.all([
      post('bob', '/set', '{}'),
      post('ann', '/set', JSON.stringify(renewal)),
      post('ann', '/leases/5/keep-alive', ''),
      post('ann', '/pipeline', pipeline.end()),
    ]);
    t.deepEqual(statuses, [200, 200, 200, 200]);
    t.is(node.requests.length, 260);
  },
);

test('the SDK gets the refusal of a limit at once, so that it can slow down', async (t) => {
  const node = await fakeNode(t, (_, response) => refuse(response));
  const post = connect(t, await gatewayFor(t, [node.address]));
  t.is(await post('ann', '/set', '{}', { 'kv-cluster': 'fake', 'kv-session': '7/0/0' }), 429);
  t.is(node.requests.length, 1);
});
