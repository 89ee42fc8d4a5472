/** One banner for each kind of trouble, with the queues that have it. */

import { formatDuration } from '../../../../api/format/format-duration.js';
import { findTroubles, QUEUE_TROUBLES, type QueueTrouble } from '../../../../api/queue-trouble.js';
import type { JobState, QueueStats, QueuesResponse } from '../../../../api/types/queues.js';
import { call } from '../api.js';
import { Banner, UnknownBanner } from '../cluster/banners.js';
import { count } from '../format.js';
import { usePolled } from '../hooks.js';
import { plural } from '../keys/parts.js';
import { QueueLink } from './parts.js';

/** The largest page of the API. */
export const QUEUES_READ = 1000;
const QUEUES_NAMED = 5;
const POLL_MS = 10_000;

interface TroubleText {
  readonly title: string;
  readonly remedy: string;
  /** The states of the jobs that may show the trouble, the most telling first. */
  readonly states: readonly JobState[];
}

export const TROUBLE_TEXTS: Readonly<Record<QueueTrouble, TroubleText>> = {
  'no room': {
    title: 'Jobs have no space to store their steps.',
    remedy: 'Raise the quota, or remove jobs or other keys. The jobs then continue automatically.',
    states: ['active'],
  },
  'no worker': {
    title: 'Jobs are waiting, but there is no worker.',
    remedy: 'Start a worker, or check that it uses the same queue and namespace.',
    states: ['waiting'],
  },
  failing: {
    title: 'Most attempts are failing.',
    remedy: "Check the jobs' errors. A job is retried until it runs out of attempts.",
    states: ['delayed', 'dead', 'waiting', 'active'],
  },
  'dead jobs': {
    title: 'Jobs have failed permanently.',
    remedy: 'Check their errors, then retry or remove them.',
    states: ['dead'],
  },
  slow: {
    title: 'Jobs are waiting a long time.',
    remedy: "Add workers, raise the queue's limits, or look for a handler that hangs.",
    states: ['waiting'],
  },
};

/** The first of these states in which the queue has jobs. */
export function findOccupiedState(stats: QueueStats, states: readonly JobState[]): JobState {
  return states.find((state) => stats[state] > 0) ?? 'waiting';
}

export function QueueBanners() {
  const query = { limit: QUEUES_READ };
  const { value, error } = usePolled((signal) => call<QueuesResponse>('queues', { query, signal }), POLL_MS);
  if (error !== undefined) return <UnknownBanner title="Could not load the queues." error={error} />;
  if (value === undefined) return null;
  return (
    <>
      {QUEUE_TROUBLES.map((trouble) => (
        <TroubleBanner
          key={trouble}
          trouble={trouble}
          queues={value.queues.filter((queue) => findTroubles(queue).includes(trouble))}
        />
      ))}
      {value.cursor !== null && (
        <Banner level="neutral" title={`This page checks only the first ${count(QUEUES_READ)} queues.`}>
          Use <code>kv queue list</code> to check all of them.
        </Banner>
      )}
    </>
  );
}

function TroubleBanner({
  trouble,
  queues,
}: {
  readonly trouble: QueueTrouble;
  readonly queues: readonly QueueStats[];
}) {
  if (queues.length === 0) return null;
  const { title, remedy, states } = TROUBLE_TEXTS[trouble];
  const largest = queues
    .map((queue) => ({ queue, state: findOccupiedState(queue, states) }))
    .toSorted((a, b) => b.queue[b.state] - a.queue[a.state])
    .slice(0, QUEUES_NAMED);
  return (
    <Banner level="warning" title={title}>
      {largest.map(({ queue, state }) => (
        <p key={queue.key}>
          <QueueLink queue={queue.key} state={state} /> has {plural(queue[state], `${state} job`)}
          {state === 'waiting' &&
            queue.oldestAgeMs !== null &&
            `, the oldest for ${formatDuration(queue.oldestAgeMs)}`}
          .
        </p>
      ))}
      <p class="muted">
        {remedy}{' '}
        {queues.length > QUEUES_NAMED && <a href="#/queues">See all {count(queues.length)} queues</a>}
      </p>
    </Banner>
  );
}
