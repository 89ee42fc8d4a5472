import test from 'ava';
import { Vitals } from '../../../server/observability/vitals.js';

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
  for (let at = 0; at < 1_000; at += 1) vitals.sample();
  t.is(vitals.since(-1).length, 450);
});
