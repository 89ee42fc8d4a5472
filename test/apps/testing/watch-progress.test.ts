/** The option `progress` of watches, subscriptions and job events, on a simulated cluster. */

import test from 'ava';
import type { WatchProgress } from 'quorumkv-client';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest } from '../../support/size.js';

interface Event {
  readonly type?: string | undefined;
  readonly cursor: string;
}

function setUp() {
  const cluster = simulateCluster({ seed: 1 });
  /** Collects events in the background, until the test closes its client. */
  const collect = <T extends Event>(events: AsyncIterable<T>, onEvent?: (event: T) => Promise<unknown>) => {
    const seen: T[] = [];
    const read = async (): Promise<void> => {
      for await (const event of events) {
        seen.push(event);
        await onEvent?.(event);
      }
    };
    read().catch(() => undefined);
    return seen;
  };
  return { cluster, kv: cluster.client(), collect };
}

const typesOf = (events: readonly Event[]): string => events.map(({ type }) => type ?? 'item').join(' ');
const isProgress = (event: Event): event is WatchProgress => event.type === 'progress';

test('progress follows the initial entries, and each revision that also wrote other keys', async (t) => {
  const { cluster, kv, collect } = setUp();
  await cluster.until(() => kv.atomic().set('a/1', '').set('a/2', '').commit());
  const options = { initial: true, progress: true, after: null };
  const all = collect(kv.watch({ prefix: 'a/' }, options));
  const one = collect(kv.watch({ key: 'a/1' }, options));
  const plain = collect(kv.watch({ prefix: 'a/' }, { initial: true }));
  await cluster.run('1s');
  const result = await cluster.until(() => kv.atomic().set('a/1', '').delete('a/2').set('b', '').commit());
  await cluster.run('1s');
  t.is(typesOf(all), 'put put progress put delete progress');
  t.is(typesOf(one), 'put progress put progress');
  t.is(typesOf(plain), 'put put put delete');
  t.true(result.ok);
  if (result.ok) for (const seen of [all, one]) t.is(seen.at(-1)?.revision, result.revision);

  // Each cursor leads to exactly the events after its own.
  const resumed = all.map(({ cursor }) =>
    collect(kv.watch({ prefix: 'a/' }, { after: cursor, progress: true })),
  );
  await cluster.until(() => kv.set('a/3', ''));
  await cluster.run('1s');
  const changesOf = (events: readonly Event[]) => events.filter((event) => !isProgress(event));
  resumed.forEach((seen, at) => t.deepEqual(changesOf(seen), changesOf(all.slice(at + 1))));
});

longTest('a watch that resumes after the last watched change of a revision gets its end', async (t) => {
  const { cluster, kv, collect } = setUp();
  const first = collect(kv.watch({ key: 'a' }));
  await cluster.until(() => kv.atomic().set('a', '').set('b', '').commit());
  await cluster.run('1s');
  const resumed = collect(kv.watch({ key: 'a' }, { after: first[0]?.cursor, progress: true }));
  await cluster.run('1s');
  t.is(typesOf(resumed), 'progress');
  t.true(Number(resumed[0]?.revision) >= Number(first[0]?.revision));
});

longTest('revisions that arrive together share progress, for up to 100 changes', async (t) => {
  const { cluster, kv, collect } = setUp();
  const { revision } = await cluster.until(() => kv.set('start', ''));
  await cluster.until(async () => {
    for (let round = 0; round < 6; round += 1) {
      const atomic = kv.atomic();
      for (let key = 0; key < 40; key += 1) atomic.set(`a/${key}`, '');
      await atomic.commit();
    }
  });
  const watch = kv.watch({ prefix: 'a/' }, { fromRevision: revision, progress: true });
  // The changes arrive while the loop handles its first event.
  const seen: Event[] = collect(watch, async () => seen.length === 1 && cluster.sleep('1s'));
  await cluster.run('3s');
  const shares = typesOf(seen)
    .split('progress')
    .map((part) => part.split('put').length - 1);
  t.true(
    shares.every((changes) => changes % 40 === 0 && changes <= 120),
    shares.join(),
  );
  t.true(shares.includes(120), shares.join());
  t.deepEqual([seen.length - shares.length + 1, seen.at(-1)?.type], [240, 'progress']);
});

longTest('a quiet watch gets progress every 15 to 30 s, also if it stores each cursor', async (t) => {
  const { cluster, kv, collect } = setUp();
  const seen = collect(kv.watch({ prefix: 'quiet/' }, { progress: true }), ({ cursor }) =>
    kv.set('cursor', cursor),
  );
  const arrivals: number[] = [];
  for (let second = 0; second < 65; second += 1) {
    await cluster.until(() => Promise.all([kv.set('busy', ''), cluster.sleep('1s')]));
    while (arrivals.length < seen.length) arrivals.push(second);
  }
  const gaps = arrivals.slice(1).map((second, at) => second - arrivals[at]!);
  t.true(gaps.length >= 2 && gaps.every((seconds) => seconds >= 14 && seconds <= 30), arrivals.join());
  t.true(seen.every(isProgress));
});

longTest('a subscription and the events of a queue yield progress too', async (t) => {
  const { cluster, kv, collect } = setUp();
  const queue = kv.queue('mail');
  const messages = collect(await cluster.until(() => kv.subscribe('news', { progress: true, after: null })));
  const ends = collect(queue.events({ progress: true, after: null }));
  await cluster.until(async () => {
    for (const id of ['a', 'b']) await queue.enqueue('', { id });
    await kv.atomic().publish('news', '1').cancel(queue, 'a').cancel(queue, 'b').set('other', '').commit();
  });
  await cluster.run('1s');
  t.deepEqual([typesOf(messages), typesOf(ends)], ['progress item progress', 'progress item item progress']);

  const resumed = ends.map(({ cursor }) => collect(queue.events({ progress: true, after: cursor })));
  await cluster.run('1s');
  t.deepEqual(resumed.map(typesOf), ['progress item item progress', 'item progress', 'progress', 'progress']);
});

test('progress must be a boolean', async (t) => {
  const { kv } = setUp();
  const [options, refusal] = [
    { progress: 'yes' as never },
    { code: 'invalid-argument', message: /progress/ },
  ];
  t.throws(() => kv.watch({ key: 'a' }, options), refusal);
  t.throws(() => kv.queue('mail').events(options), refusal);
  await t.throwsAsync(kv.subscribe('news', options), refusal);
});
