import test from 'ava';
import { Histogram, Registry } from 'prom-client';
import { DURATION_BUCKETS, DurationHistogram } from '../../../server/metrics/fast/duration-histogram.js';

test("the histogram of durations is scraped as prom-client's is", async (t) => {
  const [ours, theirs] = [new Registry(), new Registry()];
  const [name, help] = ['durations_seconds', 'Time'];
  const histogram = new DurationHistogram(ours, name, help);
  const labelNames = ['method', 'route'];
  const expected = new Histogram({ name, help, labelNames, buckets: DURATION_BUCKETS, registers: [theirs] });
  t.is(await ours.metrics(), await theirs.metrics());

  const durations = {
    '/bounds': DURATION_BUCKETS,
    '/"between"': DURATION_BUCKETS.map((bound) => bound * 1.01),
    '/extremes': [0, 0, 3600],
    '/unused': [],
  };
  for (const [route, values] of Object.entries(durations)) {
    const observe = histogram.addSeries({ method: 'GET', route });
    for (const seconds of values) {
      observe(seconds);
      expected.observe({ method: 'GET', route }, seconds);
    }
  }
  t.is(await ours.metrics(), await theirs.metrics());
});
