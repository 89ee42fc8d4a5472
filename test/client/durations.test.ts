/** Durations and sizes with units, in the options of the SDK. */

import test from 'ava';
import { InvalidArgumentError } from 'quorumkv-client';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

test('every duration and size may be a string with a unit', async (t) => {
  const { address, seen } = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, address, { timeoutMs: '1m', retry: { attemptTimeoutMs: '30 seconds' } });
  await kv.set('a', '1', { ttlMs: '1h30m', timeoutMs: '2m' });
  await kv.increment('b', 1, { ttlMs: '7 days' });
  await kv.atomic().set('c', '1', { ttlMs: '2w' }).commit();
  await kv.auth.setQuota('q/', { bytesMax: '512Mi' });
  t.is(await kv.leases.keepAlive(await kv.leases.grant('90s'), { ttlLeftMs: '1m' }), 90_000);
  t.is(seen.at(-1)?.query.get('ttlLeftMs'), '60000');
  const sent = JSON.stringify(seen.map(({ body }) => body));
  for (const amount of [5_400_000, 604_800_000, 1_209_600_000, 2 ** 29, 90_000])
    t.regex(sent, new RegExp(`:${amount}\\b`));

  await (await kv.lock('lock', { ttlMs: '1m', waitMs: '0s' })).release();
  const watch = kv.watch({ key: 'a' }, { initial: true, timeoutMs: '1m' });
  t.like(await watch.next(), { value: { key: 'a' } });
  await watch.return?.();
  await t.throwsAsync(kv.set('a', '1', { ttlMs: '3M' }), {
    instanceOf: InvalidArgumentError,
    message: /^ttlMs: "3M" could mean minutes or months/,
  });
});

test('no duration accepts a timestamp, but any length may be given with a unit', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const ms = Date.now() + 60_000;
  const queue = kv.queue('q');
  const calls: (() => unknown)[] = [
    () => kv.set('a', '1', { ttlMs: ms }),
    () => kv.update('a', () => '1', { ttlMs: ms }),
    () => kv.increment('a', 1, { ttlMs: ms }),
    () => kv.atomic().set('a', '1', { ttlMs: ms }).commit(),
    () => kv.transaction({ then: [{ op: 'expire', key: 'a', ttlMs: ms }] }),
    () => kv.leases.grant(ms),
    () => queue.enqueue('1', { delayMs: ms }),
    () => queue.enqueue('1', { keepResultMs: ms }),
    () => kv.queue('q', { keepIdMs: ms }),
  ];
  for (const call of calls)
    await t.throwsAsync(Promise.resolve().then(call), { message: /looks like a timestamp/ }, String(call));
  t.is(await kv.count(), 0);
  await kv.set('a', '1', { ttlMs: `${ms}ms` });
  await kv.set('a', '1', { ttlMs: 100 * 365 * 86_400_000 });
  await kv.queue('q', { keepIdMs: `${ms}ms` }).enqueue('1');
});
