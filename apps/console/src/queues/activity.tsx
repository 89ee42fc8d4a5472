/** What a queue has done in the last hour, and who works on it now. */

import type { QueueActivity, QueueMinute, WorkerInfo } from '../../../../api/types/queues.js';
import { call } from '../api.js';
import { Chart, type Line } from '../charts/chart.js';
import { PolledAlert } from '../components.js';
import { count } from '../format.js';
import { usePolled } from '../hooks.js';
import { Escaped } from '../keys/parts.js';
import { POLL_MS } from './parts.js';

export function Activity({ queue: key }: { readonly queue: string }) {
  const { value, error } = usePolled(
    (signal) => call<QueueActivity>('queue/activity', { query: { key }, signal }),
    POLL_MS,
  );
  if (value === undefined) return <PolledAlert error={error} />;
  const { minutes, workers } = value;
  return (
    <div class="charts">
      <Chart
        title="Jobs per minute"
        note="with totals for the last hour"
        format={count}
        times={minutes.map(({ at }) => at / 1000)}
        lines={[createLine(minutes, 'completed', '--good'), createLine(minutes, 'failed', '--bad')]}
      />
      <Workers workers={workers} />
    </div>
  );
}

function createLine(minutes: readonly QueueMinute[], name: 'completed' | 'failed', colour: string): Line {
  const values = minutes.map((minute) => minute[name]);
  return { name, colour, values, summary: values.reduce((sum, value) => sum + value, 0) };
}

function Workers({ workers }: { readonly workers: readonly WorkerInfo[] }) {
  return (
    <figure class="chart workers">
      <figcaption>
        <strong>Workers</strong>
      </figcaption>
      {workers.length === 0 && <p class="muted">No workers are polling for jobs.</p>}
      <ul>
        {workers
          .toSorted((a, b) => a.name.localeCompare(b.name))
          .map(({ name, concurrency, slots = 0 }, at) => (
            <li key={at}>
              {name === '' ? <span class="muted">unnamed</span> : <Escaped text={name} />}
              {concurrency !== undefined && (
                <small>
                  {count(concurrency - slots)} of {count(concurrency)} busy{' '}
                  <progress aria-hidden value={concurrency - slots} max={concurrency} />
                </small>
              )}
            </li>
          ))}
      </ul>
    </figure>
  );
}
