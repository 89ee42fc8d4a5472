import test from 'ava';
import { Vitals } from '../../../server/observability/vitals.js';
import { longTest } from '../../support/size.js';

test('a sample covers the time since the previous one', (t) => {
  let [now, cpu] = [1_000_000, 0];
  const vitals = new Vitals({
    now: () => now,
    memoryBytes: () => 100,
    cpuMicroseconds: () => cpu,
    keys: () => 7,
    disk: () => ({ freeBytes: 5, dataBytes: null }),
  });
  for (let at = 0; at < 10; at += 1) vitals.recordRequest(at === 0 ? 503 : 200, 0.004);
  now += 2_000;
  cpu += 1_000_000;
  vitals.sample();
  now += 2_000;
  vitals.sample();
  const [busy, idle] = vitals.since(0);
  t.is(busy?.requestsPerSecond, 5);
  t.is(busy?.errorsPerSecond, 0.5);
  t.is(busy?.cpu, 0.5);
  t.is(busy?.p99Ms?.toFixed(1), '4.0');
  t.is(idle?.requestsPerSecond, 0);
  t.is(idle?.p99Ms, null);
  t.deepEqual(vitals.since(busy?.time ?? 0), idle === undefined ? [] : [idle]);
});

longTest('samples older than 15 minutes are merged into one a minute, and dropped after a day', (t) => {
  let now = 0;
  const vitals = new Vitals({
    now: () => now,
    memoryBytes: () => now,
    cpuMicroseconds: () => now * 250,
    keys: () => 7,
    disk: () => ({ freeBytes: null, dataBytes: null }),
  });
  const pass = (minutes: number): void => {
    for (let at = 0; at < minutes * 30; at += 1) {
      now += 2_000;
      vitals.sample();
    }
  };
  for (let at = 0; at < 120; at += 1) vitals.recordRequest(200, 0.5);
  pass(17);
  const [busy, idle, recent] = vitals.since(0);
  t.like(busy, { time: 60_000, intervalMs: 60_000, requestsPerSecond: 2, cpu: 0.25, memoryBytes: 60_000 });
  t.is(busy?.p99Ms?.toFixed(0), '500');
  t.like(idle, { time: 120_000, requestsPerSecond: 0, p50Ms: null, p99Ms: null });
  t.like(recent, { time: 122_000, intervalMs: 2_000 });
  pass(24 * 60);
  t.is(vitals.since(0).length, 1_440 + 450);
  t.is(vitals.since(0)[0]?.time, 3 * 60_000);
});
