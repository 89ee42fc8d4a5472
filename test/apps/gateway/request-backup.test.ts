import test from 'ava';
import { once } from 'node:events';
import { BACKUP_SILENCE_MS } from '../../../api/backup-wait.js';
import { requestBackup } from '../../../apps/gateway/request-backup.js';
import type { Upstream } from '../../../apps/gateway/upstream.js';
import type { Channel } from '../../../client/calls/attempt.js';
import { virtualClock } from '../../server/virtual-clock.js';

function startBackup(clock: ReturnType<typeof virtualClock>, send: Upstream['send']) {
  const channel = { clock, retry: { attemptTimeoutMs: 1000 } } as unknown as Channel;
  return requestBackup({ send, destroy: () => undefined }, channel, {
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
  });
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
    const text = polls.length === 2 ? 'the error page of a proxy' : JSON.stringify({ id: 'n1', snapshot });
    return { kind: 'response', status: 200, headers: {}, body: Buffer.from(text) };
  };
  const backup = startBackup(clock, send);
  t.like(await clock.until(backup, 'the end of the wait', 2_000_000), { timedOutMs: BACKUP_SILENCE_MS });
  t.is(clock.nowMs(), grownAtMs + BACKUP_SILENCE_MS);
  t.deepEqual([...new Set(polls)], ['http://n1/livez Bearer abc', 'http://n1/status Bearer abc']);
  t.is(clock.pendingTimers, 0);
});

test('the gateway gives up on a backup from a frozen node within the time of one attempt', async (t) => {
  const clock = virtualClock(() => undefined);
  const startMs = clock.nowMs();
  const backup = startBackup(
    clock,
    ({ remainingMs, signal }) =>
      new Promise((resolve) => {
        const fail = () => resolve({ kind: 'failed', sent: true, timedOutMs: remainingMs, cause: undefined });
        clock.after(remainingMs, fail);
        (signal as AbortSignal).addEventListener('abort', fail);
      }),
  );
  t.like(await clock.until(backup, 'the end of the wait', 2_000_000), { timedOutMs: 1000 });
  t.is(clock.nowMs() - startMs, 1000);
});
