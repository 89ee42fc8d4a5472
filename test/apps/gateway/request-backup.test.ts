import test from 'ava';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { PassThrough } from 'node:stream';
import { BACKUP_SILENCE_MS } from '../../../api/backup-wait.js';
import { createForwarder, type ForwardRequest } from '../../../apps/gateway/forward.js';
import { requestBackup } from '../../../apps/gateway/request-backup.js';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import { createUpstream, type Upstream } from '../../../apps/gateway/upstream.js';
import { createChannel, type Channel } from '../../../client/calls/attempt.js';
import { virtualClock } from '../../server/virtual-clock.js';
import { longTest } from '../../support/size.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { fakeNode } from './fake-node.js';

type Clock = ReturnType<typeof virtualClock>;

const REQUEST = {
  origin: 'http://n1',
  method: 'GET',
  path: '/snapshot',
  headers: { authorization: 'Bearer abc' },
  body: Buffer.alloc(0),
  slot: 0,
  isStream: true,
  remainingMs: 1000,
  phaseMs: 1000,
  signal: new AbortController().signal,
};

function startBackup(clock: Clock, send: Upstream['send']) {
  const channel = { clock, retry: { attemptTimeoutMs: 1000 } } as unknown as Channel;
  return requestBackup({ send, destroy: () => undefined }, channel, REQUEST);
}

function openChannel(endpoints: string): Channel {
  const { client } = gatewaySettings({ listen: '127.0.0.1:0', endpoints }, {}, '/nowhere');
  return createChannel({ ...client, retry: { ...client.retry, attemptTimeoutMs: WAIT_MS } });
}

/** A node on the virtual clock, whose snapshot takes two minutes. */
function simulateNode(clock: Clock, { answerMs = 0, frozenAtMs = Infinity }) {
  const download = Object.assign(new PassThrough(), { headers: {}, socket: { bytesRead: 0 } });
  download.on('error', () => undefined);
  const send: Upstream['send'] = ({ path, remainingMs, signal }) =>
    new Promise((resolve) => {
      const stopListening = (): void => signal.removeEventListener('abort', fail);
      const fail = (): void => {
        stopListening();
        resolve({ kind: 'failed', sent: true, timedOutMs: remainingMs, cause: undefined });
      };
      clock.after(remainingMs, fail);
      signal.addEventListener('abort', fail);
      clock.after(path === '/snapshot' ? 120_000 : answerMs, () => {
        if (clock.nowMs() >= frozenAtMs) return;
        stopListening();
        const response = download as unknown as IncomingMessage;
        if (path === '/snapshot') resolve({ kind: 'streaming', response, headers: {}, received: [] });
        else resolve({ kind: 'response', status: 200, headers: {}, body: Buffer.from('{}') });
      });
    });
  return { send, download };
}

test('the gateway waits for a backup while its snapshot grows, and no longer', async (t) => {
  const clock = virtualClock(() => undefined);
  const grownAtMs = clock.nowMs() + 700_000;
  const polls: string[] = [];
  const send: Upstream['send'] = async ({ origin, path, headers, signal }) => {
    if (path === '/snapshot') {
      await once(signal as AbortSignal, 'abort');
      return { kind: 'failed', sent: true, timedOutMs: undefined, cause: undefined };
    }
    polls.push(`${origin}${path} ${String(headers.authorization)}`);
    const snapshot = { phase: 'making', bytes: Math.min(clock.nowMs(), grownAtMs) };
    const text =
      clock.nowMs() === 10_000 ? 'the error page of a proxy' : JSON.stringify({ id: 'n1', snapshot });
    return { kind: 'response', status: 200, headers: {}, body: Buffer.from(text) };
  };
  const backup = startBackup(clock, send);
  t.like(await clock.until(backup, 'the end of the wait', 2_000_000), { timedOutMs: BACKUP_SILENCE_MS });
  t.is(clock.nowMs(), grownAtMs + BACKUP_SILENCE_MS);
  t.deepEqual([...new Set(polls)], ['http://n1/livez Bearer abc', 'http://n1/status Bearer abc']);
  t.is(clock.pendingTimers, 0);
});

test('the gateway gets a backup from a node that answers slowly', async (t) => {
  for (const answerMs of [4000, 20_000]) {
    const clock = virtualClock(() => undefined);
    const backup = startBackup(clock, simulateNode(clock, { answerMs }).send);
    t.like(await clock.until(backup, 'the backup', 2_000_000), { kind: 'streaming' });
  }
});

test('the gateway gives up on a backup about 30 s after its node has frozen', async (t) => {
  for (const frozenAtMs of [0, 61_000]) {
    const clock = virtualClock(() => undefined);
    const backup = startBackup(clock, simulateNode(clock, { frozenAtMs }).send);
    t.like(await clock.until(backup, 'the end of the wait', 2_000_000), { timedOutMs: 30_000 });
    t.true(Math.abs(clock.nowMs() - frozenAtMs - 30_000) <= 5000);
  }
});

test('the gateway ends the download of a backup only when neither data nor answers arrive', async (t) => {
  const clock = virtualClock(() => undefined);
  const { send, download } = simulateNode(clock, { frozenAtMs: 200_000 });
  await clock.until(startBackup(clock, send), 'the backup', 2_000_000);
  await clock.run(80_000);
  for (let step = 0; step < 4; step += 1) {
    download.socket.bytesRead += 1;
    await clock.run(20_000);
  }
  t.false(download.destroyed);
  await clock.run(15_000);
  t.true(download.destroyed);
});

test('the gateway takes a backup from a second node if the first is frozen, and asks no third', async (t) => {
  for (const [frozenAtMs, expected] of [
    [Infinity, 'streaming'],
    [0, 'problem'],
  ] as const) {
    const clock = virtualClock(() => undefined);
    const channel = { ...openChannel('n1:1,n2:1,n3:1'), clock } as unknown as Channel;
    const asked = new Set<string>();
    const send: Upstream['send'] = (request) => {
      asked.add(request.origin);
      return simulateNode(clock, { frozenAtMs: asked.size === 1 ? 0 : frozenAtMs }).send(request);
    };
    const forward = createForwarder(channel, { send, destroy: () => undefined }, () => undefined);
    const kind = { route: 'any', retry: 'read', isStream: true, isBackup: true } as ForwardRequest['kind'];
    const { origin: _, ...request } = REQUEST;
    const reply = forward({
      ...request,
      kind,
      listKeys: () => [],
      timeoutMs: 10_000,
      callerTimeoutMs: Infinity,
    });
    t.like(await clock.until(reply, 'the reply', 2_000_000), { kind: expected });
    t.is(asked.size, 2);
  }
});

longTest('a backup and its checks do not wait behind 256 slow calls of the same user', async (t) => {
  const node = await fakeNode(t, () => undefined);
  const channel = openChannel(node.address);
  const upstream = createUpstream(undefined, channel.identity);
  t.teardown(() => {
    upstream.destroy();
    channel.transport.destroy();
  });
  const request = {
    ...REQUEST,
    origin: `http://${node.address}`,
    remainingMs: 3 * WAIT_MS,
    phaseMs: 3 * WAIT_MS,
  };
  for (let count = 0; count < 256; count += 1)
    void upstream.send({ ...request, path: '/get', isStream: false, signal: new AbortController().signal });
  await waitFor('the slow calls', () => node.requests.length === 256);
  const clock = virtualClock(() => undefined);
  void requestBackup(upstream, { ...channel, clock } as unknown as Channel, request);
  await clock.run(11_000);
  await waitFor('the backup and its checks', () => node.requests.length === 260);
  t.deepEqual(
    node.requests
      .slice(256)
      .map(({ url }) => url)
      .sort(),
    ['/livez', '/livez', '/snapshot', '/status'],
  );
});
