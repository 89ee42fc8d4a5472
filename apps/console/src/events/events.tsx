import { useRef } from 'preact/hooks';
import { formatDuration } from '../../../../api/format/format-duration.js';
import type { ClusterEvent, EventsResponse } from '../../../../api/observability.js';
import { call } from '../api.js';
import { NodeName } from '../cluster/node-name.js';
import { clock } from '../format.js';
import { goTo, type Route, usePolled } from '../hooks.js';
import { Alert, PolledAlert } from '../components.js';

const POLL_MS = 1_000;
const EVENTS_MAX = 500;
const OVERLAP_MS = 10_000;
const HEARTBEATS = 'with heartbeats';

/** The events, newest first, with filters that are part of the URL. */
export function Events({ route: { params } }: { readonly route: Route }) {
  const param = (name: string): string => params.get(name) ?? '';
  const filter = { type: param('type'), node: param('node'), level: param('level'), calls: param('calls') };
  const cache = useRef({ key: '', events: [] as readonly ClusterEvent[] });
  const cacheKey = `${filter.type} ${filter.calls}`;
  const { value, error } = usePolled(async (signal) => {
    const before = cache.current.key === cacheKey ? cache.current.events : [];
    const query = {
      limit: EVENTS_MAX,
      type: filter.type === '' ? undefined : filter.type,
      calls: filter.type === '' && filter.calls === '' ? false : undefined,
      heartbeats: filter.calls === HEARTBEATS ? true : undefined,
      // Clocks of nodes differ, so time ranges overlap, and duplicates are removed by id.
      since: before[0] && new Date(Date.parse(before[0].time) - OVERLAP_MS).toISOString(),
    };
    const answer = await call<EventsResponse>('cluster/events', { query, signal });
    const known = new Set(before.map(({ id }) => id));
    const events = [...answer.events.filter(({ id }) => !known.has(id)), ...before]
      .sort((a, b) => (a.time < b.time ? 1 : -1))
      .slice(0, EVENTS_MAX);
    cache.current = { key: cacheKey, events };
    return { events, unreachable: answer.unreachable ?? [], warning: answer.warning };
  }, POLL_MS);
  const events = value?.events ?? [];
  const isShown = (event: ClusterEvent): boolean =>
    [event.node, ''].includes(filter.node) && [event.level, ''].includes(filter.level);
  const shown = events.filter(isShown);
  const sorted = (names: readonly string[]): string[] => [...new Set(names)].filter(Boolean).sort();
  const choices = [
    ['type', 'Type', 'all', sorted([...events.map(({ type }) => type), filter.type])],
    ['node', 'Node', 'all', sorted(events.map(({ node }) => node))],
    ['level', 'Level', 'all', ['info', 'warning', 'error']],
    ['calls', 'Calls between nodes', 'hidden', ['shown', HEARTBEATS]],
  ] as const;
  return (
    <>
      <h1>Events</h1>
      <div class="fields" role="group" aria-label="Filters">
        {choices.map(([name, label, none, options]) => (
          <label key={name}>
            {label}
            <select
              value={filter[name]}
              onChange={(event) => goTo('events', { ...filter, [name]: event.currentTarget.value })}
            >
              <option value="">{none}</option>
              {options.map((option) => (
                <option key={option}>{option}</option>
              ))}
            </select>
          </label>
        ))}
      </div>
      <PolledAlert error={error} />
      {value?.warning !== undefined && <Alert error={{ message: value.warning }} />}
      {(value?.unreachable.length ?? 0) > 0 && (
        <p class="muted">Events from unreachable nodes are missing: {value?.unreachable.join(', ')}.</p>
      )}
      <ol class="timeline">
        {shown.map((event) => (
          <EventLine key={event.id} event={event} />
        ))}
      </ol>
      {value !== undefined && value.warning === undefined && shown.length === 0 && (
        <p class="muted">No matching events.</p>
      )}
    </>
  );
}

export function EventLine({ event }: { readonly event: ClusterEvent }) {
  const { time, node, type, level, message, durationMs, error, client, details } = event;
  const text = (
    <>
      {message}
      {durationMs !== undefined && <small> {formatDuration(durationMs)}</small>}
      {error !== undefined && error !== '' && <small class="error"> {error}</small>}
      {client && (
        <small>
          {' '}
          by {client.name ?? 'an anonymous client'} from {client.address}
        </small>
      )}
    </>
  );
  return (
    <li class={level}>
      <time dateTime={time} title={time}>
        {clock(time)}
      </time>
      <span>
        <NodeName id={node} />
      </span>
      <span class="type">{type}</span>
      {details === undefined ? (
        <span class="text">{text}</span>
      ) : (
        <details class="text">
          <summary>{text}</summary>
          <pre>{JSON.stringify(details, null, 2)}</pre>
        </details>
      )}
    </li>
  );
}
