import test from 'ava';
import fc from 'fast-check';
import { Histogram, Registry } from 'prom-client';
import { addHistogram } from '../../../server/metrics/histogram.js';

const buckets = [0.5, 1, 2.5];
const values = fc.array(fc.oneof(fc.constantFrom(0, ...buckets), fc.double({ min: 0, max: 4, noNaN: true })));

test("a histogram is scraped exactly like prom-client's, with labels and without", async (t) => {
  await fc.assert(
    fc.asyncProperty(values, fc.boolean(), async (observed, isLabelled) => {
      const options = { name: 'h', help: 'Help', buckets, labelNames: isLabelled ? ['route'] : [] };
      const labels: Record<string, string> = isLabelled ? { route: '/"get"' } : {};
      const [own, reference] = [new Registry(), new Registry()];
      const observe = addHistogram(own, options)(labels);
      const histogram = new Histogram({ ...options, registers: [reference] });
      for (const value of observed) {
        observe(value);
        histogram.observe(labels, value);
      }
      t.is(await own.metrics(), await reference.metrics());
    }),
    { numRuns: 50 },
  );
});
