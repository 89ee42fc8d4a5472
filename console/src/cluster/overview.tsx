import { useMemo } from 'preact/hooks';
import type { Alarm, AlarmsResponse } from '../../../api/observability.js';
import type { ClusterStatusResponse } from '../../../api/types.js';
import { call } from '../api.js';
import { bytes, count, duration } from '../format.js';
import { usePolled } from '../hooks.js';
import { Chart } from './chart.js';
import { summaryOf } from './health.js';
import { MemberTable } from './member-table.js';
import { Diagram } from './diagram.js';
import { linesOf, useVitals, type Vitals } from './vitals.js';

const ALARMS_POLL_MS = 5_000;

export function Overview({ status }: { readonly status: ClusterStatusResponse }) {
  const { value: alarms } = usePolled(
    (signal) => call<AlarmsResponse>('cluster/alarms', { signal }),
    ALARMS_POLL_MS,
  );
  const vitals = useVitals();
  // Redrawn only for new samples, not for every status update.
  const charts = useMemo(
    () => vitals !== undefined && vitals.size > 0 && <Charts vitals={vitals} />,
    [vitals],
  );
  const keys = vitals?.get(status.id)?.at(-1)?.keys;
  const { text, isGood } = summaryOf(status);
  return (
    <>
      <h1>Overview</h1>
      <p class={`summary ${isGood ? 'good' : 'bad'}`} role="status">
        {text}
      </p>
      <Alarms alarms={alarms?.alarms ?? []} />
      <section class="columns">
        <Diagram status={status} />
        <dl class="facts">
          <Fact name="Leader" value={status.leaderId ?? 'none'} />
          <Fact name="Term" value={count(status.term)} />
          <Fact name="Committed index" value={count(status.commitIndex)} />
          <Fact name="Keys" value={keys === undefined ? '–' : count(keys)} />
          <Fact name="Answered by" value={`${status.id}, ${status.version}`} />
          <Fact name="Up for" value={duration(status.uptimeMs)} />
        </dl>
      </section>
      <MemberTable status={status} />
      {charts}
    </>
  );
}

function Fact({ name, value }: { readonly name: string; readonly value: string }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}

function Alarms({ alarms }: { readonly alarms: readonly Alarm[] }) {
  if (alarms.length === 0) return null;
  return (
    <ul class="alarms" aria-label="Alarms">
      {alarms.map(({ id, level, message, remedy }) => (
        <li key={id} class={level}>
          <strong>{message}</strong> {remedy}
        </li>
      ))}
    </ul>
  );
}

function Charts({ vitals }: { readonly vitals: Vitals }) {
  return (
    <section class="charts" aria-label="Charts">
      <Chart title="Requests per second" {...linesOf(vitals, (s) => s.requestsPerSecond)} format={count} />
      <Chart title="Latency, p99" {...linesOf(vitals, (s) => s.p99Ms)} format={duration} />
      <Chart
        title="CPU"
        {...linesOf(vitals, (s) => s.cpu * 100)}
        format={(value) => `${value.toFixed(0)} %`}
      />
      <Chart title="Memory" {...linesOf(vitals, (s) => s.memoryBytes)} format={bytes} isBinary />
      <Chart title="Data on disk" {...linesOf(vitals, (s) => s.dataBytes)} format={bytes} isBinary />
      <Chart title="Free disk" {...linesOf(vitals, (s) => s.diskFreeBytes)} format={bytes} isBinary />
    </section>
  );
}
