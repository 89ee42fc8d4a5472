import { useEffect, useRef, useState } from 'preact/hooks';
import { type ApiError, apiErrorOf } from '../../api.js';
import { useRetry } from '../../hooks.js';
import { addRows, EMPTY_LISTING, type Listing, type ListScope, ROWS } from './listing.js';

/** Rows are named relative to their scope, and must never be shown under another one. */
interface ListingState extends ListScope {
  readonly listing: Listing | undefined;
  readonly isLoading?: boolean;
  readonly error?: ApiError | undefined;
}

export type LoadedListing = ReturnType<typeof useListing>;

/**
 * @param round a change reloads the list
 * @param isShown nothing is loaded without it
 */
export function useListing(scope: ListScope, round: string, isShown: boolean) {
  const { prefix, separator } = scope;
  const loading: ListingState = { ...scope, listing: undefined, isLoading: true };
  const [stored, setState] = useState(loading);
  const state = stored.prefix === prefix && stored.separator === separator ? stored : loading;
  /** Aborts the requests of a listing when another one replaces it. */
  const stop = useRef(new AbortController());
  const shownRows = state.listing?.rows.length ?? 0;

  const load = async (from: Listing, rowsMin: number): Promise<void> => {
    stop.current.abort();
    stop.current = new AbortController();
    const { signal } = stop.current;
    let [listing, shown] = [from, state.listing];
    const show = (more: Pick<ListingState, 'isLoading' | 'error'>): void => {
      if (!signal.aborted) setState({ ...scope, listing: shown, ...more });
    };
    try {
      // The error stays until a request succeeds, or it would flicker with each retry.
      show({ isLoading: true, error: state.error });
      for await (listing of addRows(from, scope, rowsMin, signal)) {
        // A list that is reloaded keeps its rows, and its scroll position, until it is as long.
        if (listing.rows.length >= shownRows) shown = listing;
        show({ isLoading: true });
      }
      shown = listing;
      show({});
    } catch (caught) {
      const error = apiErrorOf(caught);
      if (error.code === 'forbidden') shown = undefined;
      show({ error });
    }
  };

  const reload = (): void => {
    if (isShown) void load(EMPTY_LISTING, Math.max(shownRows, ROWS));
  };
  useRetry(state.isLoading === true ? undefined : state.error, reload);
  useEffect(() => {
    reload();
    return () => stop.current.abort();
  }, [prefix, separator, round, isShown]);
  return {
    ...state,
    more: () => void load(state.listing ?? EMPTY_LISTING, shownRows + ROWS),
  };
}
