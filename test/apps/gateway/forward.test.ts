import test from 'ava';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { pino } from 'pino';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { startGateway } from '../../../apps/gateway/gateway.js';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import { MIB, sendThenRead } from '../../server/http/harness.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';
import { fakeNode, gatewayFor, problem } from './fake-node.js';

const OK = '{"success":true}';
const post = (url: string, body = '{}') => fetch(url, { method: 'POST', body });

test("a request is forwarded with its credentials and the client's address", async (t) => {
  const node = await fakeNode(t, (_, response) => response.writeHead(200, { 'kv-revision': '7' }).end(OK));
  const url = await gatewayFor(t, [node.address]);
  const response = await fetch(`${url}/kv/a%2Fb?x=1`, {
    method: 'PUT',
    headers: { authorization: 'Bearer abc', 'x-forwarded-for': '10.1.1.1', 'if-match': '"3"' },
    body: '{"value":"ä"}',
  });
  t.is(response.headers.get('kv-revision'), '7');
  t.is(await response.text(), OK);
  const [forwarded] = node.requests;
  t.like(forwarded, { method: 'PUT', url: '/kv/a%2Fb?x=1', body: '{"value":"ä"}' });
  t.like(forwarded!.headers, {
    authorization: 'Bearer abc',
    'if-match': '"3"',
    'x-forwarded-for': '10.1.1.1, 127.0.0.1',
    'kv-session': '1/0/0',
  });
});

test('an address in use is refused with the remedy', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end(OK));
  const settings = gatewaySettings({ listen: node.address, endpoints: '127.0.0.1:1' }, {}, '/nowhere');
  await t.throwsAsync(startGateway(settings, pino({ level: 'silent' })), {
    message: `can't listen on ${node.address}: another process is listening on it; stop that process, or use a different address`,
  });
});

test('dots in a path are part of the key, and forwarded unchanged', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end(OK));
  const { hostname, port } = new URL(await gatewayFor(t, [node.address]));
  const paths = ['/kv/a/../b', '/kv/a/%2e%2e/b?consistency=stale', '/kv/./c'];
  for (const path of paths) {
    const sent = request({ hostname, port, path }).end();
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    response.resume();
  }
  t.deepEqual(
    node.requests.map(({ url }) => url),
    paths,
  );
});

test('a write whose answer is lost is retried with its sequence number', async (t) => {
  const node = await fakeNode(t, (_, response, attempt) => {
    if (attempt === 1) response.destroy();
    else response.end(OK);
  });
  t.is((await post(`${await gatewayFor(t, [node.address])}/set`)).status, 200);
  t.deepEqual(
    node.requests.map(({ headers }) => headers['kv-session']),
    ['1/0/0', '1/0/0'],
  );
});

test('a write without a sequence number is retried only if it was certainly not applied', async (t) => {
  const lost = await fakeNode(t, (_, response) => response.destroy());
  const answer = await post(`${await gatewayFor(t, [lost.address])}/pipeline`);
  t.is(answer.status, 504);
  t.like(await answer.json(), { code: 'timeout', outcome: 'unknown' });
  t.is(lost.requests.length, 1);

  const refusing = await fakeNode(t, (_, response, attempt) => {
    if (attempt === 1) problem(response, 503, 'no-leader', 'not-applied');
    else response.end(OK);
  });
  t.is((await post(`${await gatewayFor(t, [refusing.address])}/pipeline`)).status, 200);
  t.is(refusing.requests.length, 2);
});

test('a write whose condition is checked by the node has no sequence number, and is not retried', async (t) => {
  const node = await fakeNode(t, (_, response) => response.destroy());
  const url = `${await gatewayFor(t, [node.address])}/kv/a`;
  for (const headers of [{ 'if-match': '"3", "5"' }, { 'if-none-match': '"3"' }])
    t.is((await fetch(url, { method: 'PUT', headers, body: '{"value":"v"}' })).status, 504);
  t.deepEqual(
    node.requests.map((forwarded) => forwarded.headers['kv-session']),
    [undefined, undefined],
  );
});

test('if nodes require a token that the gateway lacks, writes have no sequence number', async (t) => {
  const node = await fakeNode(t, (_, response) => response.destroy(), false);
  const url = await gatewayFor(t, [node.address]);
  t.is((await post(`${url}/set`)).status, 504);
  t.deepEqual(
    node.requests.map(({ headers }) => headers['kv-session']),
    [undefined],
  );
});

test('an expired session is replaced, unless an earlier attempt may have been applied', async (t) => {
  const node = await fakeNode(t, (_, response, attempt) => {
    if (attempt === 1) problem(response, 409, 'session-expired', 'unknown');
    else response.end(OK);
  });
  t.is((await post(`${await gatewayFor(t, [node.address])}/set`)).status, 200);
  t.deepEqual(
    node.requests.map(({ headers }) => headers['kv-session']),
    ['1/0/0', '2/0/0'],
  );
  const uncertain = await fakeNode(t, (_, response, attempt) => {
    if (attempt === 1) response.destroy();
    else problem(response, 409, 'session-expired', 'not-applied');
  });
  const answer = await post(`${await gatewayFor(t, [uncertain.address])}/set`);
  t.is(answer.status, 409);
  t.like(await answer.json(), { code: 'session-expired', outcome: 'unknown' });
  t.is(uncertain.requests.length, 2);
});

test('reads are retried on another node if one is down, and on the leader that a node names', async (t) => {
  const [down = ''] = await freeAddresses(1);
  const leader = await fakeNode(t, (_, response) => response.end('{"value":"1"}'));
  const follower = await fakeNode(t, (_, response) => {
    response.writeHead(307, { location: `http://${leader.address}/get?key=a` }).end('{}');
  });
  const url = await gatewayFor(t, [down, follower.address]);
  t.is(await (await fetch(`${url}/get?key=a`)).text(), '{"value":"1"}');
  t.is(await (await fetch(`${url}/get?key=a`)).text(), '{"value":"1"}');
  t.is(follower.requests.length, 1);
});

test('a final answer of a node is passed on unchanged', async (t) => {
  const node = await fakeNode(t, (_, response) => problem(response, 404, 'key-not-found', 'not-applied'));
  const url = await gatewayFor(t, [node.address]);
  const answer = await fetch(`${url}/get?key=a`);
  t.is(answer.status, 404);
  t.like(await answer.json(), { detail: 'from the fake node' });
  t.is((await fetch(`${url}/get?key=a`, { method: 'HEAD' })).status, 404);
});

test('no node answers: an error in time that names the nodes', async (t) => {
  const [down = ''] = await freeAddresses(1);
  const answer = await post(`${await gatewayFor(t, [down], { timeout: 300 })}/set`);
  t.is(answer.status, 503);
  t.is(answer.headers.get('retry-after'), '1');
  const { code, outcome, detail } = (await answer.json()) as Record<string, string>;
  t.deepEqual([code, outcome], ['no-leader', 'not-applied']);
  t.true(detail!.includes(down), detail);
});

test('event streams are forwarded as they arrive, and closed with the client', async (t) => {
  let ended: () => void = () => undefined;
  const end = new Promise<void>((resolve) => (ended = resolve));
  const node = await fakeNode(t, (_, response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write('id: 1\n\n');
    response.once('close', ended);
  });
  const stop = new AbortController();
  const url = await gatewayFor(t, [node.address]);
  const headers = { accept: 'text/event-stream' };
  for (const path of ['/events', '/watch?prefix=']) {
    const response = await fetch(url + path, { signal: stop.signal, headers });
    const chunks = (response.body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
    const first = await chunks.next();
    t.is(new TextDecoder().decode(first.value as Uint8Array), 'id: 1\n\n');
  }
  stop.abort();
  await end;
});

longTest('answers around the size from which they are streamed arrive whole', async (t) => {
  const node = await fakeNode(t, ({ url }, response) => response.end('v'.repeat(Number(url.split('=')[1]))));
  const url = await gatewayFor(t, [node.address]);
  for (const bytes of [0, 256 * 1024, 256 * 1024 + 1, 4 * 1024 * 1024])
    t.is((await (await fetch(`${url}/get?key=${bytes}`)).text()).length, bytes);
});

test('a read whose answer breaks off is retried', async (t) => {
  const node = await fakeNode(t, (_request, response, attempt) => {
    if (attempt > 1) response.end('whole');
    else response.writeHead(200, { 'content-length': 5 }).write('wh', () => response.destroy());
  });
  const url = await gatewayFor(t, [node.address]);
  t.is(await (await fetch(`${url}/get?key=k`)).text(), 'whole');
});

longTest('requests that the gateway answers itself', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end(OK));
  const url = await gatewayFor(t, [node.address], { bodyBytes: 10 });
  const long = await post(`${url}/set`, 'x'.repeat(11));
  t.is(long.status, 413);
  t.like(await long.json(), { code: 'too-large', outcome: 'not-applied' });
  const longer = await sendThenRead(t, Number(new URL(url).port), '/kv/a', 20 * MIB);
  t.true(longer.startsWith('HTTP/1.1 413 '));
  t.is((await post(`${url}/rpc`)).status, 404);
  t.is((await fetch(`${url}/livez`)).status, 200);
  t.regex(await (await fetch(`${url}/metrics`)).text(), /quorumkv_gateway_request_duration_seconds_count/);
  const bad = await new Promise<number | undefined>((resolve, reject) => {
    const { port } = new URL(url);
    request({ host: '127.0.0.1', port, path: 'http://[' }, ({ statusCode }) => resolve(statusCode))
      .on('error', reject)
      .end();
  });
  t.is(bad, 400);
  t.deepEqual(node.requests, []);
});

test('a page of any origin can probe the gateway, but cannot read its metrics', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end(OK));
  const url = await gatewayFor(t, [node.address]);
  const headers = { origin: 'https://app.example.com' };
  for (const method of ['GET', 'OPTIONS']) {
    const response = await fetch(`${url}/livez`, { method, headers });
    t.is(response.status, 200);
    t.is(response.headers.get('access-control-allow-origin'), '*');
    t.is(response.headers.get('access-control-allow-headers'), '*');
  }
  t.false((await fetch(`${url}/metrics`, { headers })).headers.has('access-control-allow-origin'));
});

test('a keep-alive whose answer is lost is retried', async (t) => {
  const node = await fakeNode(t, (_, response, attempt) => {
    if (attempt === 1) response.destroy();
    else response.end(OK);
  });
  t.is((await post(`${await gatewayFor(t, [node.address])}/leases/7/keep-alive`, '')).status, 200);
  t.deepEqual(
    node.requests.map(({ headers }) => headers['kv-session']),
    [undefined, undefined],
  );
});

test('a keep-alive does not wait for a node that hangs', async (t) => {
  const node = await fakeNode(t, (_, response, attempt) => {
    if (attempt > 1) response.end(OK);
  });
  const url = await gatewayFor(t, [node.address], { attemptTimeoutMs: 200 });
  t.is((await post(`${url}/leases/7/keep-alive`, '')).status, 200);
});

test('a transaction gets a sequence number only if it may write', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end(OK));
  const url = `${await gatewayFor(t, [node.address])}/txn`;
  const hasNumber = async (body: string): Promise<boolean> => {
    await post(url, body);
    return node.requests.at(-1)?.headers['kv-session'] !== undefined;
  };
  const [get, remove] = ['{"op":"get","key":"set"}', '{"op":"delete","key":"get"}'];
  t.false(await hasNumber(`{"then":[${get}],"else":[${get}]}`));
  t.false(await hasNumber(`{"ops":[${Array(1000).fill(get).join()}]}`));
  t.true(await hasNumber(`{"then":[${get}],"else":[${remove}]}`));
  t.true(await hasNumber(`{"ops":[${get},${remove}]}`));
  for (const unclear of ['{"ops":[null]}', '{"ops":{}}', '{"ops":[', 'null', `[${'[],'.repeat(100_000)}0]`])
    t.true(await hasNumber(unclear), unclear.slice(0, 20));
});

test('a wait for jobs may last longer than the timeouts of the gateway', async (t) => {
  const node = await fakeNode(t, (_, response) => void setTimeout(() => response.end('{"ready":true}'), 300));
  const url = await gatewayFor(t, [node.address], { timeout: 100, attemptTimeoutMs: 100 });
  // A busy machine may not connect in 100 ms. A wait that is cut short never succeeds.
  const answer = await waitFor('an answer of the node', async () => {
    const response = await fetch(`${url}/queue/wait?key=queues/q/&waitMs=60000`);
    return response.ok && response.json();
  });
  t.deepEqual(answer, { ready: true });
});

test('a watch that the history of one node lacks goes to another', async (t) => {
  let askAnotherNode = true;
  const short = await fakeNode(t, (_, response) =>
    response
      .writeHead(410, { 'content-type': 'application/problem+json' })
      .end(JSON.stringify({ code: 'revision-compacted', outcome: 'not-applied', askAnotherNode })),
  );
  const long = await fakeNode(t, (_, response) =>
    response.writeHead(200, { 'content-type': 'text/event-stream' }).end('id: 1\n\n'),
  );
  const url = `${await gatewayFor(t, [short.address, long.address])}/watch?key=k&fromRevision=1`;
  // The nodes take turns, so one of the two requests begins at the short history.
  for (let turn = 0; turn < 2; turn += 1) t.is(await (await fetch(url)).text(), 'id: 1\n\n');
  t.true(short.requests.length > 0);
  long.close();
  askAnotherNode = false;
  t.like(await (await fetch(url)).json(), { code: 'revision-compacted' });
});

test('a short history is reported, and not the failure of the node that was asked after it', async (t) => {
  const refuse = (status: number, problem: object) =>
    fakeNode(t, (_, response) =>
      response
        .writeHead(status, { 'content-type': 'application/problem+json' })
        .end(JSON.stringify({ outcome: 'not-applied', ...problem })),
    );
  const short = await refuse(410, { code: 'revision-compacted', askAnotherNode: true });
  const joining = await refuse(503, { code: 'no-quorum', retryable: true });
  const url = await gatewayFor(t, [short.address, joining.address], { timeout: 500 });
  // On a busy machine, the time may be over before both nodes were asked.
  const answer = await waitFor('a request that both nodes got', async () => {
    const before = [short, joining].map(({ requests }) => requests.length);
    const body: unknown = await (await fetch(`${url}/get?key=k&revision=1`)).json();
    return [short, joining].every(({ requests }, at) => requests.length > before[at]! + 1) && body;
  });
  t.like(answer, { code: 'revision-compacted' });
});

test('a node is told how long the client still waits, or else how long the gateway does', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end(OK));
  const url = await gatewayFor(t, [node.address], { attemptTimeoutMs: 20_000, timeout: 60_000 });
  const ask = (headers: Record<string, string>) => fetch(`${url}/get?key=k`, { headers });
  await ask({ 'kv-timeout': '500' });
  await ask({});
  const [stated, own] = node.requests.map(({ headers }) => Number(headers['kv-timeout']));
  t.true(stated! <= 500);
  t.is(own, 20_000);
  t.is((await ask({ 'kv-timeout': 'soon' })).status, 400);
});

test('the gateway waits for a limit only as long as its client does', async (t) => {
  const node = await fakeNode(t, (_, response) => {
    const body = { code: 'rate-limited', retryable: true, field: 'limits.operationsPerSecond' };
    response.writeHead(429, { 'retry-after': '1' }).end(JSON.stringify(body));
  });
  const url = await gatewayFor(t, [node.address]);
  t.is((await fetch(`${url}/get?key=k`, { headers: { 'kv-timeout': '500' } })).status, 429);
  t.is(node.requests.length, 1);
});

test('a backup may take longer than the time limit of other requests', async (t) => {
  let answer: (() => void) | undefined;
  const node = await fakeNode(t, ({ url }, response) => {
    if (url === '/livez') response.end();
    if (url === '/snapshot') answer = () => response.end('the backup');
  });
  const url = await gatewayFor(t, [node.address], { timeout: 100 });
  const backup = fetch(`${url}/snapshot`);
  await waitFor('the request for the backup', () => answer !== undefined);
  t.false((await fetch(`${url}/kv/later`)).ok);
  answer!();
  t.is(await (await backup).text(), 'the backup');
});

test("a gateway that can't open a session does not repeat a change of a lease or a queue", async (t) => {
  const node = await fakeNode(t, (_, response) => response.destroy(), false);
  const url = await gatewayFor(t, [node.address]);
  const requests = [
    ['DELETE', '/leases/7', null],
    ['POST', '/queue/configure', '{"key":"queues/q/","paused":true}'],
  ] as const;
  for (const [method, path, body] of requests) t.is((await fetch(url + path, { method, body })).status, 504);
  t.is(node.requests.length, requests.length);
});
