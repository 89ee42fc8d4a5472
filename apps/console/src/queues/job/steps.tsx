/** The steps and messages of a job, each with a bar on a common axis of time. */

import { formatDuration } from '../../../../../api/format/format-duration.js';
import { findStepOutcome, type StepOutcome } from '../../../../../api/step-outcome.js';
import type { JobDetails, StepInfo, StepsResponse } from '../../../../../api/types/queues.js';
import { call } from '../../api.js';
import { PolledAlert } from '../../components.js';
import { type useAction, usePolled } from '../../hooks.js';
import { Escaped } from '../../keys/parts.js';
import { toWireValue } from '../../keys/value.js';
import { ValueBlock } from '../../keys/value-block.js';
import { Pager } from '../../store/tables.js';
import { ErrorText, formatDate, JobLink, POLL_MS, Preview, PREVIEW_LENGTH } from '../parts.js';
import { MessageForm } from './message-form.js';

const LEVELS: Readonly<Record<StepOutcome, string>> = {
  done: 'good',
  slept: 'good',
  received: 'good',
  sleeping: 'running',
  waiting: 'running',
  'timed out': 'warning',
  failed: 'critical',
  sent: 'neutral',
  completed: 'good',
  dead: 'critical',
  cancelled: 'warning',
  removed: 'warning',
  dropped: 'warning',
};

const STEPS_SHOWN = 50;

interface StepsProps {
  readonly queue: string;
  readonly job: JobDetails;
  readonly cursor: string;
  /** Undefined if the user may not send messages. */
  readonly action: ReturnType<typeof useAction> | undefined;
}

export function Steps({ queue, job, cursor, action }: StepsProps) {
  const { id, wakeOn = [] } = job;
  const query = { key: queue, id, limit: STEPS_SHOWN, cursor: cursor === '' ? undefined : cursor };
  const { value, error } = usePolled(
    (signal) => call<StepsResponse>('queue/steps', { query, signal }),
    POLL_MS,
  );
  const { steps = [], cursor: next = null } = value ?? {};
  // Only its child can answer a call.
  const messages = wakeOn.filter(
    (name) =>
      job.children === undefined || steps.some((step) => step.name === name && step.child === undefined),
  );
  return (
    <>
      {action &&
        messages.map((name) => <MessageForm key={name} queue={queue} id={id} name={name} action={action} />)}
      <PolledAlert error={error} />
      {steps.length > 0 && <Timeline job={job} steps={steps} />}
      <Pager page="queues" params={{ queue, job: id }} cursor={cursor} next={next} />
    </>
  );
}

function Timeline({ job, steps }: { readonly job: JobDetails; readonly steps: readonly StepInfo[] }) {
  const stoppedAt = job.state === 'dead' ? job.failedAt : job.finishedAt;
  const findEnd = ({ kind, startedAt, finishedAt }: StepInfo): number =>
    Math.max(
      startedAt,
      finishedAt ?? (kind === 'sleep' || kind === 'receive' ? (stoppedAt ?? Date.now()) : 0),
    );
  const firstMs = Math.min(...steps.map(({ startedAt }) => startedAt));
  const spanMs = Math.max(1, ...steps.map((step) => findEnd(step) - firstMs));
  return (
    <section aria-label="Steps">
      <h2>Steps {steps.length > 1 && <small>over {formatDuration(spanMs)}</small>}</h2>
      <ol class="job-history steps">
        {steps.map((step) => (
          <Step
            key={`${step.kind} ${step.name}`}
            step={step}
            isStopped={stoppedAt !== undefined}
            from={(step.startedAt - firstMs) / spanMs}
            to={(findEnd(step) - firstMs) / spanMs}
          />
        ))}
      </ol>
    </section>
  );
}

interface StepProps {
  readonly step: StepInfo;
  /** Its job is dead or has ended, so it waits for nothing. */
  readonly isStopped: boolean;
  /** The ends of its bar, from 0 to 1. */
  readonly from: number;
  readonly to: number;
}

function Step({ step, isStopped, from, to }: StepProps) {
  const { name, kind, startedAt, finishedAt, until, attempt = 1 } = step;
  const value = toWireValue(step.value, step.valueBase64);
  const outcome = findStepOutcome(step, finishedAt !== undefined, value !== undefined);
  const isAbandoned = isStopped && LEVELS[outcome] === 'running';
  const isWaiting = !isStopped && finishedAt === undefined && until !== undefined;
  const level = isAbandoned ? 'neutral' : LEVELS[outcome];
  return (
    <li class={level}>
      <div>
        <b class={`state ${level}`}>
          <Escaped text={name} />
        </b>{' '}
        {kind === 'message' && 'message '}
        {isAbandoned && 'was '}
        {outcome}
        {kind !== 'message' &&
          finishedAt !== undefined &&
          ` ${kind === 'sleep' ? 'for' : 'after'} ${formatDuration(Math.max(0, finishedAt - startedAt))}`}
        {step.error !== undefined && ` on attempt ${step.failedAttempts}`}
        {step.error !== undefined && isWaiting && ', and is waiting to retry'}
        {isWaiting && ` until ${formatDate(until)}`}
        {attempt > 1 && `, in attempt ${attempt}`}
        {step.child && (
          <div>
            <small>
              child <JobLink job={step.child} />
            </small>
          </div>
        )}
      </div>
      <span class="span" style={{ '--from': from, '--to': to }} />
      <time>{formatDate(startedAt)}</time>
      {step.error !== undefined && (
        <div class="step-value">
          <ErrorText text={step.error} />
        </div>
      )}
      {value !== undefined && (
        <div class="step-value">
          {value.value !== undefined && value.value.length <= PREVIEW_LENGTH ? (
            <Preview name={name} text={value.value} />
          ) : (
            <details>
              <summary>Value</summary>
              <ValueBlock name={name} value={value} />
            </details>
          )}
        </div>
      )}
    </li>
  );
}
