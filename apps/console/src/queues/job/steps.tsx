/** The steps and messages of a job, each with a bar on a common axis of time. */

import { JOBS_MAX } from '../../../../../api/queues.js';
import { findStepOutcome, type StepOutcome } from '../../../../../api/step-outcome.js';
import type { JobDetails, StepInfo, StepsResponse } from '../../../../../api/types/queues.js';
import { call } from '../../api.js';
import { PolledAlert } from '../../components.js';
import { duration } from '../../format.js';
import { usePolled } from '../../hooks.js';
import { Escaped } from '../../keys/parts.js';
import { toWireValue } from '../../keys/value.js';
import { ValueBlock } from '../../keys/value-block.js';
import { formatDate, POLL_MS, Preview, PREVIEW_LENGTH } from '../parts.js';

const LEVELS: Readonly<Record<StepOutcome, string>> = {
  done: 'good',
  slept: 'good',
  received: 'good',
  sleeping: 'running',
  waiting: 'running',
  'timed out': 'warning',
  failed: 'critical',
  sent: 'neutral',
};

async function readSteps(key: string, id: string, signal: AbortSignal): Promise<readonly StepInfo[]> {
  const steps: StepInfo[] = [];
  let cursor: string | undefined;
  do {
    const page = await call<StepsResponse>('queue/steps', {
      query: { key, id, cursor, limit: JOBS_MAX },
      signal,
    });
    steps.push(...page.steps);
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined);
  return steps;
}

export function Steps({ queue, job }: { readonly queue: string; readonly job: JobDetails }) {
  const { value: steps = [], error } = usePolled((signal) => readSteps(queue, job.id, signal), POLL_MS);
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
      <h2>Steps {steps.length > 1 && <small>over {duration(spanMs)}</small>}</h2>
      <PolledAlert error={error} />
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
  const outcome = findStepOutcome(kind, finishedAt !== undefined, value !== undefined);
  const isAbandoned = isStopped && LEVELS[outcome] === 'running';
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
          ` ${kind === 'sleep' ? 'for' : 'after'} ${duration(Math.max(0, finishedAt - startedAt))}`}
        {step.error !== undefined && ` in its attempt ${step.failedAttempts} (${step.error}), and pauses`}
        {finishedAt === undefined && until !== undefined && ` until ${formatDate(until)}`}
        {attempt > 1 && `, in attempt ${attempt}`}
      </div>
      <span class="span" style={{ '--from': from, '--to': to }} />
      <time>{formatDate(startedAt)}</time>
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
