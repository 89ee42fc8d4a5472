/** Searches inside the names of keys. The store has no index for that, so the names are read. */

import { LIST_LIMIT_MAX } from '../../../../../api/limits.js';
import type { ListResponse } from '../../../../../api/types.js';
import { call, withTimeout } from '../../api.js';
import { ROWS } from './listing.js';

/** Limits what one click costs the node. */
const REQUESTS_MAX = 100;

export interface Search {
  readonly matches: readonly string[];
  /** The number of names that were read. */
  readonly searched: number;
  /** Where it goes on; null at the end. */
  readonly cursor: string | null;
}

export const NEW_SEARCH: Search = { matches: [], searched: 0, cursor: '' };

/** Finds the text literally, in upper or lower case. */
export const createPattern = (text: string): RegExp =>
  new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, String.raw`\$&`), 'iu');

/** Goes on until it has a page of further matches, and yields after each request. */
export async function* searchNames(
  { matches, searched, cursor }: Search,
  prefix: string,
  pattern: RegExp,
  signal: AbortSignal,
): AsyncGenerator<Search> {
  const enough = matches.length + ROWS;
  for (
    let requests = 0;
    requests < REQUESTS_MAX && matches.length < enough && cursor !== null;
    requests += 1
  ) {
    const page: ListResponse = await call('kv', {
      query: { prefix, cursor, keysOnly: true, limit: LIST_LIMIT_MAX, latest: true },
      signal: withTimeout(signal),
    });
    matches = [...matches, ...page.entries.map(({ key }) => key).filter((key) => pattern.test(key))];
    searched += page.entries.length;
    ({ cursor } = page);
    yield { matches, searched, cursor };
  }
}
