/** One banner for each kind of trouble, with the queues that have it. */

import { formatDuration } from '../../../../api/format-duration.js';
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

/** `state` is that of the jobs which show the trouble. */
export const TROUBLE_TEXTS: Readonly<
  Record<QueueTrouble, { readonly title: string; readonly remedy: string; readonly state: JobState }>
> = {
  'no room': {
    title: 'Jobs have no space to store their steps.',
    remedy: 'Raise the quota, or remove jobs or other keys. The jobs then continue automatically.',
    state: 'active',
  },
  'no worker': {
    title: 'Jobs are waiting, but there is no worker.',
    remedy: 'Start a worker, or check that it uses the same queue and namespace.',
    state: 'waiting',
  },
  failing: {
    title: 'Most attempts are failing.',
    remedy: "Check the delayed jobs' errors. They are retried until they run out of attempts.",
    state: 'delayed',
  },
  'dead jobs': {
    title: 'Jobs have failed permanently.',
    remedy: 'Check their errors, then retry or remove them.',
    state: 'dead',
  },
  slow: {
    title: 'Jobs are waiting a long time.',
    remedy: "Add workers, raise the queue's limits, or look for a handler that hangs.",
    state: 'waiting',
  },
};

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
  const { title, remedy, state } = TROUBLE_TEXTS[trouble];
  const largest = queues.toSorted((a, b) => b[state] - a[state]).slice(0, QUEUES_NAMED);
  return (
    <Banner level="warning" title={title}>
      {largest.map((queue) => (
        <p key={queue.key}>
          <QueueLink queue={queue.key} state={state} /> has {plural(queue[state], `${state} job`)}
          {state === 'waiting' && `, the oldest for ${formatDuration(queue.oldestAgeMs ?? 0)}`}.
        </p>
      ))}
      <p class="muted">
        {remedy}{' '}
        {queues.length > QUEUES_NAMED && <a href="#/queues">See all {count(queues.length)} queues</a>}
      </p>
    </Banner>
  );
}
