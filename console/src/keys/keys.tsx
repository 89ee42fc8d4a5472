import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { type ApiError, apiErrorOf } from '../api.js';
import { goTo, linkTo, type Route } from '../hooks.js';
import { Alert, Expiry, Field, submitTo } from '../components.js';
import { Detail } from './detail.js';
import { LiveChanges } from './changes.js';
import { listBelow, type Listing, ROWS } from './listing.js';
import type { Row } from './rows.js';

/** Lists, shows and edits keys. Prefix and key are part of the URL. */
export function Keys({ route, signIns }: { readonly route: Route; readonly signIns: number }) {
  const prefix = route.params.get('prefix') ?? '';
  const key = route.params.get('key') ?? undefined;
  const isNew = route.params.has('new');
  const { listing, error, more, reload } = useListing(prefix, signIns);
  const open = (name: string): void => goTo('keys', { prefix, key: name });
  const search = submitTo((field) => {
    reload();
    goTo('keys', { prefix: field('prefix') });
  });
  return (
    <>
      <h1>Keys</h1>
      <form class="fields" role="search" onSubmit={search}>
        <Field label="Keys with prefix" name="prefix" value={prefix} key={prefix} />
        <button type="submit">Show</button>
        <button type="button" onClick={() => goTo('keys', { prefix, new: '1' })}>
          New key
        </button>
      </form>
      <Breadcrumbs prefix={prefix} />
      <Alert error={error} />
      <div class="columns">
        <section aria-label="Keys">
          <ul class="rows">
            {listing?.rows.map((row) => (
              <li key={`${row.kind} ${row.name}`}>
                <RowLink row={row} prefix={prefix} selected={key} />
              </li>
            ))}
          </ul>
          {listing?.rows.length === 0 && <p class="muted">No keys with this prefix.</p>}
          {listing?.next !== undefined && (
            <button type="button" onClick={more}>
              More
            </button>
          )}
          <LiveChanges prefix={prefix} />
        </section>
        {(key !== undefined || isNew) && (
          <Detail
            key={key ?? ''}
            name={key}
            suggestedKey={prefix}
            onSaved={(name) => {
              reload();
              open(name);
            }}
            onDeleted={() => {
              reload();
              goTo('keys', { prefix });
            }}
          />
        )}
      </div>
    </>
  );
}

/** @param signIns a change reloads the list, since another user may see other keys */
function useListing(prefix: string, signIns: number) {
  const [listing, setListing] = useState<Listing>();
  const [error, setError] = useState<ApiError>();
  const [round, setRound] = useState(0);
  /** Aborts the requests of a listing when another one replaces it. */
  const stop = useRef(new AbortController());
  const load = useCallback(
    (before: Listing | undefined, signal: AbortSignal, rowsMin?: number) => {
      listBelow(prefix, before?.next, signal, rowsMin).then(
        ({ rows, next }) => {
          if (signal.aborted) return;
          setError(undefined);
          setListing({ rows: [...(before?.rows ?? []), ...rows], next });
        },
        (caught: unknown) => {
          if (!signal.aborted) setError(apiErrorOf(caught));
        },
      );
    },
    [prefix],
  );
  // Rows are named relative to their prefix.
  useEffect(() => setListing(undefined), [prefix]);
  useEffect(() => {
    stop.current = new AbortController();
    load(undefined, stop.current.signal, Math.max(listing?.rows.length ?? 0, ROWS));
    return () => stop.current.abort();
  }, [load, round, signIns]);
  return {
    listing,
    error,
    more: () => load(listing, stop.current.signal),
    reload: () => setRound((before) => before + 1),
  };
}

/** Links to each part of the prefix. */
function Breadcrumbs({ prefix }: { readonly prefix: string }) {
  const parts = prefix.match(/[^/]*\/|[^/]+$/g) ?? [];
  return (
    <nav aria-label="Prefix">
      <a href="#/keys">all keys</a>
      {parts.map((part, at) => {
        const until = parts.slice(0, at + 1).join('');
        return (
          <a key={until} href={linkTo('keys', { prefix: until })}>
            {part}
          </a>
        );
      })}
    </nav>
  );
}

interface RowProps {
  readonly row: Row;
  readonly prefix: string;
  readonly selected: string | undefined;
}

function RowLink({ row, prefix, selected }: RowProps) {
  if (row.kind === 'folder')
    return (
      <a class="folder" href={linkTo('keys', { prefix: row.prefix })}>
        <span>{row.name}</span>
      </a>
    );
  return (
    <a
      href={linkTo('keys', { prefix, key: row.key })}
      aria-current={row.key === selected ? 'true' : undefined}
    >
      <span>{row.name === '' ? <i>(the prefix itself)</i> : row.name}</span>
      {row.ttlMs !== undefined && (
        <small>
          <Expiry ttlMs={row.ttlMs} revision={row.revision} />
        </small>
      )}
    </a>
  );
}
