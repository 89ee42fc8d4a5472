/** The queues, a page at a time, and the troubled ones first. */

import { formatDuration } from '../../../../api/format/format-duration.js';
import { sortTroubledFirst } from '../../../../api/queue-trouble.js';
import type { QueueStats, QueuesResponse } from '../../../../api/types/queues.js';
import { call } from '../api.js';
import { PolledAlert } from '../components.js';
import { count } from '../format.js';
import { linkTo, type Route, usePolled } from '../hooks.js';
import { Loading } from '../keys/parts.js';
import { useReadableClause } from '../rights.js';
import { type Column, Pager, Records } from '../store/tables.js';
import { QUEUES_READ } from './banners.js';
import { JobPage } from './job/job.js';
import { POLL_MS, QueueCondition, QueueLink } from './parts.js';
import { QueuePage, STATES } from './queue.js';

export function Queues({ route }: { readonly route: Route }) {
  const key = route.params.get('queue');
  const cursor = route.params.get('cursor') ?? '';
  const id = route.params.get('job');
  if (key !== null && id !== null) return <JobPage key={key + id} queue={key} id={id} cursor={cursor} />;
  if (key !== null) return <QueuePage key={key} queue={key} route={route} />;
  return (
    <>
      <h1>Queues</h1>
      <QueueList key={cursor} cursor={cursor} />
    </>
  );
}

function QueueList({ cursor }: { readonly cursor: string }) {
  const query = { limit: QUEUES_READ, cursor: cursor === '' ? undefined : cursor };
  const { value, error } = usePolled((signal) => call<QueuesResponse>('queues', { query, signal }), POLL_MS);
  const readable = useReadableClause();
  if (value === undefined) return error ? <PolledAlert error={error} /> : <Loading what="queues" />;
  return (
    <>
      <PolledAlert error={error} />
      {value.queues.length === 0 ? (
        <p class="empty">
          No {cursor !== '' && 'more '}queues{readable}. A queue appears when you add its first job, for
          example with <code>kv queue add mail hello</code>
        </p>
      ) : (
        <div class="queue-list">
          <Records columns={COLUMNS} rows={sortTroubledFirst(value.queues)} identify={({ key }) => key} />
        </div>
      )}
      <Pager page="queues" cursor={cursor} next={value.cursor} />
    </>
  );
}

function createCountColumn(
  name: string,
  field: 'completed' | 'failed' | 'workers' | 'schedules',
): Column<QueueStats> {
  return {
    name,
    class: 'number',
    render: ({ [field]: value }) => (
      <span class={value === 0 ? 'muted' : ''}>{value === undefined ? '–' : count(value)}</span>
    ),
  };
}

const COLUMNS: readonly Column<QueueStats>[] = [
  { name: 'Queue', render: ({ key }) => <QueueLink queue={key} /> },
  { name: 'State', render: (stats) => <QueueCondition stats={stats} /> },
  ...STATES.map(({ state, label }): Column<QueueStats> => ({
    name: label,
    class: 'number',
    render: (queue) =>
      queue[state] === 0 ? (
        <span class="muted">0</span>
      ) : (
        <a class={`${state}-jobs`} href={linkTo('queues', { queue: queue.key, state })}>
          {count(queue[state])}
        </a>
      ),
  })),
  {
    name: 'Oldest',
    class: 'number',
    render: ({ oldestAgeMs }) =>
      oldestAgeMs === null ? <span class="muted">none</span> : formatDuration(oldestAgeMs),
  },
  createCountColumn('Completed', 'completed'),
  createCountColumn('Failed', 'failed'),
  createCountColumn('Workers', 'workers'),
  createCountColumn('Schedules', 'schedules'),
];
