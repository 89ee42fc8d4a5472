/** `GET /kv`: a page of a listing, with its folders, or a count. */

import type { z } from 'zod';
import { LIST_LIMIT_MAX } from '../../../../api/limits.js';
import { HEADERS, type ListResponse } from '../../../../api/types.js';
import type { ListQuery } from '../../../../store/queries.js';
import { digestReadable } from '../../../access/principal.js';
import { answerBody, answerValues, wireEntry, wireMetadata } from '../../answer.js';
import type { Context } from '../../context.js';
import { badField } from '../../errors.js';
import { params } from '../../schema/requests.js';
import { timeSlicedIfLarge, isLarge } from '../../time-slices.js';
import { previewEntries } from '../inspection/previews.js';
import { disconnectSignal } from '../request.js';
import { route } from '../route.js';
import { decodeCursor, encodeCursor } from './list-cursor.js';

/** A page ends early at this size, since it is held in memory several times until it is sent. */
export const PAGE_BYTES_MAX = 1024 * 1024;

export const listRoute = route('list', {
  details:
    "A cursor stays within its listing's range. It continues at its page's revision or, if that was " +
    'compacted, at the current revision. ' +
    'With the revision parameter, every page is read at that revision or fails.',
  query: params.list,
  answers: 'ListAnswer',
  async answer(ctx, given) {
    const { entries, revision, bytes, body } = await readPage(ctx, given, PAGE_BYTES_MAX);
    ctx.set(HEADERS.readable, digestReadable(ctx.state.permit?.principal));
    ctx.state.revision = revision;
    // Only a long value takes a page beyond what one step can serialize, which is much faster.
    if (entries.some(({ value }) => isLarge(value.length))) return answerValues(ctx, bytes, body);
    return answerBody(
      ctx,
      200,
      await timeSlicedIfLarge(bytes, () => Buffer.from(JSON.stringify(body())), ctx.state.timeSliced),
    );
  },
});

export type ListParams = z.output<typeof params.list>;

/** The one way to read a page, for its own request and for a pipeline. */
export async function readPage(
  ctx: Context,
  { consistency, cursor = '', revision: at, verbose, countOnly, previewBytes, latest, ...bounds }: ListParams,
  bytesMax: number,
) {
  const { limit = LIST_LIMIT_MAX, reverse = false, keysOnly = false, end, delimiter } = bounds;
  if (countOnly === true && delimiter !== undefined)
    throw badField('delimiter', "can't be combined with countOnly; each folder already includes its count");
  if (bounds.countMax !== undefined && delimiter === undefined)
    throw badField('countMax', 'only limits folder counts, so it requires a delimiter');
  if (bounds.offset !== undefined && (cursor !== '' || delimiter !== undefined))
    throw badField('offset', "can't be combined with cursor or delimiter; leave it out");
  if (keysOnly && previewBytes !== undefined)
    throw badField('previewBytes', "can't be combined with keysOnly; use only one of them");
  if (bounds.forTxn === true && (countOnly === true || (delimiter ?? bounds.offset) !== undefined))
    throw badField('forTxn', "can't be combined with countOnly, delimiter or offset");
  if (latest === true && at !== undefined)
    throw badField('latest', "can't be combined with revision; use only one of them");
  const range = { prefix: bounds.prefix, start: bounds.start, end: end === '' ? undefined : end, reverse };
  const query: ListQuery = {
    ...bounds,
    ...range,
    ...(cursor !== '' && decodeCursor(cursor, range)),
    ...(latest === true && { preferredRevision: undefined }),
    requiresFullAccess: bounds.forTxn === true,
    limit: countOnly === true ? 0 : limit,
    count: countOnly === true,
    keysOnly: keysOnly || previewBytes !== undefined,
    hasPreviews: previewBytes !== undefined,
    at: at === undefined ? undefined : { revision: at },
    bytesMax,
    signal: disconnectSignal(ctx),
  };
  const { entries, folders, count, more, lastKey, revision } = await ctx.state.service.list(
    query,
    consistency,
  );
  const previews =
    previewBytes === undefined
      ? undefined
      : await previewEntries(ctx.state.service, entries, previewBytes, verbose);
  const body = (): ListResponse => ({
    entries:
      previews ??
      entries.map((entry) =>
        keysOnly ? { key: entry.key, ...wireMetadata(entry, verbose) } : wireEntry(entry, verbose),
      ),
    ...(folders !== undefined && { folders }),
    ...(count !== undefined && { count }),
    cursor: more && lastKey !== undefined ? encodeCursor(revision, query, lastKey) : null,
    revision: String(revision),
  });
  const entryBytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  const bytes = folders?.reduce((sum, { prefix }) => sum + prefix.length, entryBytes) ?? entryBytes;
  return { entries, revision, bytes, body };
}
