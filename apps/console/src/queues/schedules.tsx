/** The schedules of a queue. */

import type { Schedule, SchedulesResponse } from '../../../../api/types/queues.js';
import { call } from '../api.js';
import { ActionButton, PolledAlert } from '../components.js';
import { count } from '../format.js';
import { useAction, usePolled } from '../hooks.js';
import { escapeKey } from '../keys/escapes.js';
import { Escaped } from '../keys/parts.js';
import { useRights } from '../rights.js';
import { type Column, Records } from '../store/tables.js';
import { ErrorText, formatDate, POLL_MS } from './parts.js';

const formatTime = (ms: number | null | undefined): string =>
  typeof ms === 'number' ? formatDate(ms) : 'never';

const COLUMNS: readonly Column<Schedule>[] = [
  { name: 'Schedule', render: ({ name }) => <Escaped text={name} /> },
  {
    name: 'Cron',
    render: ({ cron, timeZone, overlap }) => (
      <>
        <code>{cron}</code>
        <small class="line">
          {timeZone}
          {overlap === 'skip' && ', one job at a time'}
        </small>
      </>
    ),
  },
  { name: 'Next job', render: ({ nextAt }) => formatTime(nextAt) },
  {
    name: 'Last job',
    render: ({ lastAt, error }) => (
      <>
        {formatTime(lastAt)}
        {error !== undefined && (
          <small class="line error">
            <ErrorText text={error} />
          </small>
        )}
      </>
    ),
  },
];

interface SchedulesProps {
  readonly queue: string;
  readonly total: number;
  readonly onChange: () => void;
}

export function Schedules({ queue: key, total, onChange }: SchedulesProps) {
  const { value, error, refresh } = usePolled(
    (signal) => call<SchedulesResponse>('queue/schedules', { query: { key }, signal }),
    POLL_MS,
  );
  const action = useAction(() => {
    refresh();
    onChange();
  });
  const remove = async (name: string): Promise<string> => {
    await call('queue/schedules', { method: 'DELETE', query: { key, name } });
    return 'Removed.';
  };
  const button: Column<Schedule> = {
    name: '',
    class: 'actions',
    render: ({ name }) => (
      <ActionButton
        class="danger"
        action={action}
        question={`Remove the schedule ${escapeKey(name)}? An application may recreate it on startup.`}
        work={() => remove(name)}
      >
        Remove
      </ActionButton>
    ),
  };
  const columns = useRights().mayWriteAll(key) ? [...COLUMNS, button] : COLUMNS;
  return (
    <section class="schedules">
      <h2>Schedules</h2>
      <PolledAlert error={error} />
      {value !== undefined && (
        <Records columns={columns} rows={value.schedules} identify={({ name }) => name} />
      )}
      {value !== undefined && value.cursor !== null && (
        <p class="muted">
          Showing the first {count(value.schedules.length)} of {count(total)}. Use{' '}
          <code>kv queue schedules</code> to list all of them.
        </p>
      )}
    </section>
  );
}
