/** Reads the versions of a key, and the kept changes of a prefix. */

import { useEffect, useState } from 'preact/hooks';
import type {
  HistoryResponse,
  HistoryVersion,
  KeptChangesResponse,
} from '../../../../../api/types/history.js';
import type { WireValue } from '../../../../../api/types.js';
import { apiErrorOf, call, withTimeout } from '../../api.js';
import { addError, type Loaded, useRetry } from '../../hooks.js';

const PAGE_ROWS = 10;
/** Kept changes have no values, and one revision may have many. */
const PAGE_CHANGES = 200;

export const EXPIRY_LOST =
  'That version had an expiry or a lease, but the key will be permanent. A lock would never be ' +
  'released, and a session would never expire.';

/** Loads a value, and again after a failure or whenever one of the `inputs` changes. */
export function useLoaded<T>(load: (signal: AbortSignal) => Promise<T>, inputs: readonly unknown[]) {
  const [state, setState] = useState<Loaded<T>>({});
  const [retries, setRetries] = useState(0);
  useRetry(state.error, () => setRetries(retries + 1));
  useEffect(() => {
    const stop = new AbortController();
    load(withTimeout(stop.signal)).then(
      (value) => !stop.signal.aborted && setState({ value }),
      (error: unknown) => !stop.signal.aborted && setState((before) => addError(before, apiErrorOf(error))),
    );
    return () => stop.abort();
  }, [...inputs, retries]);
  return state;
}

export async function readHistory(key: string, pages: number, signal: AbortSignal): Promise<HistoryResponse> {
  const { all, last } = await readPages<HistoryResponse>('history', { key }, pages, signal);
  return { ...last, versions: all.flatMap(({ versions }) => versions) };
}

export async function readKeptChanges(
  prefix: string,
  pages: number,
  signal: AbortSignal,
): Promise<KeptChangesResponse> {
  const query = { prefix, limit: String(PAGE_CHANGES) };
  const { all, last } = await readPages<KeptChangesResponse>('history/changes', query, pages, signal);
  return { ...last, changes: all.flatMap(({ changes }) => changes) };
}

async function readPages<Page extends { readonly cursor: string | null }>(
  path: string,
  query: Readonly<Record<string, string>>,
  pages: number,
  signal: AbortSignal,
) {
  const read = (cursor?: string) =>
    call<Page>(path, { query: { limit: PAGE_ROWS, cursor, ...query }, signal });
  let last = await read();
  const all = [last];
  while (all.length < pages && last.cursor !== null) {
    last = await read(last.cursor);
    all.push(last);
  }
  return { all, last };
}

export function isErased(version: HistoryVersion | undefined): boolean {
  return version?.type === 'put' && version.erased !== undefined;
}

export function isExpiring(version: HistoryVersion | undefined): boolean {
  return version?.type === 'put' && version.isExpiring === true;
}

/** Undefined for a deletion, and for an erased value. */
export function valueOf(version: HistoryVersion | undefined): WireValue | undefined {
  if (version?.type !== 'put' || isErased(version)) return undefined;
  return version.valueBase64 === undefined ? { value: version.value } : { valueBase64: version.valueBase64 };
}
