/** The attempts at a job, the latest first. */

import type { ComponentChildren } from 'preact';
import { formatDuration } from '../../../../../api/format/format-duration.js';
import type { FailedAttempt, JobDetails } from '../../../../../api/types/queues.js';
import { Escaped } from '../../keys/parts.js';
import { ErrorText, formatDate } from '../parts.js';

export function Attempts({ job }: { readonly job: JobDetails }) {
  const { state, failures } = job;
  const hasSoundAttempt = state === 'active' || state === 'completed';
  if (failures.length === 0 && !hasSoundAttempt) return null;
  return (
    <section aria-label="Attempts">
      <h2>Attempts</h2>
      <ol class="job-history">
        {hasSoundAttempt && (
          <Attempt attempt={job} outcome={state === 'active' ? 'running' : state} endedAt={job.finishedAt} />
        )}
        {failures.toReversed().map((failure, at) => (
          <Attempt
            key={`${failure.failedAt} ${failure.attempt}`}
            attempt={failure}
            outcome="failed"
            endedAt={failure.failedAt}
          >
            {failure.error !== undefined && (
              <p class="error">
                <ErrorText text={failure.error} />
              </p>
            )}
            {failure.stack !== undefined && (
              <details open={at === 0}>
                <summary>Stack and causes</summary>
                <pre class="stack" tabIndex={0}>
                  <ErrorText text={failure.stack} />
                </pre>
              </details>
            )}
          </Attempt>
        ))}
      </ol>
      {(failures[0]?.attempt ?? 1) > 1 && <p class="muted">Earlier attempts are not kept.</p>}
    </section>
  );
}

const LEVELS = { running: 'running', completed: 'good', failed: 'critical' };

interface AttemptProps {
  readonly attempt: Pick<FailedAttempt, 'attempt' | 'worker' | 'startedAt'>;
  readonly outcome: keyof typeof LEVELS;
  readonly endedAt: number | undefined;
  readonly children?: ComponentChildren;
}

function Attempt({ attempt: { attempt, worker, startedAt }, outcome, endedAt, children }: AttemptProps) {
  const time = startedAt ?? endedAt;
  return (
    <li>
      <b class={`state ${LEVELS[outcome]}`}>Attempt {attempt}</b> {outcome}
      {startedAt !== undefined &&
        endedAt !== undefined &&
        ` after ${formatDuration(Math.max(0, endedAt - startedAt))}`}
      {worker !== undefined && (
        <>
          {' '}
          on <Escaped text={worker} />
        </>
      )}{' '}
      {time !== undefined && <time>{formatDate(time)}</time>}
      {children}
    </li>
  );
}
