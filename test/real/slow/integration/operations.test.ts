/**
 * Walks the table of operations on a cluster of three, so that a new operation is tested by being
 * there. `test/server/http/access-table.test.ts` does so for the rights.
 */

import test, { type ExecutionContext } from 'ava';
import { KVClient, KVError } from 'quorumkv-client';
import { type NameWith, retryFor } from '../../../../api/operations/table.js';
import { PATHS } from '../../../../api/paths.js';
import { HEADERS, type PipelineResponse, type StatusResponse } from '../../../../api/types.js';
import { STATE_FORMAT } from '../../../../state-machine/kv/state-format.js';
import { ROUTES } from '../../../../server/http/routes/index.js';
import type { Route } from '../../../../server/http/routes/route.js';
import { fakeNode, gatewayFor } from '../../../apps/gateway/fake-node.js';
import { shared } from '../../../support/shared-fixture.js';
import { emptyMetrics, postJson, startNode } from '../../../server/http/harness.js';
import { peersOf, testNodes } from '../../../server/startup/nodes.js';
import { type Example, ID, exampleOf, pipelineOpOf, send } from '../../../support/examples.js';
import { startLossyProxy } from '../../../support/lossy-proxy.js';

/** The SDK has no method of the same name for these; `kv.queue()` makes their calls. */
const isOnQueue = ({ path }: Route): boolean => path.startsWith('/queue');
/** Nor for these: `kv.lock()` is a series of them. */
const isOnLock = ({ name }: Route): boolean => name === 'lock' || name === 'unlock';
const ORDERED = ROUTES.filter((route) => route.isOrdered === true && !isOnQueue(route) && !isOnLock(route));
/** No token has the id of the examples. `repeated-requests.test.ts` revokes a real one. */
const IN_SESSION = ROUTES.filter(({ name, retry }) => retry === 'session' && name !== 'revokeToken');
const PATIENCE_MS = 60_000;

const cluster = shared(async (scope) => {
  const nodes = await testNodes(scope, 3);
  for (const node of nodes) node.start(peersOf(nodes));
  for (const node of nodes) {
    await node.waitUntilReady();
    await node.waitForResponse(PATHS.status, ({ text }) => text.includes(`"stateFormat":${STATE_FORMAT}`));
  }
  const { text } = await nodes[0]!.waitForResponse(
    PATHS.status,
    (status) => !status.text.includes('"leader":null'),
  );
  const { id: leaderId, http: leader } = (JSON.parse(text) as StatusResponse).leader!;
  const follower = nodes.find(({ address }) => address !== leader)!.address;
  const kv = new KVClient(leader, { timeoutMs: PATIENCE_MS });
  scope.teardown(() => kv.close());
  return { leader, leaderId, follower, kv };
});

let prefixes = 0;

/** A prefix of its own, whose key `k` holds a counter, unless it is to be missing. */
async function newPrefix(kv: KVClient, hasKey = true): Promise<string> {
  const prefix = `case-${String((prefixes += 1)).padStart(4, '0')}/`;
  if (hasKey) await kv.set(`${prefix}k`, '1');
  return prefix;
}

/**
 * For an operation on a queue, that prefix has a waiting, a delayed and an ended job too. A
 * revocation gets a lease, unless there is one.
 */
async function newPrefixFor(route: Route, hasKey = true): Promise<string> {
  const { leader, kv } = await cluster();
  const prefix = await newPrefix(kv, hasKey);
  const job = { op: 'enqueue', key: `${prefix}queues/q/`, value: 'v' };
  const ops = [
    job,
    { ...job, id: 'delayed', delayMs: 3_600_000 },
    { ...job, id: 'ended', keepResultMs: 3_600_000 },
    { op: 'cancel', key: job.key, id: 'ended' },
  ];
  if (hasKey && isOnQueue(route)) await postJson(`http://${leader}${PATHS.txn}`, { ops });
  if (route.name === 'revokeLease')
    await postJson(`http://${leader}${PATHS.grantLease}`, { ttlMs: 3_600_000, id: String(ID) });
  return prefix;
}

/** What differs between two runs of the same request. */
const INCIDENTAL = new Set([
  ...['revision', 'createRevision', 'currentRevision', 'token', 'time', 'ttlMs', 'ttlLeftMs'],
  ...['claim', 'expiresAt', 'enqueuedAt', 'startedAt', 'finishedAt', 'at', 'oldestAgeMs'],
  ...['id', 'clientId', 'requestId', 'leader'],
]);

function comparable(json: unknown, prefix: string): unknown {
  const text = JSON.stringify(json ?? null, (name, value: unknown) =>
    INCIDENTAL.has(name) ? typeof value : value,
  );
  return JSON.parse(text.replaceAll(prefix, ''));
}

async function answerOf(address: string, route: Route, example: Example) {
  const response = await send(`http://${address}`, route, example);
  const text = await response.text();
  return { status: response.status, body: text === '' ? undefined : (JSON.parse(text) as object) };
}

/** The results, in the form of `answerOf`. */
async function inPipeline(address: string, routes: readonly Route[], prefix: string) {
  const body = JSON.stringify({ ops: routes.map((route) => pipelineOpOf(route, prefix)) });
  const response = await fetch(`http://${address}${PATHS.pipeline}`, { method: 'POST', body });
  const { results } = (await response.json()) as PipelineResponse;
  return results.map((one) => ({ status: one.status, body: 'result' in one ? one.result : one.error }));
}

/** The SDK's method has the name of the operation, and takes the example's fields in order. */
function callSdk(kv: KVClient, route: Route, prefix: string): Promise<unknown> {
  const { op: _, ...fields } = pipelineOpOf(route, prefix);
  const method = kv[route.name as NameWith<{ isOrdered: true }> & keyof KVClient].bind(kv) as (
    ...args: unknown[]
  ) => Promise<unknown>;
  // The SDK's `expire` requires a unit.
  const args = Object.values(fields).map((value) =>
    route.name === 'expire' && typeof value === 'number' ? `${value}ms` : value,
  );
  return method(...args).catch((error: unknown) => {
    if (error instanceof KVError && error.outcome === 'not-applied') return error.code;
    throw error;
  });
}

async function gatewayAt(t: ExecutionContext, address: string): Promise<string> {
  return new URL(await gatewayFor(t, [address], { timeout: PATIENCE_MS })).host;
}

test.serial('an operation on data has one answer: from leader, follower, gateway and pipeline', async (t) => {
  const { leader, follower, kv } = await cluster();
  const gateway = await gatewayAt(t, follower);
  const onData = ROUTES.filter(
    ({ rights, isKeyAccess, stream }) =>
      (rights === 'read' || rights === 'write' || isKeyAccess) && stream === undefined,
  );
  await kv.leases.grant(3_600_000, { id: String(ID) });
  for (const route of onData)
    for (const hasKey of route.isKeyAccess === true ? [true, false] : [true]) {
      const ways = [leader, follower, gateway].map((address) => (prefix: string) => {
        const example = exampleOf(route, prefix);
        // A pipeline has no such option.
        delete example.query['verbose'];
        return answerOf(address, route, example);
      });
      if (route.isOrdered === true)
        ways.push(async (prefix) => (await inPipeline(follower, [route], prefix))[0]!);
      const outcomes: unknown[] = [];
      for (const way of ways) {
        const prefix = await newPrefixFor(route, hasKey);
        const answer = await way(prefix);
        t.true(answer.status < 300 || (answer.status === 404 && !hasKey), `${route.name}: ${answer.status}`);
        outcomes.push(comparable([answer, await kv.getEntry(`${prefix}k`)], prefix));
        if (route.name === 'revokeLease') await kv.leases.grant(3_600_000, { id: String(ID) });
      }
      for (const outcome of outcomes) t.deepEqual(outcome, outcomes[0], route.name);
    }
});

test.serial('every other read is answered by leader, follower and gateway', async (t) => {
  const { leader, leaderId, follower } = await cluster();
  const addresses = [leader, follower, await gatewayAt(t, follower)];
  const reads = ROUTES.filter(
    ({ method, rights, output }) => method === 'GET' && rights !== 'read' && output !== undefined,
  );
  for (const route of reads) {
    const example = exampleOf(route);
    example.path = example.path.replace(`/members/${ID}`, `/members/${leaderId}`);
    const answers = await Promise.all(addresses.map((address) => answerOf(address, route, example)));
    const shapes = answers.map(({ status, body = {} }) => ({ status, fields: Object.keys(body) }));
    for (const shape of shapes) t.deepEqual(shape, { status: 200, fields: shapes[0]!.fields }, route.name);
  }
});

test.serial('a write whose answer is lost is applied once', async (t) => {
  const { leader, follower, kv } = await cluster();
  const proxy = await startLossyProxy(t, leader);
  const gateway = await gatewayAt(t, proxy.address);
  const behindProxy = new KVClient(proxy.address, { timeoutMs: PATIENCE_MS });
  t.teardown(() => behindProxy.close());
  // The error for a missing key would name the leader.
  await kv.set('other', '');
  const opened = await fetch(`http://${leader}${PATHS.openSession}`, { method: 'POST' });
  const { clientId } = (await opened.json()) as { clientId: string };

  for (const [seq, route] of IN_SESSION.entries()) {
    /** The key is overwritten between the attempts, so a second effect would show. */
    const check = async (
      way: string,
      path: (prefix: string) => string,
      write: (prefix: string) => Promise<unknown>,
      expected: unknown,
    ) => {
      const prefix = await newPrefixFor(route);
      let between: unknown = 'no answer was lost';
      proxy.loseAnswer(path(prefix), async () => {
        await kv.set(`${prefix}k`, '100');
        between = await kv.getEntry(`${prefix}k`);
      });
      t.deepEqual(comparable(await write(prefix), prefix), expected, `${route.name} ${way}`);
      t.deepEqual(await kv.getEntry(`${prefix}k`), between, `${route.name} ${way}`);
    };
    const undisturbed = async (write: (prefix: string) => Promise<unknown>): Promise<unknown> => {
      const prefix = await newPrefixFor(route);
      return comparable(await write(prefix), prefix);
    };
    const ownPath = (prefix: string): string => exampleOf(route, prefix).path;
    const sendTo =
      (address: string, headers = {}) =>
      (prefix: string) =>
        answerOf(address, route, { ...exampleOf(route, prefix), headers });
    const expected = await undisturbed(sendTo(leader));
    const session = { [HEADERS.session]: `${clientId}/${seq}/0` };
    const repeat = (prefix: string) =>
      sendTo(proxy.address, session)(prefix).catch(() => sendTo(follower, session)(prefix));
    await check('repeated at a follower', ownPath, repeat, expected);
    await check('through the gateway', ownPath, sendTo(gateway), expected);
    if (!ORDERED.includes(route)) continue;
    const result = await undisturbed((prefix) => callSdk(kv, route, prefix));
    await check('from the SDK', ownPath, (prefix) => callSdk(behindProxy, route, prefix), result);
    const inBatch = async (prefix: string) =>
      (await Promise.all([callSdk(behindProxy, route, prefix), behindProxy.get('other')]))[0];
    await check('in a batch of the SDK', () => PATHS.pipeline, inBatch, result);
  }
});

test.serial('operations on one key take effect in the order in which they were made', async (t) => {
  const { follower, kv } = await cluster();
  const outcomeOf = async (hasKey: boolean, run: (prefix: string) => Promise<unknown>): Promise<unknown> => {
    const prefix = await newPrefix(kv, hasKey);
    return comparable([await run(prefix), await kv.getEntry(`${prefix}k`)], prefix);
  };
  const compare = async (first: Route, second: Route, hasKey: boolean): Promise<void> => {
    const title = `${first.name}, then ${second.name}${hasKey ? '' : ', on a missing key'}`;
    const alone = async (route: Route, prefix: string) => (await inPipeline(follower, [route], prefix))[0];
    const [sdkAtOnce, sdkInTurn, together, apart] = await Promise.all([
      outcomeOf(hasKey, (prefix) => Promise.all([callSdk(kv, first, prefix), callSdk(kv, second, prefix)])),
      outcomeOf(hasKey, async (prefix) => [
        await callSdk(kv, first, prefix),
        await callSdk(kv, second, prefix),
      ]),
      outcomeOf(hasKey, (prefix) => inPipeline(follower, [first, second], prefix)),
      outcomeOf(hasKey, async (prefix) => [await alone(first, prefix), await alone(second, prefix)]),
    ]);
    t.deepEqual(sdkAtOnce, sdkInTurn, `${title}, in the SDK`);
    t.deepEqual(together, apart, `${title}, in a pipeline`);
  };
  for (const first of ORDERED)
    await Promise.all(
      ORDERED.flatMap((second) => [compare(first, second, true), compare(first, second, false)]),
    );
});

test('after a lost answer, the gateway repeats every operation but those that are at most once', async (t) => {
  const repeated = async (route: Route): Promise<void> => {
    const node = await fakeNode(t, (_, response, attempt) =>
      attempt === 1 ? response.destroy() : response.end('{}'),
    );
    const { status } = await send(await gatewayFor(t, [node.address]), route, exampleOf(route));
    t.is(status, route.retry === 'at-most-once' ? 504 : 200, route.name);
    for (const { headers } of node.requests)
      t.is('kv-session' in headers, retryFor(route, exampleOf(route).body) === 'session', route.name);
  };
  // The gateway answers these two itself.
  for (const route of ROUTES) if (route.name !== 'livez' && route.name !== 'metrics') await repeated(route);
});

test('a node that starts serves only the operations that need no cluster', async (t) => {
  const [node, absent] = await testNodes(t, 2);
  node!.start({ join: [absent!.address] });
  await node!.waitForResponse(PATHS.livez, ({ status }) => status === 200);
  const { status } = await fetch(`http://${node!.address}${PATHS.snapshot}`, { method: 'HEAD' });
  t.is(status, 503, 'even where no key is read');
  for (const route of ROUTES.filter(({ method }) => method !== 'HEAD')) {
    const text = await (await send(`http://${node!.address}`, route, exampleOf(route))).text();
    // The node can't know yet who has these rights in its cluster.
    const isRestricted = route.rights === 'admin' || route.rights === 'read-all';
    t.is(
      text.includes('"code":"no-leader"'),
      route.isServedAtStart !== true || isRestricted,
      `${route.name}: ${text.slice(0, 200)}`,
    );
  }
});

test('every operation is counted under its own path', async (t) => {
  const metrics = emptyMetrics();
  const { url } = await startNode(t, { metrics });
  const routes = ROUTES.filter(({ caseOf }) => caseOf === undefined);
  for (const route of routes)
    await (await send(url, route, { ...exampleOf(route), query: { unknown: '' } })).text();
  const text = await metrics.text();
  t.deepEqual(
    routes
      .map(({ method, path }) => `method="${method}",route="${path}"`)
      .filter((labels) => !text.includes(labels)),
    [],
  );
});
