/** The keys below a prefix whose names contain a text, while they are being found. */

import { useEffect, useRef, useState } from 'preact/hooks';
import { type ApiError, apiErrorOf } from '../../api.js';
import { PolledAlert } from '../../components.js';
import { count } from '../../format.js';
import { linkTo, useRetry } from '../../hooks.js';
import { useReadableClause } from '../../rights.js';
import { Escaped, plural } from '../parts.js';
import { createPattern, NEW_SEARCH, type Search, searchNames } from './search.js';

interface ResultsProps {
  readonly prefix: string;
  readonly contains: string;
  readonly selected: string | undefined;
}

/** Searches once: another search needs another `key`. */
export function SearchResults({ prefix, contains, selected }: ResultsProps) {
  const pattern = createPattern(contains);
  const { search, isRunning, error, goOn, stop } = useSearch(prefix, pattern);
  const readable = useReadableClause();
  const { matches, searched, cursor } = search;
  return (
    <>
      <PolledAlert error={error} />
      <ul class="rows" aria-busy={isRunning}>
        {matches.map((key) => (
          <li key={key} class="match">
            <a
              href={linkTo('keys', { prefix, contains, key })}
              aria-current={key === selected ? 'true' : undefined}
            >
              <Marked name={key} pattern={pattern} />
            </a>
          </li>
        ))}
      </ul>
      {cursor === null && matches.length === 0 && (
        <p class="empty">No key names{readable} contain this text.</p>
      )}
      <p class="list-foot">
        <span class="muted" role="status">
          {count(matches.length)} found among {plural(searched, 'key')}{' '}
          {cursor === null ? 'in total' : 'so far'}.{isRunning && ' Searching …'}
        </span>
        {cursor !== null && (
          <button type="button" onClick={isRunning ? stop : goOn}>
            {isRunning ? 'Stop' : 'Search further'}
          </button>
        )}
      </p>
    </>
  );
}

interface SearchState {
  readonly search: Search;
  readonly isRunning: boolean;
  readonly error?: ApiError;
}

function useSearch(prefix: string, pattern: RegExp) {
  const [state, setState] = useState<SearchState>({ search: NEW_SEARCH, isRunning: true });
  const running = useRef(new AbortController());
  const run = async (): Promise<void> => {
    running.current = new AbortController();
    const { signal } = running.current;
    let { search } = state;
    try {
      setState({ search, isRunning: true });
      for await (search of searchNames(search, prefix, pattern, signal))
        setState({ search, isRunning: true });
      setState({ search, isRunning: false });
    } catch (error) {
      setState({ search, isRunning: false, ...(!signal.aborted && { error: apiErrorOf(error) }) });
    }
  };
  const stop = (): void => running.current.abort();
  useEffect(() => {
    void run();
    return stop;
  }, []);
  const goOn = (): void => void run();
  useRetry(state.error, goOn);
  return { ...state, goOn, stop };
}

function Marked({ name, pattern }: { readonly name: string; readonly pattern: RegExp }) {
  const { index = 0, 0: found = '' } = pattern.exec(name) ?? {};
  return (
    <>
      <Escaped text={name.slice(0, index)} />
      <mark>
        <Escaped text={found} />
      </mark>
      <Escaped text={name.slice(index + found.length)} />
    </>
  );
}
