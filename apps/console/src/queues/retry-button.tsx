/** Retries a dead job, or runs a delayed one now. Neither changes a step unless it is reset. */

import { useState } from 'preact/hooks';
import { QUEUE_PAGE_LIMIT, RESET_STEPS_MAX } from '../../../../api/queues.js';
import type { SettleResponse, StepInfo, StepsResponse } from '../../../../api/types/queues.js';
import { call } from '../api.js';
import type { Action } from '../hooks.js';
import { escapeKey } from '../keys/escapes.js';
import { type Prompt, PromptDialog } from '../prompt.js';
import { formatDate } from './parts.js';

/** A step at which the job's next run will fail or wait again. */
interface Obstacle {
  readonly name: string;
  /** Completes "The step NAME …". */
  readonly text: string;
  readonly isResettable: boolean;
}

interface RetryProps {
  readonly queue: string;
  readonly id: string;
  readonly state: 'dead' | 'delayed';
  readonly hasSteps: boolean;
  readonly action: Action;
}

export function RetryButton(props: RetryProps) {
  const { id, state, hasSteps, action } = props;
  const [prompt, ask] = useState<Prompt>();
  const label = state === 'dead' ? 'Retry' : 'Run now';
  const title = state === 'dead' ? `Retry the job ${escapeKey(id)}?` : `Run the job ${escapeKey(id)} now?`;
  const start = (obstacles: readonly Obstacle[]): void => {
    if (obstacles.length > 0) ask({ action: label, title, ...describeRetry(props, obstacles) });
    else if (confirm(title)) action.run(() => retry(props, [], []));
  };
  const onClick = (): void => (hasSteps ? action.prepare(() => readObstacles(props), start) : start([]));
  return (
    <>
      <button type="button" disabled={action.isBusy} onClick={onClick}>
        {label}
      </button>
      {prompt && <PromptDialog prompts={{ prompt, ask, action }} />}
    </>
  );
}

/** The latest ones, as many as one retry can reset. */
async function readObstacles({ queue, id, state }: RetryProps): Promise<readonly Obstacle[]> {
  const obstacles: Obstacle[] = [];
  let cursor: string | undefined;
  do {
    const query = { key: queue, id, limit: QUEUE_PAGE_LIMIT, cursor };
    const page = await call<StepsResponse>('queue/steps', { query });
    obstacles.push(
      ...page.steps.flatMap((step) => (state === 'dead' ? findFinalError(step) : findWait(step)) ?? []),
    );
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined);
  return obstacles.slice(-RESET_STEPS_MAX);
}

/** A final error is stored as an outcome of its step, which every later run gets again. */
function findFinalError({ name, kind, finishedAt, value, end, position }: StepInfo): Obstacle | undefined {
  const isOwn = kind === 'step' && finishedAt === undefined && value !== undefined;
  const isOfChild = end !== undefined && end !== 'completed' && position !== undefined;
  return isOwn || isOfChild ? { name, text: 'keeps its final error', isResettable: true } : undefined;
}

function findWait({ name, kind, finishedAt, value, mark, until, ttlMs }: StepInfo): Obstacle | undefined {
  if (finishedAt !== undefined || value !== undefined || ttlMs === 0) return undefined;
  const end = until === undefined ? '' : ` until ${formatDate(until)}`;
  if (mark === 'retry') return { name, text: `keeps its backoff${end}`, isResettable: true };
  if (kind === 'step') return undefined;
  return { name, text: `keeps ${kind === 'sleep' ? 'sleeping' : 'waiting'}${end}`, isResettable: false };
}

const quoteName = ({ name }: Obstacle): string => `"${escapeKey(name)}"`;

function summarize([first, ...others]: readonly Obstacle[], text = first?.text): string {
  if (first === undefined) return '';
  return ` The step ${quoteName(first)} ${text}${others.length > 0 ? ', among others' : ''}.`;
}

function describeRetry(props: RetryProps, obstacles: readonly Obstacle[]): Omit<Prompt, 'action' | 'title'> {
  const resettable = obstacles.filter(({ isResettable }) => isResettable);
  const effect =
    props.state === 'dead'
      ? 'If the job died of that error, it will die again unless you reset the step. If the job had ' +
        'handled the error, a reset runs the step although its fallback has already run.'
      : 'The handler runs up to that step, and waits again.' +
        (resettable.length > 0 ? ' A reset skips the backoff, and restores all attempts of the step.' : '');
  return {
    effect: `${summarize(obstacles)} ${effect}`.trim(),
    choices: resettable.map((step) => `Reset ${quoteName(step)}`),
    work: (chosen = []) =>
      retry(
        props,
        obstacles,
        resettable.filter((_, at) => chosen.includes(at)),
      ),
  };
}

async function retry(
  { queue, id, state }: RetryProps,
  obstacles: readonly Obstacle[],
  reset: readonly Obstacle[],
): Promise<string> {
  const resetSteps = reset.length === 0 ? undefined : reset.map(({ name }) => name);
  const body = { key: queue, jobs: [{ action: 'retry', id, resetSteps }] };
  const { jobs } = await call<SettleResponse>('queue/settle', { method: 'POST', body });
  if (jobs[0]?.state === 'missing') return `That job is no longer ${state}: nothing was changed.`;
  if (obstacles.length === 0) return 'Retried 1 job.';
  const kept = obstacles.filter((step) => !reset.includes(step));
  return `Queued the job again.${summarize(reset, 'was reset')}${summarize(kept)}`;
}
