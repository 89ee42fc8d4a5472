/** Lists keys like directories, split at a separator. */

import type { PreviewListResponse } from '../../../../../api/inspection/previews.js';
import { call, withTimeout } from '../../api.js';
import { type Row, toRows } from './rows.js';

export const ROWS = 100;
const PREVIEW_BYTES = 160;
/** Limits what one click costs the node. */
const REQUESTS_MAX = 40;

export interface ListScope {
  readonly prefix: string;
  readonly separator: string;
}

export interface Listing {
  readonly rows: readonly Row[];
  /** Where further rows begin; undefined at the end. */
  readonly next: { readonly cursor?: string } | undefined;
}

export const EMPTY_LISTING: Listing = { rows: [], next: {} };

/** The keys in the rows; `isWhole` if these are all that have the prefix. */
export function countListed({ rows, next }: Listing) {
  const keys = rows.reduce((sum, row) => sum + (row.kind === 'folder' ? row.count : 1), 0);
  return { keys, isWhole: next === undefined };
}

/** At the latest revision, since the user may ask for more rows much later. */
function listPage(query: object, signal: AbortSignal): Promise<PreviewListResponse> {
  return call('kv', {
    query: { previewBytes: PREVIEW_BYTES, latest: true, ...query },
    signal: withTimeout(signal),
  });
}

/** Adds rows until there are `rowsMin`, and yields the listing after each request. */
export async function* addRows(
  listing: Listing,
  { prefix, separator }: ListScope,
  rowsMin: number,
  signal: AbortSignal,
): AsyncGenerator<Listing> {
  let { rows, next } = listing;
  for (let requests = 0; requests < REQUESTS_MAX && rows.length < rowsMin && next; requests += 1) {
    const limit = Math.min(ROWS, rowsMin - rows.length);
    const page = await listPage({ prefix, delimiter: separator, limit, ...next }, signal);
    rows = toRows(page, rows);
    next = page.cursor === null ? undefined : { cursor: page.cursor };
    yield { rows, next };
  }
}
