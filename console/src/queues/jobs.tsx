/** The jobs of a queue in one state. Dead and delayed ones can be retried and removed. */

import type { JobInfo, JobsResponse, JobState, SettleResponse } from '../../../api/types/queues.js';
import { call } from '../api.js';
import { ActionButton, Outcome, PolledAlert } from '../components.js';
import { age, dateTime, duration } from '../format.js';
import { type Action, useAction, usePolled } from '../hooks.js';
import { escapeKey } from '../keys/escapes.js';
import { Concealed, Escaped, KeyLink, Loading, plural } from '../keys/parts.js';
import { useRights } from '../rights.js';
import { type Column, Pager, Records } from '../store/tables.js';

export const POLL_MS = 2_000;
const JOBS_SHOWN = 50;
const PREVIEW_LENGTH = 200;

type Change = 'retry' | 'remove';
const DONE = { retry: 'Retried', remove: 'Removed' };

/** Resolves with the number of jobs that were still there. */
async function settle(key: string, action: Change, ids: readonly string[]): Promise<number> {
  if (ids.length === 0) return 0;
  const body = { key, jobs: ids.map((id) => ({ action, id })) };
  const { jobs } = await call<SettleResponse>('queue/settle', { method: 'POST', body });
  return jobs.filter(({ state }) => state !== 'missing').length;
}

async function settleDead(key: string, action: Change): Promise<string> {
  let total = 0;
  let cursor: string | undefined;
  do {
    const page = await call<JobsResponse>('queue/jobs', { query: { key, state: 'dead', cursor } });
    const ids = page.jobs.map(({ id }) => id);
    total += await settle(key, action, ids);
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined);
  return `${DONE[action]} ${plural(total, 'job')}.`;
}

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
  const mayChange = useRights().mayWriteAll(queue) && (state === 'dead' || state === 'delayed');
  if (value === undefined) return error ? <PolledAlert error={error} /> : <Loading what="jobs" />;
  const columns = createColumns(queue, state, mayChange ? action : undefined);
  return (
    <>
      <PolledAlert error={error} />
      {mayChange && state === 'dead' && value.jobs.length > 0 && (
        <p class="buttons">
          <ActionButton
            action={action}
            question="Retry all dead jobs?"
            work={() => settleDead(queue, 'retry')}
          >
            Retry all
          </ActionButton>
          <ActionButton
            class="danger"
            action={action}
            question="Remove all dead jobs? They will never run."
            work={() => settleDead(queue, 'remove')}
          >
            Remove all
          </ActionButton>
        </p>
      )}
      {value.jobs.length === 0 ? (
        <p class="empty">No {state} jobs.</p>
      ) : (
        <Records columns={columns} rows={value.jobs} identify={({ id }) => id} />
      )}
      <Pager page="queues" params={{ queue, state }} cursor={cursor} next={value.cursor} />
      <Outcome action={action} />
    </>
  );
}

function createColumns(queue: string, state: JobState, action: Action | undefined): Column<JobInfo>[] {
  const columns: Column<JobInfo>[] = [
    { name: 'Job', render: ({ id }) => <KeyLink name={`${queue}jobs/${id}`} text={id} /> },
    { name: 'Value', render: (job) => <Preview job={job} /> },
    { name: 'Attempts', render: (job) => <Attempts job={job} /> },
    { name: 'Enqueued', class: 'number', render: ({ enqueuedAt }) => <Age ms={enqueuedAt} /> },
  ];
  if (state === 'dead')
    columns.push({ name: 'Failed', class: 'number', render: ({ failedAt }) => <Age ms={failedAt} /> });
  else if (state !== 'waiting') {
    const name = state === 'delayed' ? 'Due in' : 'Claim ends in';
    columns.push({ name, class: 'number', render: ({ ttlMs = 0 }) => duration(ttlMs) });
  }
  if (action !== undefined)
    columns.push({
      name: '',
      class: 'actions',
      render: (job) => <JobButtons queue={queue} job={job} action={action} />,
    });
  return columns;
}

function Preview({ job: { value } }: { readonly job: JobInfo }) {
  if (value === undefined) return <span class="muted">binary</span>;
  return (
    <Concealed name="" text={value}>
      <code class="job-value">
        <Escaped text={value.slice(0, PREVIEW_LENGTH)} isValue />
        {value.length > PREVIEW_LENGTH && '…'}
      </code>
    </Concealed>
  );
}

function Attempts({ job: { attempt, maxAttempts, error } }: { readonly job: JobInfo }) {
  return (
    <>
      {attempt} <span class="muted">of {maxAttempts}</span>
      {error !== undefined && (
        <small class="line error job-error">
          <Concealed name="" text={error}>
            <Escaped text={error} isValue />
          </Concealed>
        </small>
      )}
    </>
  );
}

function Age({ ms }: { readonly ms: number | undefined }) {
  if (ms === undefined) return null;
  const time = new Date(ms).toISOString();
  return (
    <time dateTime={time} title={dateTime(time)}>
      {age(time)}
    </time>
  );
}

function JobButtons({
  queue,
  job,
  action,
}: {
  readonly queue: string;
  readonly job: JobInfo;
  readonly action: Action;
}) {
  const change = (kind: Change) => async (): Promise<string> =>
    (await settle(queue, kind, [job.id])) === 1
      ? `${DONE[kind]} 1 job.`
      : `That job is no longer ${job.state}: nothing was changed.`;
  return (
    <>
      <ActionButton action={action} work={change('retry')}>
        {job.state === 'dead' ? 'Retry' : 'Run now'}
      </ActionButton>{' '}
      <ActionButton
        class="danger"
        action={action}
        question={`Remove the job ${escapeKey(job.id)}? It will never run.`}
        work={change('remove')}
      >
        Remove
      </ActionButton>
    </>
  );
}
