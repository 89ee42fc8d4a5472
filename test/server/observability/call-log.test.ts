import test from 'ava';
import { CallLog } from '../../../server/observability/call-log.js';
import { EventLog } from '../../../server/observability/event-log.js';

test('an event represents all calls of its kind since the last one; failures are reported sooner', (t) => {
  let now = 10_000;
  const events = new EventLog({ node: 'n1', now: () => now, onError: (error) => t.fail(String(error)) });
  const calls = new CallLog(events, 'n1', () => now);
  const call = (durationMs: number, error?: string) =>
    calls.record({ type: 'AppendEntries', to: 'n2', durationMs, ...(error !== undefined && { error }) });
  const seen = () => events.find({ limit: 100 }).map((event) => [event.calls, event.level, event.error]);
  for (let at = 0; at < 500; at += 1) call(2);
  t.deepEqual(seen(), [[1, 'info', undefined]]);
  now += 300;
  call(3, 'ECONNRESET');
  call(3, 'ECONNRESET');
  t.deepEqual(seen().slice(1), [[500, 'warning', 'ECONNRESET']]);
  now += 1_000;
  call(2);
  t.deepEqual(seen().slice(2), [[2, 'info', undefined]]);

  const [stats] = calls.stats();
  t.is(stats?.calls, 503);
  t.is(stats?.errors, 2);
  t.true((stats?.p50Ms ?? 0) >= 1.9 && (stats?.p50Ms ?? 0) <= 2.1, String(stats?.p50Ms));
  t.true((stats?.maxMs ?? 0) >= 2.9, String(stats?.maxMs));
});

test('heartbeats are counted separately', (t) => {
  const events = new EventLog({ node: 'n1', now: () => 1, onError: () => t.fail() });
  const calls = new CallLog(events, 'n1', () => 5_000);
  calls.record({ type: 'AppendEntries', to: 'n2', durationMs: 1 });
  calls.record({ type: 'AppendEntries', to: 'n2', durationMs: 1, isHeartbeat: true });
  t.deepEqual(
    calls.stats().map(({ isHeartbeat, calls: count }) => [isHeartbeat, count]),
    [
      [undefined, 1],
      [true, 1],
    ],
  );
  t.is(events.find({ limit: 10 }).length, 1);
  t.is(events.find({ limit: 10, heartbeats: true }).length, 2);
});
