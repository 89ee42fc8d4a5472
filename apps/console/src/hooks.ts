import { useContext, useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { ApiError, apiErrorOf } from './api.js';
import { ShowOutcomeContext } from './outcome.js';
import { confirmDiscard } from './unsaved.js';

export interface Loaded<T> {
  readonly value?: T;
  readonly error?: ApiError | undefined;
}

/** The last value outlasts a failed request, unless the user may no longer read it. */
export function addError<T>(before: Loaded<T>, error: ApiError): Loaded<T> {
  return error.code === 'forbidden' ? { error } : { ...before, error };
}

const RETRY_MS = 2_000;

/** Calls `retry` a while after each failed read, unless the node would refuse it again. */
export function useRetry(error: ApiError | undefined, retry: () => void): void {
  const latest = useRef(retry);
  latest.current = retry;
  useEffect(() => {
    if (error === undefined || error.problem?.retryable === false) return undefined;
    const timer = setTimeout(() => latest.current(), RETRY_MS);
    return () => clearTimeout(timer);
  }, [error]);
}

/**
 * Polls `intervalMs` after each response while the page is visible. `refresh` polls immediately.
 */
export function usePolled<T>(fetchValue: (signal: AbortSignal) => Promise<T>, intervalMs: number) {
  const [state, setState] = useState<Loaded<T>>({});
  const [round, setRound] = useState(0);
  const latest = useRef(fetchValue);
  latest.current = fetchValue;
  useEffect(() => {
    const stop = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async (): Promise<void> => {
      if (!document.hidden) {
        try {
          const value = await latest.current(AbortSignal.any([stop.signal, AbortSignal.timeout(5_000)]));
          if (!stop.signal.aborted) setState({ value });
        } catch (error) {
          if (stop.signal.aborted) return;
          const apiError =
            error instanceof ApiError ? error : new ApiError('timeout', 'the request timed out');
          setState((before) => addError(before, apiError));
        }
      }
      if (!stop.signal.aborted) timer = setTimeout(() => void poll(), intervalMs);
    };
    void poll();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [intervalMs, round]);
  return { ...state, refresh: () => setRound((before) => before + 1) };
}

/**
 * The URL's fragment, as page and parameters, so that pages can be linked and the
 * back button works.
 */
export interface Route {
  readonly page: string;
  readonly params: URLSearchParams;
}

function parseRoute(hash: string): Route {
  const [page = '', query = ''] = hash.replace(/^#\/?/, '').split('?');
  return { page: page === '' ? 'overview' : page, params: new URLSearchParams(query) };
}

/** Follows the URL, unless that would drop input and the user prefers to stay. */
export function useRoute(): Route {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useEffect(() => {
    const onChange = ({ oldURL }: HashChangeEvent): void => {
      if (confirmDiscard('form')) setRoute(parseRoute(location.hash));
      // The event can't be cancelled. After Back, `replaceState` would overwrite the earlier page.
      else history.pushState(null, '', oldURL);
    };
    addEventListener('hashchange', onChange);
    return () => removeEventListener('hashchange', onChange);
  }, []);
  return route;
}

/** The URL of a page; empty parameters are omitted. */
export function linkTo(page: string, params: Readonly<Record<string, string>>): string {
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => value !== ''));
  return `#/${page}${query.size === 0 ? '' : `?${query.toString()}`}`;
}

export function goTo(page: string, params: Readonly<Record<string, string>>): void {
  location.hash = linkTo(page, params);
}

export type Action = ReturnType<typeof useAction>;

/**
 * Runs one action at a time, and shows its result or error.
 *
 * @param onSuccess called after each successful action
 */
export function useAction(onSuccess?: () => void) {
  const [isBusy, setBusy] = useState(false);
  const show = useContext(ShowOutcomeContext);
  const perform = async <T>(work: () => Promise<T>, onResult: (result: T) => void): Promise<void> => {
    show({ message: 'Working …' });
    setBusy(true);
    try {
      onResult(await work());
    } catch (caught) {
      show({ message: apiErrorOf(caught).message, isError: true });
    } finally {
      setBusy(false);
    }
  };
  return {
    run: (work: () => Promise<string>): void =>
      void perform(work, (message) => {
        // It may go to another page, which is then the one to show the outcome.
        onSuccess?.();
        show({ message });
      }),
    /** Loads what a question needs to know before it is asked. */
    prepare: <T>(load: () => Promise<T>, ask: (loaded: T) => void): void =>
      void perform(load, (loaded) => {
        show(undefined);
        ask(loaded);
      }),
    isBusy,
    clear: () => show(undefined),
  };
}

export function useMediaQuery(query: string): boolean {
  const list = useMemo(() => matchMedia(query), [query]);
  const [, setMatches] = useState(list.matches);
  useLayoutEffect(() => {
    const onChange = (): void => setMatches(list.matches);
    list.addEventListener('change', onChange);
    return () => list.removeEventListener('change', onChange);
  }, [list]);
  return list.matches;
}
