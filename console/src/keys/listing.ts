/** Lists keys like directories, split at slashes. */

import type { ListResponse } from '../../../api/types.js';
import { ApiError, call } from '../api.js';
import { type Row, rowsOf } from './rows.js';

export const ROWS = 100;
/** Per listing, to limit the cost of a click. */
const REQUESTS_MAX = 40;
const PAGE_SIZE = 50;

export interface Listing {
  readonly rows: readonly Row[];
  /** Where the next part of the listing starts; undefined at the end. */
  readonly next: string | undefined;
}

/**
 * Lists what is directly below `prefix`, starting at the key `start`. It reads only the first keys
 * of each folder, so that the size of folders does not matter.
 *
 * @param rowsMin so that a list keeps its length when it is reloaded
 */
export async function listBelow(
  prefix: string,
  start: string | undefined,
  signal: AbortSignal,
  rowsMin = ROWS,
): Promise<Listing> {
  const rows: Row[] = [];
  let from = start ?? '';
  for (let requests = 0; requests < REQUESTS_MAX && rows.length < rowsMin; requests += 1) {
    const query = { prefix, start: from, limit: PAGE_SIZE, keysOnly: true };
    let page: ListResponse;
    try {
      page = await call<ListResponse>('kv', { query, signal });
    } catch (error) {
      // The user may not read any key after the last row.
      if (from !== '' && error instanceof ApiError && error.code === 'forbidden')
        return { rows, next: undefined };
      throw error;
    }
    const { entries, cursor } = page;
    const { added, next } = rowsOf(entries, prefix);
    rows.push(...added);
    if (next === undefined && cursor === null) return { rows, next: undefined };
    // The next possible key.
    from = next ?? `${entries.at(-1)?.key ?? ''}\u0000`;
  }
  return { rows, next: from };
}
