/** One host name with the addresses of several nodes. */

import dns, { type LookupAddress } from 'node:dns';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type LookupFunction, Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { createServer as createTlsServer, type TlsOptions } from 'node:tls';
import type { ExecutionContext } from 'ava';
import { KEEPALIVE_COMMENTS } from '../../api/watch-stream.js';
import { getFromAny } from '../../apps/cli/http.js';
import { fakeNode, gatewayFor } from '../apps/gateway/fake-node.js';
import { certificates } from '../support/certificates.js';
import { onLinux } from '../support/needs.js';
import { waitFor } from '../support/wait-for.js';
import { QUICK } from './helpers.js';
import { found, hung, ok, problem, scripted, type Step, written } from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';

// Only Linux has more than one loopback address by default.
const test = onLinux.serial;

const NAME = 'kv.test';
const OPTIONS = { discovery: false, retry: { ...QUICK, attemptTimeoutMs: 3000 } };

/** The process remembers failed addresses, so each test gets new ones. */
let addressCount = 0;

/** Gives `NAME` one address for each target, and forwards its connections there. */
async function startName(t: ExecutionContext, targets: readonly string[], tls?: TlsOptions) {
  const addresses: LookupAddress[] = [];
  let port = 0;
  for (const target of targets) {
    const forward = (socket: Socket): void => {
      const upstream = connect(Number(target.split(':')[1]), '127.0.0.1');
      for (const one of [socket, upstream])
        one.on('error', () => undefined).on('close', () => [socket.destroy(), upstream.destroy()]);
      socket.pipe(upstream).pipe(socket);
    };
    addressCount += 1;
    const address = `127.1.0.${addressCount}`;
    const server = (tls === undefined ? createServer(forward) : createTlsServer(tls, forward)).listen(
      port,
      address,
    );
    t.teardown(() => void server.close());
    await once(server, 'listening');
    ({ port } = server.address() as AddressInfo);
    addresses.push({ address, family: 4 });
  }
  const { lookup } = dns;
  const fake = (host: string, options: object, done: (error: null, all: LookupAddress[]) => void): void => {
    if (host === NAME) void setImmediate().then(() => done(null, addresses));
    else Reflect.apply(lookup, dns, [host, options, done]);
  };
  Object.assign(dns, { lookup: fake });
  t.teardown(() => void Object.assign(dns, { lookup }));
  return `${NAME}:${port}`;
}

for (const fastPath of [false, true]) {
  const by = fastPath ? 'by the fast path' : 'by got';

  test(`${by}, calls leave a frozen address and its idle connections`, async (t) => {
    const [frozen, healthy] = [await scripted(t, found()), await scripted(t, found('other'))];
    const endpoint = await startName(t, [frozen.address, healthy.address]);
    const { kv, advance } = clientWithStoppedClock(t, endpoint, { ...OPTIONS, fastPath });
    await Promise.all([kv.get('a'), kv.get('b'), kv.get('c')]);
    t.is(frozen.connections(), 3);
    frozen.script(hung);
    const read = kv.get('a');
    await frozen.arrived(4);
    advance(3000);
    t.is(await Promise.race([read, frozen.arrived(5)]), 'other');
    t.deepEqual(await Promise.all([kv.get('b'), kv.get('c')]), ['other', 'other']);
  });

  test(`${by}, the certificate of another address is checked against the name`, async (t) => {
    for (const host of [NAME, 'other.test']) {
      const { ca, certFile, keyFile } = await certificates(t, { hosts: [host] });
      const [cutOff, healthy] = [await scripted(t, problem('no-leader')), await scripted(t, found())];
      const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
      const endpoint = await startName(t, [cutOff.address, healthy.address], tls);
      const retry = { ...OPTIONS.retry, attemptsMax: 2 };
      const { kv } = clientWithStoppedClock(t, endpoint, { ...OPTIONS, fastPath, retry, tls: { ca } });
      if (host === NAME) t.is(await kv.get('k'), 'v');
      else await t.throwsAsync(kv.get('k'), { message: /kv\.test\. is not in the cert's altnames/ });
    }
  });
}

test('the renewal of a short lease tries another address while the first is silent', async (t) => {
  const frozen = await scripted(t, ok({ id: '7' }, { status: 201 }), hung);
  const healthy = await scripted(t, ok({ ttlMs: 5000 }));
  const endpoint = await startName(t, [frozen.address, healthy.address]);
  const { kv, advance } = clientWithStoppedClock(t, endpoint, OPTIONS);
  await kv.lease({ ttlMs: 5000 });
  advance(1700);
  await frozen.arrived(2);
  advance(1500);
  await Promise.race([healthy.arrived(1), frozen.arrived(3)]);
  t.deepEqual(
    healthy.seen.map(({ path }) => path),
    [frozen.seen[1]!.path],
  );
});

test('an address that answered 503 gets connections again after a few seconds', async (t) => {
  const first = await scripted(t, problem('no-leader'), found('first'));
  const endpoint = await startName(t, [first.address, (await scripted(t, found('second'))).address]);
  const readAnew = () => clientWithStoppedClock(t, endpoint, OPTIONS).kv.get('k');
  t.deepEqual([await readAnew(), await readAnew()], ['second', 'second']);
  const now = performance.now.bind(performance);
  performance.now = () => now() + 5000;
  t.teardown(() => void (performance.now = now));
  t.is(await readAnew(), 'first');
});

test('a distant client leaves the last address of a name if that is frozen', async (t) => {
  const [healthy, frozen] = [await scripted(t, found()), await scripted(t, hung)];
  const endpoint = await startName(t, [healthy.address, frozen.address]);
  // With a round trip above 250 ms, Node.js gives up on every address but the last.
  const connectSocket = Reflect.get(Socket.prototype, 'connect');
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
    const options = args.flat()[0] as { lookup?: LookupFunction };
    const { lookup } = options;
    if (lookup !== undefined)
      options.lookup = (host, given, done) =>
        lookup(host, given, (error, all) => done(error, (all as LookupAddress[]).slice(-1)));
    return Reflect.apply(connectSocket, this, args) as Socket;
  };
  t.teardown(() => void (Socket.prototype.connect = connectSocket));
  const { kv, advance } = clientWithStoppedClock(t, endpoint, OPTIONS);
  const read = kv.get('k');
  await frozen.arrived(1);
  advance(3000);
  t.is(await Promise.race([read, frozen.arrived(2)]), 'v');
});

test('a cancelled call does not count against an address that answers others', async (t) => {
  const [first, second] = [await scripted(t, hung, written()), await scripted(t, written())];
  const endpoint = await startName(t, [first.address, second.address]);
  const { kv } = clientWithStoppedClock(t, endpoint, OPTIONS);
  const stop = new AbortController();
  const cancelled = t.throwsAsync(kv.get('a', { signal: stop.signal }));
  await first.arrived(1);
  await kv.set('b', 'v');
  stop.abort();
  await cancelled;
  await Promise.all([kv.set('b', 'v'), kv.set('c', 'v')]);
  t.is(second.connections(), 0);
});

test('a watch leaves an address that has gone silent', async (t) => {
  const stream =
    (text: string): Step =>
    (response) =>
      void response.writeHead(200, { 'content-type': 'text/event-stream' }).write(text);
  const put = (revision: number): string =>
    `event: put\nid: ${revision}.1\ndata: {"key":"k","value":"v","revision":"${revision}"}\n\n`;
  const frozen = await scripted(t, stream(`: ${KEEPALIVE_COMMENTS.leader}\n\n${put(7)}`), hung);
  const healthy = await scripted(t, stream(put(8)));
  const endpoint = await startName(t, [frozen.address, healthy.address]);
  const { kv, advance } = clientWithStoppedClock(t, endpoint, OPTIONS);
  const events = kv.watch({ key: 'k' }, { fromRevision: '7' })[Symbol.asyncIterator]();
  await events.next();
  const next = events.next();
  await setImmediate();
  advance(5100);
  t.like(await Promise.race([next, frozen.arrived(2)]), { value: { revision: '8' } });
});

test('the gateway leaves a frozen address', async (t) => {
  const frozen = await fakeNode(t, () => undefined);
  const healthy = await fakeNode(t, (_, response) => void response.end('{}'));
  const endpoint = await startName(t, [frozen.address, healthy.address]);
  const gateway = await gatewayFor(t, [endpoint], { attemptTimeoutMs: 800 });
  const response = fetch(`${gateway}/get?key=a`);
  await waitFor('a second attempt', () => frozen.requests.length + healthy.requests.length >= 2);
  t.true(healthy.requests.length > 0);
  t.is((await response).status, 200);
});

test('kv leaves a frozen address for requests that bypass the SDK', async (t) => {
  const [frozen, healthy] = [await scripted(t, hung), await scripted(t, ok({ events: [] }))];
  const endpoints = [await startName(t, [frozen.address, healthy.address])];
  const access = { fastPath: true, auth: undefined, tls: undefined };
  const context = { endpoints, access, timeoutMs: 4000, signal: AbortSignal.any([]) };
  t.deepEqual(await getFromAny(context, '/events'), { events: [] });
});
