/** The changes of keys, from `GET /watch`. */

import { useEffect, useRef, useState } from 'preact/hooks';
import type { WatchCutOff, WatchEvent } from '../../../../api/types.js';
import { ApiError, apiErrorOf, stream } from '../api.js';
import { linkTo } from '../hooks.js';
import { Alert } from '../components.js';
import { Concealed, Escaped } from './parts.js';
import { formatValue } from './value.js';

const EVENTS_MAX = 50;
/** Thousands of changes may arrive at once, so the page is updated in batches. */
const DRAW_MS = 200;
const TEXT_MAX = 200;

type Query = Readonly<Record<string, string>>;

/** Reads changes until `signal` is aborted, and rejects when the stream ends. */
async function watchChanges(
  query: Query,
  signal: AbortSignal,
  onChange: (event: WatchEvent) => void,
): Promise<void> {
  try {
    await stream('watch', query, signal, (type, data) => {
      if (type === 'cut-off') throw new ApiError((data as WatchCutOff).code, 'the node closed the stream');
      onChange(data as WatchEvent);
    });
    throw new ApiError('ended', 'the node closed the stream');
  } catch (error) {
    throw error instanceof ApiError ? error : new ApiError('ended', 'the connection to the node was lost');
  }
}

/** Watches while `isOn`. Returns the latest changes, newest first, and any error that ended it. */
function useChanges(isOn: boolean, query: Query) {
  const [events, setEvents] = useState<readonly WatchEvent[]>([]);
  const [error, setError] = useState<ApiError>();
  const text = JSON.stringify(query);
  useEffect(() => {
    if (!isOn) return undefined;
    const stop = new AbortController();
    let pending: WatchEvent[] = [];
    const draw = (): void => {
      const newest = pending.reverse();
      pending = [];
      if (newest.length > 0) setEvents((before) => [...newest, ...before].slice(0, EVENTS_MAX));
    };
    const timer = setInterval(draw, DRAW_MS);
    setError(undefined);
    watchChanges(query, stop.signal, (event) => {
      pending.push(event);
      if (pending.length > EVENTS_MAX) pending.shift();
    }).catch((caught: unknown) => {
      if (stop.signal.aborted) return;
      draw();
      setError(apiErrorOf(caught));
    });
    return () => {
      stop.abort();
      clearInterval(timer);
      setEvents([]);
    };
  }, [isOn, text]);
  return { events, error };
}

interface LiveChangesProps {
  readonly prefix: string;
  /** The list above has finished loading, and says that there are no keys. */
  readonly isListEmpty: boolean;
  readonly reloadList: () => void;
}

/** Shows changes below a prefix as they happen. */
export function LiveChanges({ prefix, isListEmpty, reloadList }: LiveChangesProps) {
  const [isOn, setOn] = useState(false);
  const { events, error } = useChanges(isOn, { prefix });
  useEffect(() => {
    if (error !== undefined) setOn(false);
  }, [error]);
  const latestPut = events.find(({ type }) => type === 'put');
  const listedPut = useRef<WatchEvent | undefined>(undefined);
  useEffect(() => {
    // The key may be gone again, so each write causes at most one reload.
    if (!isListEmpty || latestPut === undefined || latestPut === listedPut.current) return;
    listedPut.current = latestPut;
    reloadList();
  }, [isListEmpty, latestPut]);
  return (
    <section class="live">
      <label>
        <input type="checkbox" checked={isOn} onChange={(event) => setOn(event.currentTarget.checked)} /> Live
        changes
      </label>
      <Alert error={error} />
      <ol aria-live="off">
        {events.map((event) => (
          <li key={`${event.revision}.${event.n}`}>
            <a href={linkTo('keys', { prefix, key: event.key })}>
              <Escaped text={event.key} />
            </a>{' '}
            <ChangeText event={event} />
          </li>
        ))}
      </ol>
    </section>
  );
}

/** A change in one line. */
function ChangeText({ event }: { readonly event: WatchEvent }) {
  const { key, type, reason, value = '', valueBase64 } = event;
  if (type === 'delete') return <em>{reason === 'expired' ? 'expired' : 'deleted'}</em>;
  const line =
    valueBase64 === undefined ? value.replace(/\s+/g, ' ') : formatValue({ valueBase64 }).text.slice(10, 60);
  if (line === '') return <em>empty</em>;
  return (
    <Concealed name={key} text={value}>
      <code>
        <Escaped text={line.length > TEXT_MAX ? `${line.slice(0, TEXT_MAX)}…` : line} isValue />
      </code>
    </Concealed>
  );
}
