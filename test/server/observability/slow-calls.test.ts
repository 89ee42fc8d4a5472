/** A node's log of slow calls, and the report of several nodes, on a clock that the test moves. */

import test from 'ava';
import { tabulateSlowCalls } from '../../../api/inspection/slow-calls.js';
import type { VitalsSample } from '../../../api/observability.js';
import type { RequestUsage } from '../../../server/admission/admitter.js';
import { mergeReports, reportNode } from '../../../server/observability/slow-calls/merge-reports.js';
import { SlowCallLog, measureLoopDelay } from '../../../server/observability/slow-calls/slow-call-log.js';
import { stallAlarms } from '../../../server/observability/slow-calls/stall-alarms.js';
import { virtualClock } from '../virtual-clock.js';

function startLog(node = 'n1', clock = virtualClock(() => undefined)) {
  const lines: string[] = [];
  const totalMs = { notRunning: 0, disk: 0, majority: 0 };
  const log = new SlowCallLog({
    node,
    clock,
    wallMs: () => clock.nowMs(),
    thresholdMs: () => 500,
    stalledMs: () => totalMs,
    logger: { warn: (message) => void lines.push(message) },
  });
  /** Records calls that have just ended. */
  const call = (durationMs: number, usage: Partial<RequestUsage> = {}, count = 1): void => {
    const waits = { limitWaitMs: 0, turnWaitMs: 0 };
    const ordinary = {
      tenant: 'ann',
      target: { key: 'SEG1/SEG2/SEG3' },
      operations: 1,
      bytes: 9,
      ...waits,
    };
    for (let at = 0; at < count; at += 1)
      log.record('set', { ...ordinary, startMs: clock.nowMs() - durationMs, ...usage }, undefined, false);
  };
  const vitals = [{ time: 26_000, intervalMs: 2000, cpu: 0.5 } as VitalsSample];
  const report = () => reportNode(node, false, log, vitals);
  const listed = () => mergeReports([report()], 1000, clock.nowMs()).calls;
  /** Each round ends with a timer, at which the meter adds the stalled time. */
  const stall = async (cause: keyof typeof totalMs, stalledMs: number, roundMs: number, rounds: number) => {
    for (let round = 0; round < rounds; round += 1) {
      await clock.run(roundMs);
      log.measure('event loop delay', 0);
      totalMs[cause] += stalledMs;
    }
  };
  const alarms = () => [...stallAlarms({ nodes: [report()] })].map(({ message }) => message);
  return { clock, log, lines, call, report, listed, stall, alarms };
}

test('a call above the threshold is listed with its first segment, for 15 minutes', async (t) => {
  const { clock, call, listed } = startLog();
  await clock.run(1000);
  call(500);
  call(700, { turnWaitMs: 650 });
  const sizes = { durationMs: 700, operations: 1, bytes: 9, limitWaitMs: 0, turnWaitMs: 650, count: 1 };
  const names = { node: 'n1', operation: 'set', tenant: 'ann', prefix: 'SEG1/', result: 'ok' };
  t.deepEqual(listed(), [{ time: '1970-01-01T00:00:00.300Z', ...names, ...sizes }]);
  await clock.run(14 * 60_000);
  t.is(listed().length, 1);
  await clock.run(60_000);
  t.deepEqual(listed(), []);
});

test('a flood is summarized in a few rows, and in one log line per ten seconds', async (t) => {
  const { clock, call, listed, lines } = startLog();
  call(600, {}, 5000);
  call(900);
  call(550, { tenant: 'bob' });
  t.deepEqual(
    listed().map(({ tenant, durationMs, count }) => [tenant, durationMs, count]),
    [
      ['bob', 550, 1],
      ['ann', 900, 5001],
    ],
  );
  for (let at = 0; at < 1000; at += 1) call(501, { target: { key: `${at}/key` }, tenant: `user${at}` });
  t.is(listed().length, 32);
  t.true(listed().some(({ count }) => count === 5001));
  for (let second = 0; second < 30; second += 1) {
    await clock.run(1000);
    call(600);
  }
  t.is(lines.length, 3);
  t.regex(lines[0]!, /^calls that took over 500 ms in the last 10 s: 60\d\d; run kv slow$/);
  t.notRegex(lines.join(), /SEG/);
});

test('a period is slow if more than a tenth of its calls were, for one minute', async (t) => {
  const { clock, log, call } = startLog();
  const counts: number[] = [];
  for (const slow of [11, 10, 11, 0, 11, 0, 0, 0, 0, 0, 0]) {
    call(600, {}, slow);
    call(5, {}, 100 - slow);
    await clock.run(10_000);
    counts.push(log.summarize().slowPeriods);
  }
  t.deepEqual(counts, [1, 1, 2, 2, 3, 3, 2, 2, 1, 1, 0]);
});

test('waits for a limit that overlap never exceed the duration of their call', (t) => {
  const { call, listed } = startLog();
  call(1000, { limitWaitMs: 4000 });
  t.like(listed(), [{ durationMs: 1000, limitWaitMs: 1000 }]);
});

test("calls that only their tenant's limit held are listed, but neither count nor log", async (t) => {
  const { clock, log, call, listed, lines } = startLog();
  call(1000, { limitWaitMs: 990 }, 100);
  await clock.run(10_000);
  t.like(listed(), [{ limitWaitMs: 990, count: 100 }]);
  t.deepEqual([log.summarize().slowPeriods, lines], [0, []]);
  // Nor do they hide the slow calls of others.
  call(1000, { limitWaitMs: 990 }, 100);
  call(1000, { limitWaitMs: 100 });
  await clock.run(10_000);
  t.is(log.summarize().slowPeriods, 1);
});

test("the report has every node's measurements from the periods of the calls, largest first", async (t) => {
  const one = startLog('n1');
  const other = startLog('n2', one.clock);
  other.log.measure('log sync', 9000);
  await one.clock.run(25_000);
  one.call(800, { turnWaitMs: 30 });
  one.log.measure('append to', 700, 'n2');
  for (const ms of [950, 550]) other.log.measure('log sync', ms);
  await one.clock.run(20_000);
  other.log.measure('log sync', 8000);
  const { measurements, nodes } = mergeReports([one.report(), other.report()], 20, one.clock.nowMs());
  t.deepEqual(measurements, [
    { node: 'n2', name: 'log sync', count: 2, meanMs: 750, maxMs: 950 },
    { node: 'n1', name: 'append to n2', count: 1, meanMs: 700, maxMs: 700 },
    { node: 'n1', name: 'turn wait of ann', count: 1, meanMs: 30, maxMs: 30 },
  ]);
  t.like(nodes, [
    { calls: 1, slowCalls: 1, cpu: 0.5 },
    { calls: 0, slowCalls: 0 },
  ]);
});

test('node-stalled needs half of the time in three of six periods, and no call', async (t) => {
  const { stall, alarms } = startLog();
  await stall('notRunning', 490, 1000, 70);
  await stall('majority', 1000, 1000, 70);
  t.deepEqual(alarms(), []);
  await stall('notRunning', 730, 1000, 29);
  t.deepEqual(alarms(), []);
  await stall('notRunning', 730, 1000, 1);
  t.is(alarms().length, 1);
  await stall('notRunning', 730, 1000, 40);
  t.deepEqual(alarms(), ['n1 was not running for 73% of the last minute.']);
  await stall('disk', 900, 1000, 70);
  t.deepEqual(alarms(), ['n1 was waiting for its disk for 90% of the last minute.']);
  await stall('disk', 0, 1000, 40);
  t.deepEqual(alarms(), []);
});

test('one pause never raises node-stalled, but is a finding of its incident', async (t) => {
  for (const [pauseMs, text] of [
    [8000, '8s'],
    [45_000, '45s'],
    [3_600_000, '1h'],
  ] as const) {
    const { clock, stall, alarms, report } = startLog();
    await stall('notRunning', 0, 1000, 5);
    await stall('notRunning', pauseMs, pauseMs, 1);
    for (let periods = 0; periods < 8; periods += 1) {
      t.deepEqual(alarms(), []);
      await stall('notRunning', 0, 5000, 2);
    }
    t.like(mergeReports([report()], 20, clock.nowMs()).findings, [
      { node: 'n1', message: `n1 was not running for ${text} in the latest incident.` },
    ]);
  }
});

test('the report begins with the stalled node, also if the slow calls went to a node of 0.18.0', async (t) => {
  const old = startLog('n1');
  const sick = startLog('n2', old.clock);
  await sick.stall('notRunning', 800, 1000, 70);
  old.call(900);
  const periods = old.report().periods.map(({ stalledMs: _, ...period }) => period);
  const report = mergeReports([{ id: 'n1', isLeader: false, periods }, sick.report()], 20, 70_000);
  t.deepEqual(
    report.findings?.map(({ message }) => message),
    sick.alarms(),
  );
  t.deepEqual(
    tabulateSlowCalls(report, String)[2]!.rows.map((row) => row.slice(-2)),
    [
      ['-', '-'],
      [{ ms: 56_000 }, { ms: 0 }],
    ],
  );
});

test("a node that reaches none of the others doesn't blame them", async (t) => {
  const { stall, report } = startLog();
  await stall('notRunning', 6000, 6000, 1);
  t.deepEqual(
    mergeReports([report()], 20, 6000, ['n2', 'n3']).findings?.map(({ message }) => message),
    ['n1 was not running for 6s in the latest incident.', "n1 can't reach n2, n3."],
  );
});

test('a node that did not respond is named before one that paused in the incident', async (t) => {
  const { stall, report } = startLog();
  await stall('notRunning', 6000, 6000, 1);
  t.like(mergeReports([report()], 20, 6000, ['n2']).findings, [
    { node: 'n2', message: 'n2 is stalled, down or cut off.' },
    { node: 'n1', message: 'n1 was not running for 6s in the latest incident.' },
  ]);
});

test('the tables show only the latest incident, which a break of 30 s begins', async (t) => {
  const { clock, log, call, report } = startLog();
  for (const [breakMs, durationMs] of [
    [5000, 5000],
    [32_000, 1000],
    [29_000, 600],
  ] as const) {
    await clock.run(breakMs);
    call(durationMs);
    log.measure('log sync', durationMs);
  }
  await clock.run(300_000);
  const merged = mergeReports([report()], 20, clock.nowMs());
  t.like(merged, { measurements: [{ count: 2, maxMs: 1000 }] });
  t.like(tabulateSlowCalls(merged, (time) => time.slice(11, 19))[0], {
    title: 'Slow calls in the latest incident (30s from 00:00:36), newest first',
  });
  t.deepEqual([merged.calls.length, tabulateSlowCalls(merged, String)[0]!.rows.length], [3, 2]);
});

test("the event loop's delay is how late a timer fires", async (t) => {
  const clock = virtualClock(() => undefined);
  const stalled = { ...clock, background: (ms: number, task: () => void) => clock.after(ms + 2500, task) };
  const delays: number[] = [];
  const measured = measureLoopDelay(stalled, (_, ms) => void delays.push(ms));
  measured.background(50, () => delays.push(-1));
  measured.background(60, () => t.fail())();
  await clock.run(3000);
  t.deepEqual(delays, [2500, -1]);
});
