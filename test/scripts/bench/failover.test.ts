/** The figures and tables of `npm run bench -- failover`. */

import test from 'ava';
import { FAULTS } from '../../../scripts/bench/failover/faults.js';
import { calculateFigures, formatTables, type TimedCall } from '../../../scripts/bench/failover/figures.js';
import { quoteHeadlines } from '../../../scripts/bench/report/headlines.js';

function write(startMs: number, endMs: number, eventMs = endMs): TimedCall {
  return { operation: 'set', startMs, endMs, eventMs, hasSucceeded: true };
}

test('only a successful write ends a gap, and calls before the fault do not count', (t) => {
  const calls: TimedCall[] = [
    write(0, 4000),
    write(5000, 7500),
    { operation: 'get', startMs: 6000, endMs: 6010, hasSucceeded: true },
    { operation: 'set', startMs: 6100, endMs: 6110, hasSucceeded: false },
    write(6900, 7000, 7300),
  ];
  t.deepEqual(calculateFigures(calls, 5000, 8000), {
    gapMs: 2000,
    slowCalls: 2,
    medianWriteMs: 100,
    watchDelayMs: 300,
  });
});

test('calls and events that never arrive count until the end of the trial', (t) => {
  const pending: TimedCall = { operation: 'set', startMs: 100 };
  t.deepEqual(calculateFigures([pending], 0, 6000), {
    gapMs: 6000,
    slowCalls: 1,
    medianWriteMs: 5900,
    watchDelayMs: 6000,
  });
  const undelivered = { ...pending, endMs: 200, hasSucceeded: true };
  t.like(calculateFigures([undelivered], 0, 6000), { gapMs: 5800, slowCalls: 0, watchDelayMs: 5800 });
});

test('the tables show medians with their range, and the README quotes the gaps', (t) => {
  const rounds = (...times: number[]) =>
    times.map((ms) => ({ gapMs: ms, slowCalls: ms / 100, medianWriteMs: ms / 10, watchDelayMs: 2 * ms }));
  const lines = formatTables(
    FAULTS.map((fault) => ({ fault, quorumkv: rounds(900, 300, 400), etcd: rounds(1500, 1501, 1502) })),
  );
  for (const line of [
    '| the leader is killed | 0.4 s (0.3 to 0.9) | 1.5 s | 4 (3 to 9) | 15 |',
    "| median write when the leader's syncs take 500 ms | 40 ms (30 to 90) | 150 ms |",
    '| longest watch delay when the leader loses power | 0.8 s (0.6 to 1.8) | 3.0 s |',
  ])
    t.true(lines.includes(line), line);
  const quoted = quoteHeadlines(() => lines.join('\n'));
  t.true(quoted.includes('| failover when the leader is killed | 0.4 s | 1.5 s |'), quoted);
});
