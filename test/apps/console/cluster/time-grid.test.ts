import test from 'ava';
import type { VitalsSample } from '../../../../api/observability.js';
import { createGrid } from '../../../../apps/console/src/charts/time-grid.js';

const RANGE = { name: '', ms: 50_000, stepMs: 10_000 };

const sample = (seconds: number, intervalSeconds: number, requestsPerSecond: number) =>
  ({ time: seconds * 1000, intervalMs: intervalSeconds * 1000, requestsPerSecond }) as VitalsSample;

test('the time axis spans the range, and has a gap only where a node was down', (t) => {
  const late = [sample(10, 10, 9), sample(60, 10, 1), sample(90, 30, 2), sample(100, 10, 3)];
  const restarted = [sample(49, 2, 10), sample(51, 2, 30), sample(80, 2, 5)];
  const { times, nodes } = createGrid(
    [
      { id: 'restarted', samples: restarted },
      { id: 'late', samples: late },
    ],
    RANGE,
  );
  t.deepEqual(times, [50, 60, 70, 80, 90, 100]);
  t.deepEqual(
    nodes.map(({ id, points, current }) => [
      id,
      points.map((one) => one?.requestsPerSecond ?? null),
      current?.time,
    ]),
    [
      ['late', [null, 1, 2, 2, 2, 3], 100_000],
      ['restarted', [20, null, null, 5, null, null], undefined],
    ],
  );
});
