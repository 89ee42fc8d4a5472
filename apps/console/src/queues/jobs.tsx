/** The jobs of a queue in one state. */

import { formatDuration } from '../../../../api/format/format-duration.js';
import type { JobInfo, JobsResponse, JobState } from '../../../../api/types/queues.js';
import { call } from '../api.js';
import { PolledAlert } from '../components.js';
import { linkTo, useAction, usePolled } from '../hooks.js';
import { escapeKey } from '../keys/escapes.js';
import { Escaped, Loading } from '../keys/parts.js';
import { useRights } from '../rights.js';
import { type Column, Pager, Records } from '../store/tables.js';
import { DeadJobsButtons, JobButtons } from './job-buttons.js';
import { Age, ATTEMPT_LABELS, ErrorText, formatDate, listAwaited, POLL_MS, Preview } from './parts.js';

const JOBS_SHOWN = 50;

interface JobsProps {
  readonly queue: string;
  readonly state: JobState;
  readonly cursor: string;
  readonly onChange: () => void;
}

export function Jobs({ queue, state, cursor, onChange }: JobsProps) {
  const query = { key: queue, state, limit: JOBS_SHOWN, cursor: cursor === '' ? undefined : cursor };
  const polled = usePolled((signal) => call<JobsResponse>('queue/jobs', { query, signal }), POLL_MS);
  const { value, error } = polled;
  const action = useAction(() => {
    polled.refresh();
    onChange();
  });
  const mayChange = useRights().mayWriteAll(queue);
  if (value === undefined) return error ? <PolledAlert error={error} /> : <Loading what="jobs" />;
  const columns: Column<JobInfo>[] = [
    { name: 'Job', render: (job) => <JobName queue={queue} job={job} /> },
    { name: 'Value', render: (job) => <Preview text={job.value} /> },
    { name: ATTEMPT_LABELS[state], render: (job) => <Attempts job={job} /> },
    { name: 'Enqueued', class: 'number', render: ({ enqueuedAt }) => <Age ms={enqueuedAt} /> },
    ...STATE_COLUMNS[state],
  ];
  if (mayChange)
    columns.push({
      name: '',
      class: 'actions',
      render: ({ id, steps }) => (
        <JobButtons queue={queue} id={id} state={state} hasSteps={steps !== undefined} action={action} />
      ),
    });
  return (
    <section aria-label="Jobs">
      <PolledAlert error={error} />
      {mayChange && state === 'dead' && value.jobs.length > 0 && (
        <DeadJobsButtons queue={queue} action={action} />
      )}
      {value.jobs.length === 0 ? (
        <p class="empty">
          No {cursor !== '' && 'more '}
          {state} jobs.
        </p>
      ) : (
        <Records columns={columns} rows={value.jobs} identify={({ id }) => id} />
      )}
      <Pager page="queues" params={{ queue, state }} cursor={cursor} next={value.cursor} />
    </section>
  );
}

const STATE_COLUMNS: Readonly<Record<JobState, readonly Column<JobInfo>[]>> = {
  waiting: [],
  active: [
    { name: 'Started', class: 'number', render: ({ startedAt }) => <Age ms={startedAt} /> },
    { name: 'Worker', render: ({ worker = '–' }) => <Escaped text={worker} /> },
    {
      name: 'Progress',
      render: ({ progress }) => (progress === undefined ? '–' : <Preview text={progress} />),
    },
  ],
  delayed: [{ name: 'Due', render: (job) => <Due job={job} /> }],
  dead: [{ name: 'Failed', class: 'number', render: ({ failedAt }) => <Age ms={failedAt} /> }],
};

function JobName({ queue, job }: { readonly queue: string; readonly job: JobInfo }) {
  const { id, group, priority = 0 } = job;
  return (
    <div class="job-name">
      <a href={linkTo('queues', { queue, job: id })}>
        <Escaped text={id} />
      </a>
      {group !== undefined && <small class="line">group {escapeKey(group)}</small>}
      {priority !== 0 && <small class="line">priority {priority}</small>}
    </div>
  );
}

function Attempts({ job: { attempt, maxAttempts, error } }: { readonly job: JobInfo }) {
  return (
    <>
      {attempt} <span class="muted">of {maxAttempts}</span>
      {error !== undefined && (
        <small class="line error job-error">
          <ErrorText text={error} />
        </small>
      )}
    </>
  );
}

function Due({ job }: { readonly job: JobInfo }) {
  const { ttlMs, runAt } = job;
  const awaited = listAwaited(job);
  return (
    <>
      {ttlMs !== undefined && `in ${formatDuration(ttlMs)}`}
      {runAt !== undefined && (
        <small class="line">
          <time>{formatDate(runAt)}</time>
        </small>
      )}
      {awaited !== undefined && (
        <small class="line">
          {ttlMs !== undefined && 'or '}on the {job.children === undefined ? 'message' : 'child or message'}{' '}
          {awaited}
        </small>
      )}
    </>
  );
}
